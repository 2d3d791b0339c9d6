/**
 * Owns the state of a typed state machine: runs its transactions, and takes and restores snapshots.
 *
 * @module
 */
import { joinChunks } from "../../core/state_machine/machine_snapshot.ts";
import { decodeSnapshot, decodeState, encodeState } from "./state_snapshot.ts";
import { runTransaction, type TransactionOptions } from "./transaction.ts";
import type { Container } from "./values.ts";

export class StateStore {
  #root: Container;

  constructor(initialState: Uint8Array) {
    this.#root = decodeState(initialState);
  }

  /** The caller must not modify the state. */
  get root(): Container {
    return this.#root;
  }

  transact<Result>(options: TransactionOptions, handler: (state: unknown) => Result): Result {
    return runTransaction(this.#root, options, handler);
  }

  /** `meta` is a JSON value or undefined. Both forms of a snapshot store it. */
  *takeSnapshot(meta: unknown, _: { readonly isStreamed: boolean }): Generator<Uint8Array, void> {
    yield encodeState(this.#root, meta);
  }

  /** Returns the `meta` of the snapshot. */
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<unknown> {
    const { root, meta } = decodeSnapshot(await joinChunks(chunks));
    this.#root = root;
    return meta;
  }
}
