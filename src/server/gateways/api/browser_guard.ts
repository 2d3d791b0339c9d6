/**
 * Prevents web pages from using the API through a visitor's browser.
 *
 * A browser marks most requests from a page with `Origin` or `Sec-Fetch-Site`. After DNS rebinding,
 * a page has the same origin as the API, and its GET requests over plain HTTP have neither header.
 * Their `Host` header still names the page's domain, so the node accepts only host names that it
 * knows. With TLS, the browser already rejects a domain that is not in the node's certificate.
 *
 * @module
 */
import type { HttpExchange } from "../http/calls.ts";
import { hostHeaderProblem } from "../http/host_header.ts";
import { HOST_FIX } from "../http/http_advice.ts";
import { Problem } from "./problems.ts";

/**
 * A browser never runs, embeds or caches a response with these headers. `no-transform` asks proxies
 * not to compress the response, which would change or remove its ETag.
 */
export const PASSIVE_HEADER_LINES: string = "cache-control: no-store, no-transform\r\n" +
  "x-content-type-options: nosniff\r\n" +
  "content-security-policy: default-src 'none'; frame-ancestors 'none'; sandbox\r\n" +
  "cross-origin-resource-policy: same-origin\r\n";

/**
 * Returns the problem with which to reject a request that a web page may have sent, or else null.
 * `knownHosts` is called only if the request uses a host name. If it is null, any name is accepted.
 */
export function browserRequestProblem(
  exchange: Pick<HttpExchange, "header" | "client" | "path">,
  knownHosts: (() => readonly string[]) | null,
): Problem | null {
  // `none` means that the user typed the address.
  const site = exchange.header("sec-fetch-site") ?? "none";
  // The API serves no pages. A page of the same origin therefore comes from the operator's reverse
  // proxy, or from DNS rebinding, which the check of the host name detects.
  const isOwnPage = site === "same-origin" && exchange.path.startsWith("/v1/subscribe/");
  if (exchange.header("origin") !== null || (site !== "none" && !isOwnPage)) {
    return new Problem("denied", "Requests from web pages are not allowed", {
      fix: ["send the request from a server, without the headers Origin and Sec-Fetch-Site"],
    });
  }
  if (knownHosts === null || exchange.client.certificate !== null) return null;
  const hostProblem = hostHeaderProblem(exchange.header("host"), knownHosts);
  if (hostProblem === null) return null;
  return new Problem("denied", hostProblem, {
    why: ["the node accepts only its known host names, to prevent DNS rebinding"],
    fix: [HOST_FIX],
  });
}
