/** Error messages and advice about access to a node's HTTP pages. */

export const NO_TOKEN = "This page requires a token or an operator certificate: start the node " +
  "with --http-token FILE, or with --http-tls (in a program: the options token and tls)";

export function operatorWanted(reason: string): string {
  return `This page requires an operator certificate: ${reason}`;
}

export const TOKEN_WANTED =
  "This page requires the token from --http-token, in the header Authorization: Bearer TOKEN";

export const PLAIN_TOKEN_FIX = "enable HTTPS (--http-tls), listen on a loopback address, or pass " +
  "--insecure if the network is trusted";
