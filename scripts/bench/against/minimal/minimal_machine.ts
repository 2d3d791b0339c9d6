/**
 * A state machine that does as little as the benchmark's store for C-raft (../craft/store.c): a hash
 * table from keys to values. It has no history, key order, leases or state hash.
 *
 * It accepts only unconditional puts, in the encoding of the built-in key-value store. A snapshot
 * contains the last put of each key:
 *
 * ```
 * length of the command (4 bytes) | command | …
 * ```
 *
 * @module
 */
import { getUint32, putUint32 } from "../../../../src/base/bytes.ts";
import type { HookedStateMachine } from "../../../../src/core/state_machine/hooked_state_machine.ts";
import { joinChunks } from "../../../../src/core/state_machine/machine_snapshot.ts";
import type { ApplyContext } from "../../../../src/core/state_machine/state_machine.ts";
import {
  BUILT_IN,
  type BuiltInParts,
  DEFAULT_PARTS,
  PARTS_VERSION,
} from "../../../../src/core/state_machine/store.ts";
import {
  type PlainPut,
  readPlainPut,
  ReusedPutResult,
} from "../../../../src/wire/key_value/kv_codec.ts";

const LENGTH_BYTES = 4;
const ONLY_PUTS = "The minimal state machine supports only unconditional puts";
/** A constant digest saves hashing each command. A reused request id is then always a retry. */
const DIGEST = 1;

interface Pair {
  /** The next pair whose key has the same hash. */
  readonly next: Pair | undefined;
  readonly key: Uint8Array;
  /** The last put of the key. A put of the same length overwrites these bytes in place. */
  command: Uint8Array;
}

/** FNV-1a, 32 bits. */
function hashOf(bytes: Uint8Array, { keyStart, keyEnd }: PlainPut): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = keyStart; at < keyEnd; at += 1) hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
  return hash;
}

function hasKey({ key }: Pair, bytes: Uint8Array, { keyStart, keyEnd }: PlainPut): boolean {
  if (key.length !== keyEnd - keyStart) return false;
  for (let at = 0; at < key.length; at += 1) if (key[at] !== bytes[keyStart + at]) return false;
  return true;
}

export class MinimalMachine implements HookedStateMachine {
  /** If this were false, the node would read the clock after every command. */
  readonly appliesInParts: boolean = true;
  readonly lastDigest: number = DIGEST;
  /** The node uses the fast paths only of a store that declares them. */
  readonly [BUILT_IN]: BuiltInParts = {
    kind: "custom",
    version: PARTS_VERSION,
    original: {
      machine: this,
      digests: this,
      slices: {
        ...DEFAULT_PARTS.slices,
        appliesInParts: true,
        applyPart: this.applyPart.bind(this),
      },
    },
  };
  readonly #buckets = new Map<number, Pair>();
  /** Reused for each put to avoid allocations. */
  readonly #offsets: PlainPut = { keyStart: 0, keyEnd: 0, valueStart: 0, valueEnd: 0 };
  readonly #result = new ReusedPutResult();
  #snapshotBytes = 0;

  get snapshotBytes(): number {
    return this.#snapshotBytes;
  }

  digestOf(): number {
    return DIGEST;
  }

  refusal(command: Uint8Array): string | null {
    return readPlainPut(command, this.#offsets) ? null : ONLY_PUTS;
  }

  apply(command: Uint8Array, context: ApplyContext): Uint8Array {
    return this.applyPart(command, 0, command.length, context).slice();
  }

  /** The next command overwrites the result. */
  applyPart(bytes: Uint8Array, start: number, end: number, { index }: ApplyContext): Uint8Array {
    return this.#result.encode(index, this.#put(bytes, start, end));
  }

  /** Returns true if the key is new. */
  #put(bytes: Uint8Array, start: number, end: number): boolean {
    const offsets = this.#offsets;
    if (!readPlainPut(bytes, offsets, start, end)) throw new Error(ONLY_PUTS);
    const hash = hashOf(bytes, offsets);
    const first = this.#buckets.get(hash);
    let pair = first;
    while (pair !== undefined && !hasKey(pair, bytes, offsets)) pair = pair.next;
    const command = bytes.subarray(start, end);
    if (pair === undefined) {
      const key = new Uint8Array(bytes.subarray(offsets.keyStart, offsets.keyEnd));
      this.#buckets.set(hash, { next: first, key, command: new Uint8Array(command) });
      this.#snapshotBytes += LENGTH_BYTES + command.length;
      return true;
    }
    if (pair.command.length === command.length) pair.command.set(command);
    else {
      this.#snapshotBytes += command.length - pair.command.length;
      pair.command = new Uint8Array(command);
    }
    return false;
  }

  query(): Uint8Array {
    throw new Error(ONLY_PUTS);
  }

  /** Copies the whole state at once, as the store for C-raft does. */
  takeSnapshot(): Iterator<Uint8Array, void> {
    const snapshot = new Uint8Array(this.#snapshotBytes);
    let at = 0;
    for (const first of this.#buckets.values()) {
      for (let pair: Pair | undefined = first; pair !== undefined; pair = pair.next) {
        putUint32(snapshot, at, pair.command.length);
        snapshot.set(pair.command, at + LENGTH_BYTES);
        at += LENGTH_BYTES + pair.command.length;
      }
    }
    return [snapshot].values();
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const snapshot = await joinChunks(chunks);
    this.#buckets.clear();
    this.#snapshotBytes = 0;
    for (let at = 0; at < snapshot.length;) {
      const start = at + LENGTH_BYTES;
      at = start + getUint32(snapshot, at);
      if (at > snapshot.length) throw new Error("The snapshot is truncated");
      this.#put(snapshot, start, at);
    }
  }
}
