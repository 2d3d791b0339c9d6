/** Error messages and advice about access to a node's HTTP pages. */

/** The response for a protected page if the node has neither a token nor TLS configured. */
export const NO_TOKEN = "This page requires a token or an operator certificate: start the node " +
  "with --http-token FILE, or with --http-tls";

/**
 * The response for a protected page if the client's TLS certificate is missing or not sufficient.
 */
export function operatorWanted(reason: string): string {
  return `This page requires an operator certificate: ${reason}`;
}

/** The response for a protected page if the request has no valid token. */
export const TOKEN_WANTED =
  "This page requires the token from --http-token, in the header Authorization: Bearer TOKEN";

/** Advice for the warning that the token is sent without TLS. */
export const PLAIN_TOKEN_FIX = "enable HTTPS (--http-tls), listen on a loopback address, or pass " +
  "--insecure if the network is trusted";
