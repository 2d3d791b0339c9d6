/**
 * Sends the requests of the live page, so that they also work behind a proxy with a password.
 *
 * @module
 */

/** The server would reject a request with a longer header, and would appear to be down. */
const TOKEN_LENGTH_MAX = 4096;

/**
 * Fetches a URL with the access token, bypassing the cache. `address` is absolute or relative to
 * the page. `token` is "" if there is none. A token that is too long is omitted, so the server
 * responds as it does to a wrong one.
 */
export function fetchFromNode(
  address: string,
  { token, signal }: { readonly token: string; readonly signal: AbortSignal },
): Promise<Response> {
  // `fetch` rejects a relative URL if the page was opened as `https://user:password@host/`.
  const url = new URL(address, location.origin + location.pathname);
  const encoded = encodeURI(token.toWellFormed());
  const isSent = token !== "" && encoded.length <= TOKEN_LENGTH_MAX;
  // The browser needs the header `Authorization` for the proxy's password.
  const headers = isSent ? { "raft-token": encoded } : {};
  return fetch(url, { signal, cache: "no-store", headers });
}
