/**
 * The response to an HTTP request that arrives on a node's main port by mistake.
 *
 * @module
 */
import { NOT_AN_HTTP_PORT } from "./port_advice.ts";

const METHOD = /^(?:GET|PUT|POST|HEAD|DELETE|PATCH|OPTIONS) /;

/**
 * Returns an HTTP response that explains that this port does not serve HTTP. Returns null unless
 * `first`, the first chunk of a connection, starts an HTTP request.
 */
export function httpNoticeFor(first: Uint8Array): Uint8Array | null {
  const start = String.fromCharCode(...first.subarray(0, 8));
  if (!METHOD.test(start)) return null;
  const head = "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain; charset=utf-8\r\n" +
    `content-length: ${NOT_AN_HTTP_PORT.length}\r\nconnection: close\r\n\r\n`;
  return new TextEncoder().encode(start.startsWith("HEAD") ? head : head + NOT_AN_HTTP_PORT);
}
