/** Advice for access to the HTTP pages of a node. */

/** For a page of a node that nobody may see. */
export const NO_TOKEN = "This page requires a token or an operator certificate: start the node " +
  "with --http-token FILE, or with --http-tls";

/** For a page of a node that is asked for over TLS, and why the certificate does not open it. */
export function operatorWanted(reason: string): string {
  return `This page requires an operator certificate: ${reason}`;
}

/** For a page of a node that is asked for without the token. */
export const TOKEN_WANTED =
  "This page requires the token from --http-token, in the header Authorization: Bearer TOKEN";

/** For a token that is sent without TLS. */
export const PLAIN_TOKEN_FIX = "enable HTTPS (--http-tls), listen on a loopback address, or pass " +
  "--insecure if the network is trusted";
