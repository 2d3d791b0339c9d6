/** Error messages and advice about access to a node's HTTP pages. */

export const NO_TOKEN = "This page requires a token or an operator certificate: start the node " +
  "with --http-token FILE, or with --http-tls (in a program: the options token and tls)";

export function operatorRequiredMessage(reason: string): string {
  return `This page requires an operator certificate: ${reason}`;
}

export const TOKEN_REQUIRED =
  "This page requires the token from --http-token, in the header Authorization: Bearer TOKEN";

export const PLAIN_TOKEN_FIX = "enable HTTPS (--http-tls), listen on a loopback address, or pass " +
  "--insecure if the network is trusted";

/** The name under which access rules apply to a viewer who has the token. */
export const TOKEN_NAME = "http-token";

export const CROSS_ORIGIN = "A page on another origin may not read keys";

/** `problem` is the reason why the request's certificate was not accepted. */
export function credentialsRequiredMessage(
  takesToken: boolean,
  problem: string | undefined,
): string {
  if (takesToken) {
    return problem === undefined
      ? TOKEN_REQUIRED
      : `${TOKEN_REQUIRED}, or a client certificate: ${problem}`;
  }
  return problem === undefined
    ? "Keys require a token or a client certificate: start the node with --http-token FILE, " +
      "or with --http-tls (in a program: the options token and tls)"
    : `Keys require a client certificate: ${problem}`;
}

export function keysDeniedMessage(names: readonly string[]): string {
  const who = names.map((name) => JSON.stringify(name)).join(" or ");
  return `No access rule allows ${who} to read this. An operator can add a rule with: ` +
    "raft access allow NAME read PREFIX";
}
