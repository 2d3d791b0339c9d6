/**
 * Sends the requests of the live page, so that they also work behind a proxy with a password.
 *
 * @module
 */

/**
 * Fetches a URL with the access token, bypassing the cache. `address` is absolute or relative to
 * the page. `token` is "" if there is none.
 */
export function fetchFromNode(
  address: string,
  { token, signal }: { readonly token: string; readonly signal: AbortSignal },
): Promise<Response> {
  // `fetch` rejects a relative URL if the page was opened as `https://user:password@host/`.
  const url = new URL(address, location.origin + location.pathname);
  // The browser needs the header `Authorization` for the proxy's password.
  const headers = token === "" ? {} : { "raft-token": token };
  return fetch(url, { signal, cache: "no-store", headers });
}
