/** A test suite for an {@linkcode ObjectStore} in which a node stores its snapshots. */
import type { ObjectStore } from "../../core/storage/snapshots/object_store.ts";
import { snapshotTests, type SnapshotWorld } from "./_snapshot_tests.ts";
import { type ReasonsByTestTitle, registerTests, type StoreWorld } from "./_store_world.ts";
import type { TestRunnerOptions } from "./_test_runner.ts";

export type { ObjectStore, SnapshotWorld, StoreWorld, TestRunnerOptions };

const reasons: ReasonsByTestTitle = {
  "put()": "after a snapshot is stored, the log entries that it covers are deleted, so it may be " +
    "the only copy",
  "get()": "the state is restored from these bytes, and they are sent to followers",
  "remove()": "the objects of an older snapshot are deleted, but those of the newest must be kept",
  "open()": "a new node has no snapshot",
  "keeps": "a node uses the store in this way for every snapshot",
  "resumes": "a node can restart while it receives a large snapshot over a slow network",
};

/** The options of {@linkcode snapshotContract}. */
export interface SnapshotContractOptions extends TestRunnerOptions {
  /** The prefix of the test names. */
  readonly name: string;
  /** Creates a new environment for each test. */
  readonly createWorld: () => Promise<SnapshotWorld>;
}

/**
 * Registers the contract tests for a snapshot object store. See
 * `hardStateContract` for an example.
 */
export function snapshotContract(options: SnapshotContractOptions): void {
  registerTests(options, { tests: snapshotTests, reasons });
}
