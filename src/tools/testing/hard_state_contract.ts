/** A test suite that every {@linkcode HardStateStore} implementation must pass. */
import type { HardStateStore } from "../../core/storage/directory/hard_state_store.ts";
import { hardStateTests, type HardStateWorld } from "./_hard_state_tests.ts";
import { type ReasonsByTestTitle, registerTests, type StoreWorld } from "./_store_world.ts";
import type { TestRunnerOptions } from "./_test_runner.ts";

export type { HardStateStore, HardStateWorld, StoreWorld, TestRunnerOptions };

const reasons: ReasonsByTestTitle = {
  "open()": "a new node must start with no term and no vote, and learns the term from its peers",
  "save()":
    "a node that forgets its term or its vote can vote twice in one term: this can elect two " +
    "leaders, and acknowledged writes can be lost",
  "close()": "a node can be stopped at any time, even while it is saving a vote",
};

/** The options of {@linkcode hardStateContract}. */
export interface HardStateContractOptions extends TestRunnerOptions {
  /** The prefix of the test names. */
  readonly name: string;
  /** Creates a new environment for each test. */
  readonly createWorld: () => Promise<HardStateWorld>;
}

/**
 * Registers the contract tests for a hard state store.
 *
 * @example A complete test file for a store that uses one file
 * ```ts ignore
 * import { copyFileSync, existsSync } from "node:fs";
 * import { hardStateContract } from "raft/testing/hard_state_contract";
 * import { MyHardState } from "./my_hard_state.ts";
 *
 * hardStateContract({
 *   name: "my hard state",
 *   createWorld: async () => {
 *     let path = `/tmp/${crypto.randomUUID()}`;
 *     let store: MyHardState;
 *     const open = async () => store = await MyHardState.open(path);
 *     return {
 *       open,
 *       // Simulate a crash: copy the file without closing the store, then open the copy.
 *       restart: () => {
 *         if (existsSync(path)) copyFileSync(path, `${path}+`);
 *         path += "+";
 *         return open();
 *       },
 *       failNextSave: () => store.failNextWrite(),
 *     };
 *   },
 * });
 * ```
 */
export function hardStateContract(options: HardStateContractOptions): void {
  registerTests(options, { tests: hardStateTests, reasons });
}
