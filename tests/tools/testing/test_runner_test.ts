import assert from "node:assert/strict";
import process from "node:process";
import { describe, it } from "node:test";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { hardStateContract } from "../../../src/tools/testing/hard_state_contract.ts";
import { logContract } from "../../../src/tools/testing/log_contract.ts";
import { runtimeContract } from "../../../src/tools/testing/runtime_contract.ts";
import { snapshotContract } from "../../../src/tools/testing/snapshot_contract.ts";
import { stateMachineContract } from "../../../src/tools/testing/state_machine_contract.ts";

const FAULT = new Error("broken");

function fail(): never {
  throw FAULT;
}

/** Every test of these options fails. */
const BROKEN = {
  name: "broken",
  createWorld: fail,
  createHarness: fail,
  createMachine: () => new KeyValueStore(),
  createCommand: fail,
  queries: [],
};

const SUITES = {
  hardStateContract,
  logContract,
  runtimeContract,
  snapshotContract,
  stateMachineContract,
};

for (const [name, suite] of Object.entries(SUITES)) {
  describe(name, () => {
    it("reports a failure to the runner's own function", async () => {
      const runs: (() => Promise<void>)[] = [];
      suite({ ...BROKEN, test: (_, run) => runs.push(run) });
      await assert.rejects(runs[0]!, (error: Error) => error.message.includes(FAULT.message));
    });

    it("refuses Vitest and Jest without that function", () => {
      for (const variable of "Bun" in globalThis ? ["VITEST"] : ["VITEST", "JEST_WORKER_ID"]) {
        process.env[variable] = "1";
        try {
          assert.throws(() => suite(BROKEN), { code: "invalid_request" });
        } finally {
          delete process.env[variable];
        }
      }
    });
  });
}
