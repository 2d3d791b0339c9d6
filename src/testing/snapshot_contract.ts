/**
 * The contract of every {@linkcode ObjectStore} in which a node keeps its snapshots, as tests. A
 * test that fails says why a node needs what it asks for. The suite is used as that of the hard
 * state, `raft/testing/hard_state_contract`.
 *
 * @module
 */
import type { ObjectStore } from "../storage/snapshots/object_store.ts";
import { snapshotTests, type SnapshotWorld } from "./_snapshot_tests.ts";
import { type Reasons, registerTests, type StoreWorld } from "./_store_world.ts";

export type { ObjectStore, SnapshotWorld, StoreWorld };

const reasons: Reasons = {
  "put()": "once a snapshot is stored the log forgets what it covers, and nobody else may have it",
  "get()": "the state is restored from these bytes, and followers are sent them",
  "remove()": "the objects of an older snapshot go while those of the newest must stay",
  "open()": "a new node has no snapshot",
  "keeps": "this is what a node does with the store, snapshot after snapshot",
  "goes on": "a large snapshot on a slow line may take longer than a process lives",
};

/** The options of {@linkcode snapshotContract}. */
export interface SnapshotContractOptions {
  /** Starts the names of the tests. */
  readonly name: string;
  /** Makes a fresh world. */
  readonly createWorld: () => Promise<SnapshotWorld>;
}

/**
 * Registers the tests of the contract with `node:test`. An example stands at `hardStateContract`,
 * which is used alike.
 */
export function snapshotContract(options: SnapshotContractOptions): void {
  registerTests(options, { tests: snapshotTests, reasons });
}
