/**
 * The snapshot of a typed state machine: one JSON document, `{ "state": …, "shared": […] }`.
 *
 * If the state refers to one object in two places, a handler sees a change through both. A restored
 * replica must behave in the same way. Such an object is therefore stored once, in `shared`, and
 * each place holds a `$ref`. Deeply nested objects are stored there too, to bound the recursion.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import {
  type Container,
  createContainer,
  decodeInto,
  decodeValue,
  encodeContainer,
  encodedKindOf,
  encodeValue,
  fromJsonBytes,
  kindOf,
  type References,
  toJsonBytes,
} from "./values.ts";

const INLINE_DEPTH_MAX = 64;

function findReferences(root: Container): References {
  const references = new Map<unknown, number>();
  const seen = new Set<unknown>([root]);
  let level = [root];
  for (let depth = 1; level.length > 0; depth += 1) {
    const next: Container[] = [];
    for (const container of level) {
      const isObject = kindOf(container) === "object";
      for (const value of isObject ? Object.values(container) : (container as unknown[]).values()) {
        if (typeof value !== "object" || value === null || kindOf(value) === "date") continue;
        const isKnown = seen.has(value);
        const needsReference = isKnown || depth % INLINE_DEPTH_MAX === 0;
        if (needsReference && !references.has(value)) references.set(value, references.size);
        if (isKnown) continue;
        seen.add(value);
        next.push(value as Container);
      }
    }
    level = next;
  }
  return references;
}

export function encodeState(root: Container, meta?: unknown): Uint8Array {
  const references = findReferences(root);
  return toJsonBytes({
    state: encodeValue(root, ["state"], references),
    shared: Array.from(
      references.keys(),
      (container) => encodeContainer(container as Container, ["shared"], references),
    ),
    meta,
  });
}

/** @throws {BadDataError} If the bytes are not the snapshot of a typed state machine. */
export function decodeSnapshot(bytes: Uint8Array): { root: Container; meta: unknown } {
  const document = fromJsonBytes(bytes) as Record<string, unknown> | null | undefined;
  const { state, shared: encoded, meta } = document ?? {};
  if (typeof state !== "object" || state === null || !Array.isArray(encoded)) {
    throw new BadDataError(
      "Cannot restore the snapshot: it was not written by a state machine from defineStateMachine",
      ["start the node with the state machine that wrote this data directory"],
    );
  }
  const shared = encoded.map((json) => createContainer(encodedKindOf(json) ?? "object"));
  shared.forEach((container, at) =>
    decodeInto(container, encoded[at], { path: ["shared"], shared })
  );
  return { root: decodeValue(state, ["state"], shared) as Container, meta };
}

export function decodeState(bytes: Uint8Array): Container {
  return decodeSnapshot(bytes).root;
}
