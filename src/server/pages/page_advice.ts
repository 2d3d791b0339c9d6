/** Error messages and advice about access to a node's HTTP pages. */

export const NO_TOKEN = "This page requires a token or an operator certificate: start the node " +
  "with --http-token FILE, or with --http-tls (in a program: the options token and tls)";

export function operatorRequiredMessage(reason: string): string {
  return `This page requires an operator certificate: ${reason}`;
}

export const TOKEN_REQUIRED =
  "This page requires the token from --http-token, in the header Authorization: Bearer TOKEN";

/** The name under which access rules apply to a viewer who has the token. */
export const TOKEN_NAME = "http-token";

export const CROSS_ORIGIN = "A page on another origin may not read data";

/**
 * Returns the message that names the credentials needed to view keys. `problem` is the reason why
 * the request's certificate was not accepted.
 */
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

export function dataCredentialsMessage(problem: string | undefined): string {
  return `This data requires a client certificate (${
    problem ?? "with --http-tls"
  }), or the token ` +
    "of a node that runs with --http-token FILE and --http-data (in a program: token and data)";
}

export function sqlDeniedMessage(callers: readonly { readonly name: string }[]): string {
  const who = callers.map(({ name }) => JSON.stringify(name)).join(" or ");
  return `No access rule allows ${who} to read the database. An operator can add a rule with: ` +
    "raft access allow NAME read --sql";
}

export const OPERATORS_ONLY =
  "This list requires an operator certificate, on a node with --http-tls";

export const ONLY_QUERIES = "This page runs only queries that read. To change data, use raft sql";

export const NO_BACKUPS =
  "This node takes no backups. Open the page of a server that runs with --backup";

export const NO_TYPED_STATE = "This needs a typed state machine";
