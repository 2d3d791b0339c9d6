/**
 * The minimal state machine as a module for `raft start --state-machine`.
 *
 * `raft start` rejects key-value commands unless the state machine extends `KeyValueStore`. This
 * class therefore extends the store, and forwards all work to a `MinimalMachine`. The inherited
 * store stays empty.
 *
 * @module
 */
import { type ApplyContext, KeyValueStore, type StateHash } from "raft";
import { MinimalMachine } from "./minimal_machine.ts";

const CONSTANT_HASH: StateHash = { version: 0, value: 0 };

export default class MinimalStore extends KeyValueStore {
  readonly #machine = new MinimalMachine();

  override applyPart(
    bytes: Uint8Array,
    start: number,
    end: number,
    context: ApplyContext,
  ): Uint8Array {
    return this.#machine.applyPart(bytes, start, end, context);
  }

  /** The inherited value would report a blank node, because the inherited store stays empty. */
  override get hasNeverHadKey(): boolean {
    return this.#machine.snapshotBytes === 0;
  }

  override get lastDigest(): number {
    return this.#machine.lastDigest;
  }

  override digestOf(): number {
    return this.#machine.digestOf();
  }

  /** The inherited method would hash each key to prefetch from the empty store. */
  override prepare(): void {}

  override refusal(command: Uint8Array): string | null {
    return this.#machine.refusal(command);
  }

  override query(): Uint8Array {
    return this.#machine.query();
  }

  override stateHash(): StateHash {
    return CONSTANT_HASH;
  }

  override get snapshotBytes(): number {
    return this.#machine.snapshotBytes;
  }

  override takeSnapshot(): Iterator<Uint8Array, void> {
    return this.#machine.takeSnapshot();
  }

  override restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    return this.#machine.restoreSnapshot(chunks);
  }
}
