/**
 * Sends the requests of the live page, so that they also work behind a proxy with a password.
 *
 * @module
 */

/**
 * The tokens that fit into a header. With any other token, `fetch` would throw or the server would
 * reject the whole request, and the node would appear to be down.
 */
const SENDABLE_TOKEN = /^[\x20-\x7e\xa0-\xff]{1,4096}$/;

/**
 * Fetches a URL with the access token, bypassing the cache. `address` is absolute or relative to
 * the page. `token` is "" if there is none. A token that cannot be sent is omitted, so the server
 * responds as it does to a wrong one.
 */
export function fetchFromNode(
  address: string,
  { token, signal }: { readonly token: string; readonly signal: AbortSignal },
): Promise<Response> {
  // `fetch` rejects a relative URL if the page was opened as `https://user:password@host/`.
  const url = new URL(address, location.origin + location.pathname);
  // The browser needs the header `Authorization` for the proxy's password.
  const headers = SENDABLE_TOKEN.test(token) ? { "raft-token": token } : {};
  return fetch(url, { signal, cache: "no-store", headers });
}
