/**
 * Restores a snapshot of a typed state machine. A streamed snapshot (stream_encoder.ts) is decoded
 * as its chunks arrive, so that the source of the chunks can yield to the event loop.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { BadDataError } from "../../../base/errors.ts";
import { BAD_SNAPSHOT_FIX } from "../../../base/advice/state_machine_advice.ts";
import { TYPED_PAGE_ENTRIES } from "../../../base/limits.ts";
import { containerFilled, keyLogOf } from "./key_log.ts";
import { PagedList } from "./paged_list.ts";
import { decodeDocument, type DecodedSnapshot, foreignSnapshotError } from "./state_snapshot.ts";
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

function corruptSnapshotError(fault: string): BadDataError {
  return new BadDataError(`Cannot restore the snapshot of the typed state machine: ${fault}`, [
    BAD_SNAPSHOT_FIX,
  ]);
}

class StreamDecoder {
  readonly #meta: unknown;
  readonly #containers = new PagedList<Container>();
  #filledContainerCount = 0;
  /** The container that is being filled. Null before the root and after the last container. */
  #currentContainer: Container | null = null;
  #containerKind: ContainerKind = "object";
  #containerSize = 0;
  /** The key whose value is the next item. */
  #pendingKey: unknown = NO_KEY;
  /** The parts of an unfinished string. */
  #partialString = "";

  constructor(header: unknown) {
    const { typedSnapshot, meta } = Object(header);
    if (typedSnapshot !== STREAM_VERSION) throw foreignSnapshotError();
    this.#meta = meta;
  }

  addLine(tokens: unknown): void {
    if (!Array.isArray(tokens)) throw corruptSnapshotError("a line is not a JSON array");
    for (const token of tokens) this.#addToken(token);
  }

  finish(): DecodedSnapshot {
    if (this.#filledContainerCount === 0 || this.#currentContainer !== null) {
      throw corruptSnapshotError("it is truncated");
    }
    return { root: this.#containers.get(0), meta: this.#meta };
  }

  #addToken(token: unknown): void {
    if (this.#currentContainer === null) {
      if (this.#filledContainerCount > 0) throw corruptSnapshotError("it has data after its end");
      if (!Array.isArray(token)) throw corruptSnapshotError("its root is not a container");
      this.#getOrCreateContainer(token);
      this.#beginContainer();
    } else if (typeof token === "string") {
      this.#addItem(this.#partialString + token);
      this.#partialString = "";
    } else if (Array.isArray(token) && token[0] === "text" && typeof token[1] === "string") {
      this.#partialString += token[1];
    } else if (this.#partialString !== "") throw corruptSnapshotError("a string is incomplete");
    else if (typeof token !== "object") this.#addItem(token);
    else if (!Array.isArray(token)) {
      if (encodedKindOf(token) !== null) throw corruptSnapshotError("a token is invalid");
      this.#addItem(decodeValue(token, ["a token"]));
    } else if (token.length > 0) this.#addItem(this.#getOrCreateContainer(token));
    else {
      if (this.#pendingKey !== NO_KEY) throw corruptSnapshotError("a key has no value");
      this.#filledContainerCount += 1;
      this.#beginContainer();
    }
  }

  #beginContainer(): void {
    const isDone = this.#filledContainerCount === this.#containers.length;
    this.#currentContainer = isDone ? null : this.#containers.get(this.#filledContainerCount);
    if (!isDone) this.#containerKind = kindOf(this.#currentContainer) as ContainerKind;
    this.#containerSize = 0;
  }

  #getOrCreateContainer([name, label]: unknown[]): Container {
    const containers = this.#containers;
    if (typeof name === "number" && name >>> 0 === name && name < containers.length) {
      return containers.get(name);
    }
    if (!KINDS.includes(name)) throw corruptSnapshotError("a reference to a container is invalid");
    const container = createContainer(name as ContainerKind);
    if (typeof label === "number") labels.set(container, label);
    containers.push(container);
    return container;
  }

  #addItem(item: unknown): void {
    if (this.#containerKind === "array") (this.#currentContainer as unknown[]).push(item);
    else if (this.#containerKind === "set") this.#addEntry(item, null);
    else if (this.#pendingKey === NO_KEY) this.#pendingKey = item;
    else this.#addEntry(this.#pendingKey, item);
  }

  #addEntry(key: unknown, value: unknown): void {
    const container = this.#currentContainer!;
    const isValid = this.#containerKind === "object"
      ? typeof key === "string" && !Object.hasOwn(container, key)
      : kindOf(key) === "primitive" && !Object.is(key, -0) && !(container as Set<unknown>).has(key);
    if (!isValid) throw corruptSnapshotError("a key is invalid or repeated");
    putEntry(container, this.#containerKind, [key, value]);
    this.#pendingKey = NO_KEY;
    this.#containerSize += 1;
    if (this.#containerSize <= TYPED_PAGE_ENTRIES) return;
    // Listing all keys after the last entry would block the event loop.
    const log = keyLogOf(container);
    if (log === null) containerFilled(container, this.#containerSize);
    else log.keys.push(key);
  }
}

/**
 * Decodes a streamed snapshot into the state and its metadata. It also accepts a snapshot document
 * (state_snapshot.ts), which has no line break.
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
    throw error instanceof UnsupportedValueError ? corruptSnapshotError(error.message) : error;
  }
  if (parts.length > 0) throw corruptSnapshotError("its last line is incomplete");
  return decoder.finish();
}
