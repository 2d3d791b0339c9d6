/**
 * The snapshot of a state machine as applications write them: its bytes, drawn so that the machine
 * need not care for their size, for when they are drawn, or for how they come back.
 *
 * @module
 */
import { joinBytes, plainBytes } from "../../base/bytes.ts";
import { describeValue, isBytes } from "../../base/checks.ts";
import { SNAPSHOT_FRAME_BYTES_MAX } from "./snapshot_frames.ts";
import type { StateHash, StateMachine, VersionContext } from "./state_machine.ts";

/**
 * Puts the chunks of a snapshot together, for a machine whose state fits into one piece of memory.
 *
 * @param chunks What {@linkcode StateMachine.restoreSnapshot} is given.
 * @returns All their bytes, which are yours.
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

/** The last argument of a call of a machine that says its versions; none for any other. */
export type ToldVersion = readonly [] | readonly [VersionContext];

/** A machine as it is called: with its version, where it says any. */
export interface ToldMachine extends StateMachine {
  takeSnapshot(context?: VersionContext): Iterator<Uint8Array, void>;
  restoreSnapshot(chunks: AsyncIterable<Uint8Array>, context?: VersionContext): Promise<void>;
  refusal?(command: Uint8Array, context?: VersionContext): string | null;
  stateHash?(context?: VersionContext): StateHash;
}

/**
 * Begins a snapshot of the state as it is now. The first chunk is drawn and copied here, before
 * another command can change the state: a generator runs only when it is drawn from, and a chunk
 * may be the state itself. Large chunks are cut, so that no one call takes long.
 *
 * @throws {TypeError} If the machine returns something else, here or from `next`.
 */
export function beginSnapshot(
  machine: ToldMachine,
  ...told: ToldVersion
): Iterator<Uint8Array, void> {
  const chunks = machine.takeSnapshot(...told);
  if (typeof chunks?.next !== "function") {
    const found = describeValue(chunks);
    throw new TypeError(
      `the state machine's takeSnapshot returned ${found}, expected an iterator of Uint8Array, ` +
        "such as a generator",
    );
  }
  let rest: Uint8Array | null = draw(chunks)?.slice() ?? null;
  let isOver = rest === null;
  return {
    next: () => {
      if (rest === null && !isOver) rest = draw(chunks);
      if (rest === null) {
        isOver = true;
        return { done: true, value: undefined };
      }
      const value = rest.subarray(0, SNAPSHOT_FRAME_BYTES_MAX);
      rest = value.length === rest.length ? null : rest.subarray(value.length);
      return { done: false, value };
    },
    return: () => {
      isOver = true;
      rest = null;
      chunks.return?.();
      return { done: true, value: undefined };
    },
  };
}

/** The next chunk; null where there are no more. */
function draw(chunks: Iterator<Uint8Array, void>): Uint8Array | null {
  const next = chunks.next();
  if (next.done === true) return null;
  if (isBytes(next.value)) return plainBytes(next.value);
  const found = describeValue(next.value);
  throw new TypeError(
    `the state machine's takeSnapshot yielded ${found} as a chunk, expected a Uint8Array`,
  );
}
