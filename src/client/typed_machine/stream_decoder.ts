/**
 * Restores a snapshot of a typed state machine. A streamed snapshot (stream_encoder.ts) is decoded
 * as its chunks arrive, so that the source of the chunks can yield to the event loop.
 *
 * @module
 */
import { joinBytes } from "../../base/bytes.ts";
import { BadDataError } from "../../base/errors.ts";
import { BAD_SNAPSHOT_FIX } from "../../core/state_machine/state_machine_advice.ts";
import { TYPED_PAGE_ENTRIES } from "../../base/limits.ts";
import { containerFilled, keyLogOf } from "./key_log.ts";
import { PagedList } from "./paged_list.ts";
import { decodeDocument, type DecodedSnapshot, foreignSnapshot } from "./state_snapshot.ts";
import { STREAM_VERSION } from "./stream_encoder.ts";
import { labels } from "./value_hash.ts";
import {
  type Container,
  type ContainerKind,
  createContainer,
  decodeValue,
  encodedKindOf,
  fromJsonBytes,
  kindOf,
  putEntry,
  UnsupportedValueError,
} from "./values.ts";

const NEWLINE = 0x0a;
const NO_KEY = Symbol();
const KINDS: readonly unknown[] = ["object", "array", "map", "set"];

function corrupt(fault: string): BadDataError {
  return new BadDataError(`Cannot restore the snapshot of the typed state machine: ${fault}`, [
    BAD_SNAPSHOT_FIX,
  ]);
}

class StreamDecoder {
  readonly #meta: unknown;
  readonly #containers = new PagedList<Container>();
  #filledCount = 0;
  /** The container that is being filled. Null before the root and after the last container. */
  #container: Container | null = null;
  #kind: ContainerKind = "object";
  #size = 0;
  /** The key whose value is the next item. */
  #key: unknown = NO_KEY;
  /** The parts of an unfinished string. */
  #text = "";

  constructor(header: unknown) {
    const { typedSnapshot, meta } = Object(header);
    if (typedSnapshot !== STREAM_VERSION) throw foreignSnapshot();
    this.#meta = meta;
  }

  addLine(tokens: unknown): void {
    if (!Array.isArray(tokens)) throw corrupt("a line is not a JSON array");
    for (const token of tokens) this.#addToken(token);
  }

  finish(): DecodedSnapshot {
    if (this.#filledCount === 0 || this.#container !== null) throw corrupt("it is truncated");
    return { root: this.#containers.get(0), meta: this.#meta };
  }

  #addToken(token: unknown): void {
    if (this.#container === null) {
      if (this.#filledCount > 0) throw corrupt("it has data after its end");
      if (!Array.isArray(token)) throw corrupt("its root is not a container");
      this.#containerOf(token);
      this.#beginContainer();
    } else if (typeof token === "string") {
      this.#addItem(this.#text + token);
      this.#text = "";
    } else if (Array.isArray(token) && token[0] === "text" && typeof token[1] === "string") {
      this.#text += token[1];
    } else if (this.#text !== "") throw corrupt("a string is incomplete");
    else if (typeof token !== "object") this.#addItem(token);
    else if (!Array.isArray(token)) {
      if (encodedKindOf(token) !== null) throw corrupt("a token is invalid");
      this.#addItem(decodeValue(token, ["a token"]));
    } else if (token.length > 0) this.#addItem(this.#containerOf(token));
    else {
      if (this.#key !== NO_KEY) throw corrupt("a key has no value");
      this.#filledCount += 1;
      this.#beginContainer();
    }
  }

  #beginContainer(): void {
    const isDone = this.#filledCount === this.#containers.length;
    this.#container = isDone ? null : this.#containers.get(this.#filledCount);
    if (!isDone) this.#kind = kindOf(this.#container) as ContainerKind;
    this.#size = 0;
  }

  #containerOf([name, label]: unknown[]): Container {
    const containers = this.#containers;
    if (typeof name === "number" && name >>> 0 === name && name < containers.length) {
      return containers.get(name);
    }
    if (!KINDS.includes(name)) throw corrupt("a reference to a container is invalid");
    const container = createContainer(name as ContainerKind);
    if (typeof label === "number") labels.set(container, label);
    containers.push(container);
    return container;
  }

  #addItem(item: unknown): void {
    if (this.#kind === "array") (this.#container as unknown[]).push(item);
    else if (this.#kind === "set") this.#addEntry(item, null);
    else if (this.#key === NO_KEY) this.#key = item;
    else this.#addEntry(this.#key, item);
  }

  #addEntry(key: unknown, value: unknown): void {
    const container = this.#container!;
    const isValid = this.#kind === "object"
      ? typeof key === "string" && !Object.hasOwn(container, key)
      : kindOf(key) === "primitive" && !Object.is(key, -0) && !(container as Set<unknown>).has(key);
    if (!isValid) throw corrupt("a key is invalid or repeated");
    putEntry(container, this.#kind, [key, value]);
    this.#key = NO_KEY;
    this.#size += 1;
    if (this.#size <= TYPED_PAGE_ENTRIES) return;
    // Listing all keys after the last entry would block the event loop.
    const log = keyLogOf(container);
    if (log === null) containerFilled(container, this.#size);
    else log.keys.push(key);
  }
}

/**
 * Also accepts a snapshot document (state_snapshot.ts), which has no line break.
 *
 * @throws {BadDataError} If the bytes are not a complete snapshot of a typed state machine.
 */
export async function decodeSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<DecodedSnapshot> {
  let decoder: StreamDecoder | null = null;
  const parts: Uint8Array[] = [];
  try {
    for await (let chunk of chunks) {
      for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE)) {
        parts.push(chunk.subarray(0, end));
        chunk = chunk.subarray(end + 1);
        const json = fromJsonBytes(joinBytes(parts.splice(0)));
        if (decoder === null) decoder = new StreamDecoder(json);
        else decoder.addLine(json);
      }
      if (chunk.length > 0) parts.push(chunk);
    }
    if (decoder === null) return decodeDocument(joinBytes(parts));
  } catch (error) {
    throw error instanceof UnsupportedValueError ? corrupt(error.message) : error;
  }
  if (parts.length > 0) throw corrupt("its last line is incomplete");
  return decoder.finish();
}
