/**
 * Snapshot helpers that let an application's state machine ignore chunk sizes, chunk boundaries and
 * the time at which the first chunk is read.
 *
 * @module
 */
import { joinBytes, plainBytes } from "../../base/bytes.ts";
import { describeValue, isBytes } from "../../base/checks.ts";
import { SNAPSHOT_FRAME_BYTES_MAX } from "./snapshot_frames.ts";
import type { StateHash, StateMachine, VersionContext } from "./state_machine.ts";

/**
 * Concatenates the chunks of a snapshot. Use it if your state fits into a single buffer.
 *
 * @param chunks The argument of {@linkcode StateMachine.restoreSnapshot}.
 * @returns The complete snapshot, in a buffer that you may keep and modify.
 *
 * @example
 * ```ts
 * import { joinChunks } from "raft";
 *
 * class Names {
 *   #names = new Set<string>();
 *
 *   *takeSnapshot() {
 *     yield new TextEncoder().encode(JSON.stringify([...this.#names]));
 *   }
 *
 *   async restoreSnapshot(chunks: AsyncIterable<Uint8Array>) {
 *     this.#names = new Set(JSON.parse(new TextDecoder().decode(await joinChunks(chunks))));
 *   }
 * }
 * ```
 */
export async function joinChunks(
  chunks: AsyncIterable<Uint8Array>,
): Promise<ReturnType<Uint8Array["slice"]>> {
  const parts: Uint8Array[] = [];
  for await (const chunk of chunks) parts.push(chunk);
  return joinBytes(parts);
}

/** The trailing argument of a state machine call. It is empty unless versions are declared. */
export type VersionArgs = readonly [] | readonly [VersionContext];

/** A state machine as the node calls it, with the optional version argument. */
export interface VersionAwareMachine extends StateMachine {
  takeSnapshot(context?: VersionContext): Iterator<Uint8Array, void>;
  restoreSnapshot(chunks: AsyncIterable<Uint8Array>, context?: VersionContext): Promise<void>;
  refusal?(command: Uint8Array, context?: VersionContext): string | null;
  stateHash?(context?: VersionContext): StateHash;
  canonicalState?(context?: VersionContext): Iterable<Uint8Array>;
}

/**
 * Starts a snapshot and copies the first chunk immediately, because generators run lazily and a
 * chunk may share memory with the state. Splits large chunks to keep each call short.
 *
 * @throws {TypeError} If `takeSnapshot` does not return an iterator of Uint8Array. For a later
 * chunk, `next` throws.
 */
export function beginSnapshot(
  machine: VersionAwareMachine,
  ...version: VersionArgs
): Iterator<Uint8Array, void> {
  const chunks = machine.takeSnapshot(...version);
  if (typeof chunks?.next !== "function") {
    const found = describeValue(chunks);
    throw new TypeError(
      `the state machine's takeSnapshot returned ${found}, expected an iterator of Uint8Array, ` +
        "such as a generator",
    );
  }
  let rest: Uint8Array | null = nextChunk(chunks)?.slice() ?? null;
  let isDone = rest === null;
  return {
    next: () => {
      if (rest === null && !isDone) rest = nextChunk(chunks);
      if (rest === null) {
        isDone = true;
        return { done: true, value: undefined };
      }
      const value = rest.subarray(0, SNAPSHOT_FRAME_BYTES_MAX);
      rest = value.length === rest.length ? null : rest.subarray(value.length);
      return { done: false, value };
    },
    return: () => {
      isDone = true;
      rest = null;
      chunks.return?.();
      return { done: true, value: undefined };
    },
  };
}

/**
 * Yields the chunks of `canonicalState`, which the state machine must have. A chunk is valid only
 * until the next one is read.
 *
 * @throws {TypeError} If a chunk is not a Uint8Array.
 */
export function* canonicalChunks(
  machine: VersionAwareMachine,
  ...version: VersionArgs
): Generator<Uint8Array, void> {
  for (const chunk of machine.canonicalState!(...version)) {
    if (!isBytes(chunk)) {
      throw new TypeError(
        `the state machine's canonicalState yielded ${describeValue(chunk)} as a chunk, expected ` +
          "a Uint8Array",
      );
    }
    yield plainBytes(chunk);
  }
}

function nextChunk(chunks: Iterator<Uint8Array, void>): Uint8Array | null {
  const next = chunks.next();
  if (next.done === true) return null;
  if (isBytes(next.value)) return plainBytes(next.value);
  const found = describeValue(next.value);
  throw new TypeError(
    `the state machine's takeSnapshot yielded ${found} as a chunk, expected a Uint8Array`,
  );
}
