/**
 * Encodes responses as JSON in chunks, because one long text would be copied several times.
 *
 * A large response of a unary call takes several turns of the event loop, and counts as unsent from
 * the first one. Otherwise the node would start further responses meanwhile, and each of them needs
 * its own copy of the data.
 *
 * @module
 */
import { nextTurn } from "../../../../base/runtime/next_turn.ts";
import { encodeChunks } from "../../../../wire/protobuf/binary.ts";
import { hasLargeValue, jsonChunks, toJson } from "../../../../wire/protobuf/json.ts";
import type { MessageType, Sendable } from "../../../../wire/protobuf/message_type.ts";
import { totalLength } from "../../http/exchange.ts";
import type { EtcdNode } from "../cluster/etcd_node.ts";
import { etcdError } from "../etcd_error.ts";

/** Encoding a chunk of this length takes a few milliseconds. */
const CHUNK_LENGTH = 256 * 1024;

/** The approximate size of JSON, as a multiple of the binary encoding. */
const JSON_SIZE_FACTOR = 2;

const encoder = new TextEncoder();

export interface UnaryResponse<Value> {
  readonly type: MessageType<Value>;
  readonly value: Sendable<Value>;
  /** False for a write, because its client would repeat it after a refusal. */
  readonly mayRefuse: boolean;
}

/**
 * Resolves with the UTF-8 chunks of the JSON.
 *
 * @throws {EtcdError} If the response may be refused, and unread responses have used up the memory.
 */
export async function encodeResponse<Value>(
  node: EtcdNode,
  response: UnaryResponse<Value>,
): Promise<readonly Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  let release: (() => void) | undefined;
  try {
    for (const chunk of utf8Chunks(jsonChunks(response.type, response.value))) {
      chunks.push(chunk);
      if (chunk.length < CHUNK_LENGTH) continue;
      release ??= countAsUnsent(node, response);
      await nextTurn(node.clock);
    }
    return chunks;
  } finally {
    release?.();
  }
}

/** Returns the UTF-8 chunks of one response of a streaming call. */
export function encodeResultLine<Value>(
  type: MessageType<Value>,
  value: Sendable<Value>,
): readonly Uint8Array[] {
  // Encoding in parts takes several times as long.
  if (!hasLargeValue(type, value)) {
    return [encoder.encode(`${JSON.stringify({ result: toJson(type, value) })}\n`)];
  }
  return [...utf8Chunks(resultLine(jsonChunks(type, value)))];
}

function* resultLine(result: Iterable<string>): Generator<string, void, void> {
  yield '{"result":';
  yield* result;
  yield "}\n";
}

/** Joins the parts to chunks. Only the last chunk is shorter than `CHUNK_LENGTH`. */
function* utf8Chunks(parts: Iterable<string>): Generator<Uint8Array, void, void> {
  let text = "";
  for (const part of parts) {
    text += part;
    if (text.length < CHUNK_LENGTH) continue;
    yield encoder.encode(text);
    text = "";
  }
  yield encoder.encode(text);
}

/** Returns the function that ends the count. */
function countAsUnsent<Value>(
  { responses }: EtcdNode,
  { type, value, mayRefuse }: UnaryResponse<Value>,
): () => void {
  if (responses === undefined) return () => {};
  const binaryBytes = totalLength(encodeChunks(type, value));
  // Clients can share one range, and only the first of them has passed the driver's check.
  const fits = (): boolean =>
    responses.hasRoom("unsentResults") && responses.fitsInMemory(binaryBytes);
  if (mayRefuse && !fits()) throw etcdError("tooManyRequests");
  const bytes = JSON_SIZE_FACTOR * binaryBytes;
  responses.add(bytes);
  return responses.hold(bytes);
}
