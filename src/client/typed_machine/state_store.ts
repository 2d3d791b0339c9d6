/**
 * Owns the state of a typed state machine: runs its transactions, and takes and restores snapshots.
 *
 * @module
 */
import { withCleanup } from "../../core/state_machine/snapshot_frames.ts";
import type { Draft } from "./draft.ts";
import { FrozenState } from "./frozen_state.ts";
import { decodeState, encodeState } from "./state_snapshot.ts";
import { decodeSnapshot } from "./stream_decoder.ts";
import { encodeStream } from "./stream_encoder.ts";
import { runTransaction, type TransactionOptions } from "./transaction.ts";
import type { Container } from "./values.ts";

export class StateStore {
  #root: Container;
  /** The references are weak, so that a snapshot that is dropped without `return` stops growing. */
  readonly #openSnapshots = new Set<WeakRef<FrozenState>>();

  constructor(initialState: Uint8Array) {
    this.#root = decodeState(initialState);
  }

  /** The caller must not modify the state. */
  get root(): Container {
    return this.#root;
  }

  transact<Result>(options: TransactionOptions, handler: (state: unknown) => Result): Result {
    return runTransaction(this, options, handler);
  }

  beforeCommit(draft: Draft): void {
    if (this.#openSnapshots.size === 0) return;
    const { stored, overwritten } = draft;
    for (const reference of this.#openSnapshots) {
      const frozen = reference.deref();
      if (frozen === undefined) this.#openSnapshots.delete(reference);
      else frozen.beforeWrite(stored, overwritten);
    }
  }

  /** Captures the state at this call. Both forms store `meta`, a JSON value or undefined. */
  takeSnapshot(
    meta: unknown,
    { isStreamed }: { readonly isStreamed: boolean },
  ): IterableIterator<Uint8Array, void> {
    if (!isStreamed) return [encodeState(this.#root, meta)].values();
    const frozen = new FrozenState();
    const reference = new WeakRef(frozen);
    this.#openSnapshots.add(reference);
    const chunks = encodeStream(frozen, { root: this.#root, meta });
    return withCleanup(chunks, () => this.#openSnapshots.delete(reference));
  }

  /** Returns the `meta` of the snapshot. */
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<unknown> {
    const { root, meta } = await decodeSnapshot(chunks);
    this.#root = root;
    // Open snapshots keep reading the old state, which no longer changes.
    this.#openSnapshots.clear();
    return meta;
  }
}
