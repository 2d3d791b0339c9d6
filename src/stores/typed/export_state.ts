/**
 * Converts the snapshot of a typed state machine to JSON, without the application's code. The JSON
 * is the document of state/state_snapshot.ts. It is produced in parts, so it may exceed the maximum
 * length of a string.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import { TYPED_LINE_LENGTH } from "../../base/limits.ts";
import type { ByteSource } from "../../core/state_machine/byte_source.ts";
import { hiddenField } from "./state/hidden_field.ts";
import { encodeState, findReferences, isContainer } from "./state/state_snapshot.ts";
import { StateStore } from "./state/state_store.ts";
import { type Container, encodeValue, entriesOf, kindOf } from "./state/values.ts";

const STREAM_START = '{"typedSnapshot":';
/** The start of an older snapshot. A custom state machine's JSON can start in the same way. */
const DOCUMENT_START = '{"state":';

const BRACKETS = {
  object: ["{", "}"],
  array: ["[", "]"],
  map: ['{"$map":[', "]}"],
  set: ['{"$set":[', "]}"],
} as const;

/**
 * Reads the state of a typed state machine from a snapshot. `source` must be at the state machine's
 * own bytes. Returns null for another state machine.
 */
export async function readTypedState(source: ByteSource): Promise<Container | null> {
  const head = new TextDecoder().decode(await source.peek(STREAM_START.length));
  if (head !== STREAM_START && !head.startsWith(DOCUMENT_START)) return null;
  const store = new StateStore(encodeState({}));
  try {
    await store.restore(source);
    return store.root;
  } catch (error) {
    // If the download or the file has failed, this throws its error.
    await source.drain();
    if (error instanceof BadDataError && head !== STREAM_START) return null;
    throw error;
  }
}

/** Yields the parts of `{"index":…,"state":…,"shared":[…]}`. */
export function* stateToJson(root: Container, index: number): Generator<string, void> {
  // Unlike a Set, a hidden field has no limit on the number of objects.
  const seen = hiddenField<true>();
  const references = findReferences(root, {
    has: (container) => seen.get(container) === true,
    add: (container) => seen.set(container, true),
  });
  const path = ["state"];
  let text = `{"index":${index},"state":`;
  /** Returns false for a value that needs `writeLarge`. It spares most values a generator. */
  function appendSmall(value: unknown): boolean {
    const isLarge = typeof value === "string"
      ? value.length > TYPED_LINE_LENGTH
      : isContainer(value) && !references.has(value);
    if (!isLarge) text += JSON.stringify(encodeValue(value, path, references));
    return !isLarge;
  }
  function writeLarge(value: unknown): Generator<string, void> {
    return typeof value === "string" ? writeText(value) : writeContents(value as Container);
  }
  function* writeText(value: string): Generator<string, void> {
    yield `${text}"`;
    for (let at = 0; at < value.length; at += TYPED_LINE_LENGTH) {
      yield JSON.stringify(value.slice(at, at + TYPED_LINE_LENGTH)).slice(1, -1);
    }
    text = '"';
  }
  function takeText(): string {
    const taken = text;
    text = "";
    return taken;
  }
  function* writeContents(container: Container): Generator<string, void> {
    const kind = kindOf(container) as keyof typeof BRACKETS;
    let separator = "";
    text += BRACKETS[kind][0];
    for (const [key, value] of entriesOf(container, kind)) {
      text += kind === "map" ? `${separator}[` : separator;
      separator = ",";
      if (kind === "object" || kind === "map") {
        const name = kind === "object" && (key as string).startsWith("$") ? `$${key}` : key;
        if (!appendSmall(name)) yield* writeLarge(name);
        text += kind === "object" ? ":" : ",";
      }
      if (!appendSmall(value)) yield* writeLarge(value);
      if (kind === "map") text += "]";
      if (text.length >= TYPED_LINE_LENGTH) yield takeText();
    }
    text += BRACKETS[kind][1];
  }
  if (!appendSmall(root)) yield* writeLarge(root);
  text += ',"shared":[';
  for (const [container, number] of references) {
    if (number > 0) text += ",";
    yield* writeContents(container as Container);
  }
  yield `${text}]}\n`;
}
