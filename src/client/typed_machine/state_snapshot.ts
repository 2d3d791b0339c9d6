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
  type ContainerKind,
  createContainer,
  decodeInto,
  decodeValue,
  encodeContainer,
  encodedKindOf,
  encodeValue,
  entriesOf,
  fromJsonBytes,
  kindOf,
  type References,
  toJsonBytes,
} from "./values.ts";

const INLINE_DEPTH_MAX = 64;

function findReferences(root: Container): References {
  const references = new Map<unknown, number>();
  const depths = new Map<Container, number>([[root, 1]]);
  // The loop also visits the containers that it adds.
  for (const [container, depth] of depths) {
    for (const [, value] of entriesOf(container, kindOf(container) as ContainerKind)) {
      const kind = kindOf(value);
      if (kind === "primitive" || kind === "date" || references.has(value)) continue;
      const isKnown = depths.has(value as Container);
      if (isKnown || depth % INLINE_DEPTH_MAX === 0) references.set(value, references.size);
      if (!isKnown) depths.set(value as Container, depth + 1);
    }
  }
  return references;
}

export function encodeState(root: Container): Uint8Array {
  const references = findReferences(root);
  return toJsonBytes({
    state: encodeValue(root, ["state"], references),
    shared: Array.from(
      references.keys(),
      (container) => encodeContainer(container as Container, ["shared"], references),
    ),
  });
}

/** @throws {BadDataError} If the bytes are not the snapshot of a typed state machine. */
export function decodeState(bytes: Uint8Array): Container {
  const document = fromJsonBytes(bytes) as { state?: unknown; shared?: unknown } | null | undefined;
  const { state, shared: encoded } = document ?? {};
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
  return decodeValue(state, ["state"], shared) as Container;
}
