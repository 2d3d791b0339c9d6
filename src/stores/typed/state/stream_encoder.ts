/**
 * Writes the streamed snapshot of a typed state machine. It consists of lines of JSON:
 *
 * ```
 * {"typedSnapshot":2,"meta":null}
 * [["object"],"all",["array"],"first",["object"],[],[2],[],"id",7,[]]
 * ```
 *
 * The lines after the header are arrays, which together form one sequence of tokens. The first
 * token is the root. The contents of each container follow, in the order in which the containers
 * were introduced. An object or Map alternates keys and values.
 *
 * - `["object"]`, `["array"]`, `["map"]` and `["set"]` introduce a container. A second element is
 *   its label (value_hash.ts).
 * - `[N]` refers to a container again. Containers are numbered from 0 as they are introduced.
 * - `[]` ends the contents of a container.
 * - `["text", S]` is a part of a long string, which continues in the next token.
 * - Any other token is a primitive or a date, in the encoding of values.ts.
 *
 * The bytes, including the line breaks, depend only on the state, its labels and `meta`.
 *
 * @module
 */
import { TYPED_LINE_LENGTH } from "../../../base/limits.ts";
import type { FrozenState } from "./frozen_state.ts";
import { labels } from "./value_hash.ts";
import { type Container, encodeValue, kindOf } from "./values.ts";

export const STREAM_VERSION = 2;

/** The assumed length of a token without its text. It bounds the number of tokens in a line. */
const TOKEN_LENGTH = 16;

const END: readonly unknown[] = [];
const PATH = ["state"];

const encoder = new TextEncoder();

function encodeLine(json: unknown): Uint8Array {
  return encoder.encode(`${JSON.stringify(json)}\n`);
}

class LineWriter {
  #tokens: unknown[] = [];
  #length = 0;

  /** Returns true if the line is full. */
  add(token: unknown): boolean {
    this.#tokens.push(token);
    const text = typeof token === "object" ? (token as { $bigint?: string })?.$bigint : token;
    this.#length += TOKEN_LENGTH + (typeof text === "string" ? text.length : 0);
    return this.#length >= TYPED_LINE_LENGTH;
  }

  take(): Uint8Array {
    const tokens = this.#tokens;
    this.#tokens = [];
    this.#length = 0;
    return tokens.length === 0 ? new Uint8Array() : encodeLine(tokens);
  }
}

function encodeToken(value: unknown, state: FrozenState): unknown {
  if (typeof value === "string") return value;
  const kind = kindOf(value)!;
  if (kind === "primitive" || kind === "date") return encodeValue(value, PATH);
  const number = state.findOrEnqueue(value as Container);
  if (number !== null) return [number];
  const label = labels.get(value as Container);
  return label === undefined ? [kind] : [kind, label];
}

/**
 * Yields the snapshot of a frozen state as lines of JSON. Each chunk takes a bounded time to
 * produce, and may be empty.
 */
export function* encodeStream(
  state: FrozenState,
  { root, meta }: { readonly root: Container; readonly meta: unknown },
): Generator<Uint8Array, void> {
  yield encodeLine({ typedSnapshot: STREAM_VERSION, meta });
  const line = new LineWriter();
  line.add(encodeToken(root, state));
  for (let pages = state.readNextContainer(); pages !== null; pages = state.readNextContainer()) {
    let pageCount = 0;
    for (const items of pages) {
      for (let item of items) {
        while (typeof item === "string" && item.length > TYPED_LINE_LENGTH) {
          line.add(["text", item.slice(0, TYPED_LINE_LENGTH)]);
          item = item.slice(TYPED_LINE_LENGTH);
          yield line.take();
        }
        if (line.add(encodeToken(item, state))) yield line.take();
      }
      // A page costs time even if it has few items, so let the caller end its time slice.
      if (++pageCount % 8 === 0) yield new Uint8Array();
    }
    if (line.add(END)) yield line.take();
  }
  yield line.take();
}
