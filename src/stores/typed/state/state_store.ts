/**
 * Owns the state of a typed state machine: runs its transactions, and takes and restores snapshots.
 *
 * @module
 */
import { withCleanup } from "../../../core/state_machine/snapshot_frames.ts";
import { Agenda } from "./agenda.ts";
import type { Draft, Entry } from "./draft.ts";
import { FrozenState } from "./frozen_state.ts";
import { runMigration } from "./migration.ts";
import { sizeChangeOf, VALUE_BYTES } from "./size_change.ts";
import { decodeState, encodeState, foreignSnapshotError, isContainer } from "./state_snapshot.ts";
import { decodeSnapshot } from "./stream_decoder.ts";
import { encodeStream } from "./stream_encoder.ts";
import { runTransaction, type TransactionOptions } from "./transaction.ts";
import type { Container } from "./values.ts";

export class StateStore {
  readonly agenda: Agenda = new Agenda();
  /** Called before a draft commits. Null unless a live query has subscribers. */
  onChange: ((draft: Draft, written: readonly Entry[]) => void) | null = null;
  /** True once the last transaction has been validated. It then runs no application code. */
  isValidated = false;
  #root: Container;
  /** The size change of the commits since `startMeasuring`, or null. */
  #measured: { bytes: number; readonly itemCount: number } | null = null;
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
    this.isValidated = false;
    const result = runTransaction(this, options, handler);
    this.isValidated = true;
    return result;
  }

  /** Returns true if the migration has replaced or removed data. */
  migrate(options: TransactionOptions, migration: (state: unknown) => unknown): boolean {
    const { root, isReshaped } = runMigration(this, options, migration);
    this.#root = root;
    return isReshaped;
  }

  beforeCommit(draft: Draft, written: readonly Entry[]): void {
    this.isValidated = true;
    this.onChange?.(draft, written);
    if (this.#measured !== null) this.#measured.bytes += sizeChangeOf(draft, written);
    if (this.#openSnapshots.size === 0) return;
    const { stored, overwritten } = draft;
    for (const reference of this.#openSnapshots) {
      const frozen = reference.deref();
      if (frozen === undefined) this.#openSnapshots.delete(reference);
      else frozen.beforeWrite(stored, overwritten);
    }
  }

  startMeasuring(): void {
    this.#measured = { bytes: 0, itemCount: this.agenda.itemCount };
  }

  /** Estimates how much the state and the agenda have grown since `startMeasuring`. */
  finishMeasuring(): number {
    const { bytes, itemCount } = this.#measured!;
    this.#measured = null;
    return bytes + VALUE_BYTES * (this.agenda.itemCount - itemCount);
  }

  /** Captures the state at this call. Both forms store `meta`, a JSON value or undefined. */
  takeSnapshot(
    meta: unknown,
    { isStreamed }: { readonly isStreamed: boolean },
  ): IterableIterator<Uint8Array, void> {
    const fields = this.agenda.toSnapshotFields();
    if (!isStreamed && fields.length === 0) return [encodeState(this.#root, meta)].values();
    const frozen = new FrozenState();
    const reference = new WeakRef(frozen);
    this.#openSnapshots.add(reference);
    const content = fields.length === 0
      ? { root: this.#root, meta }
      : { root: [this.#root, fields], meta: { ...Object(meta), hasAgenda: true } };
    const chunks = encodeStream(frozen, content);
    return withCleanup(chunks, () => this.#openSnapshots.delete(reference));
  }

  /** Frees the state before `restore`. No transaction may run until then. */
  drop(): void {
    this.#root = {};
  }

  /** Returns the `meta` of the snapshot. */
  async restore(chunks: AsyncIterable<Uint8Array>): Promise<unknown> {
    const { root, meta } = await decodeSnapshot(chunks);
    const { 0: state, 1: fields } = Object(meta).hasAgenda ? root as unknown[] : [root, []];
    if (!isContainer(state) || !Array.isArray(fields)) throw foreignSnapshotError();
    this.agenda.restore(fields);
    this.#root = state;
    // Open snapshots keep reading the old state, which no longer changes.
    this.#openSnapshots.clear();
    return meta;
  }
}
