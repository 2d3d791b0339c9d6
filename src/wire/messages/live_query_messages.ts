/**
 * The payloads of a watch that is a subscription to a query. Both have the form `live INDEX BODY`,
 * which the key-value store cannot decode.
 *
 * In a request, the body is the query, and the index is that of the subscriber's last result, or 0.
 * In an event, the body is the response to the query at that applied index.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

export interface LiveMessage {
  readonly index: Index;
  readonly body: Uint8Array;
}

const HEAD = /^live (\d{1,16}) /;
const HEAD_BYTES_MAX = 22;
const FIRST_BYTE = "l".charCodeAt(0);

export function encodeLiveMessage({ index, body }: LiveMessage): Uint8Array {
  const head = `live ${index} `;
  const bytes = new Uint8Array(head.length + body.length);
  for (let at = 0; at < head.length; at += 1) bytes[at] = head.charCodeAt(at);
  bytes.set(body, head.length);
  return bytes;
}

/**
 * Splits a message of a live query into its log index and its body. Returns null for any other
 * bytes. The body shares the memory of `bytes`.
 */
export function decodeLiveMessage(bytes: Uint8Array): LiveMessage | null {
  // Every watch of a key passes here, and should not pay for a view and a string.
  if (bytes[0] !== FIRST_BYTE) return null;
  const start = bytes.subarray(0, HEAD_BYTES_MAX);
  const head = HEAD.exec(Reflect.apply(String.fromCharCode, null, start));
  return head && { index: Number(head[1]), body: bytes.subarray(head[0].length) };
}
