/**
 * The state of a typed state machine as one JSON document, `{ "state": …, "shared": […] }`. This is
 * the canonical state, and also the snapshot until the cluster's format allows stream_encoder.ts.
 *
 * If the state refers to one object in two places, a handler sees a change through both. A restored
 * replica must behave in the same way. Such an object is therefore stored once, in `shared`, and
 * each place holds a `$ref`. Deeply nested objects are stored there too, to bound the recursion.
 *
 * @module
 */
import { BadDataError } from "../../../base/errors.ts";
import { TYPED_LINE_LENGTH } from "../../../base/limits.ts";
import { containerFilled } from "./key_log.ts";
import {
  type Container,
  type ContainerReferences,
  createContainer,
  decodeInto,
  decodeValue,
  encodeContainer,
  encodedKindOf,
  encodeValue,
  fromJsonBytes,
  kindOf,
  toJsonBytes,
} from "./values.ts";

export interface DecodedSnapshot {
  readonly root: Container;
  readonly meta: unknown;
}

const INLINE_DEPTH_MAX = 64;

export function isContainer(value: unknown): value is Container {
  return typeof value === "object" && value !== null && kindOf(value) !== "date";
}

function containerValues(container: Container): Iterable<unknown> {
  const isObject = kindOf(container) === "object";
  return isObject ? Object.values(container) : (container as unknown[]).values();
}

/**
 * Numbers the containers that a snapshot stores separately, because they are shared or deeply
 * nested.
 */
export function findReferences(
  root: Container,
  seen: { has(container: Container): boolean; add(container: Container): void } = new Set(),
): ContainerReferences {
  const references = new Map<unknown, number>();
  seen.add(root);
  let level = [root];
  for (let depth = 1; level.length > 0; depth += 1) {
    const next: Container[] = [];
    for (const container of level) {
      for (const value of containerValues(container)) {
        if (!isContainer(value)) continue;
        const isKnown = seen.has(value);
        const needsReference = isKnown || depth % INLINE_DEPTH_MAX === 0;
        if (needsReference && !references.has(value)) references.set(value, references.size);
        if (isKnown) continue;
        seen.add(value);
        next.push(value);
      }
    }
    level = next;
  }
  return references;
}

export function buildSnapshotDocument(root: Container): { state: unknown; shared: unknown[] } {
  const references = findReferences(root);
  return {
    state: encodeValue(root, ["state"], references),
    shared: Array.from(
      references.keys(),
      (container) => encodeContainer(container as Container, ["shared"], references),
    ),
  };
}

export function encodeState(root: Container, meta?: unknown): Uint8Array {
  return toJsonBytes({ ...buildSnapshotDocument(root), meta });
}

/** Returns the bytes of `encodeState`, even if they exceed the maximum length of a string. */
export function encodeStateInChunks(root: Container): Uint8Array[] {
  const encoder = new TextEncoder();
  const chunks: Uint8Array[] = [];
  let text = "";
  function write(json: unknown): void {
    if (typeof json !== "object" || json === null) text += JSON.stringify(json);
    else {
      const keys = Array.isArray(json) ? null : Object.keys(json);
      text += keys === null ? "[" : "{";
      Object.values(json).forEach((value, at) => {
        if (at > 0) text += ",";
        if (keys !== null) text += `${JSON.stringify(keys[at])}:`;
        write(value);
      });
      text += keys === null ? "]" : "}";
    }
    if (text.length < TYPED_LINE_LENGTH) return;
    chunks.push(encoder.encode(text));
    text = "";
  }
  write(buildSnapshotDocument(root));
  return [...chunks, encoder.encode(text)];
}

/** Reports a decoded container and the containers that the document nests inside it. */
function reportDecodedContainers(container: Container, shared: ReadonlySet<unknown>): void {
  let size = 0;
  for (const value of containerValues(container)) {
    size += 1;
    if (isContainer(value) && !shared.has(value)) reportDecodedContainers(value, shared);
  }
  containerFilled(container, size);
}

export function foreignSnapshotError(): BadDataError {
  return new BadDataError(
    "Cannot restore the snapshot: it was not written by a state machine from defineStateMachine",
    ["start the node with the state machine that wrote this data directory"],
  );
}

/**
 * Decodes a snapshot that is one JSON document into the state and its metadata.
 *
 * @throws {BadDataError} If the bytes are not the snapshot of a typed state machine.
 */
export function decodeDocument(bytes: Uint8Array): DecodedSnapshot {
  const document = fromJsonBytes(bytes) as Record<string, unknown> | null | undefined;
  const { state, shared: encoded, meta } = document ?? {};
  if (!Array.isArray(encoded) || encoded.some((json) => encodedKindOf(json) === null)) {
    throw foreignSnapshotError();
  }
  const shared = encoded.map((json) => createContainer(encodedKindOf(json)!));
  shared.forEach((container, at) =>
    decodeInto(container, encoded[at], { path: ["shared"], shared })
  );
  const root = decodeValue(state, ["state"], shared);
  if (!isContainer(root)) throw foreignSnapshotError();
  const outermost = new Set([root, ...shared]);
  for (const container of outermost) reportDecodedContainers(container, outermost);
  return { root, meta };
}

export function decodeState(bytes: Uint8Array): Container {
  return decodeDocument(bytes).root;
}
