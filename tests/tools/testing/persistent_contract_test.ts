import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { PersistentContext } from "../../../mod.ts";
import { simulateStateMachine } from "../../../src/tools/simulator/simulate_state_machine.ts";
import {
  stateMachineChecks,
  stateMachineContract,
} from "../../../src/tools/testing/state_machine_contract.ts";
import { FileLedger, LEDGER_TEST } from "../../kit/file_ledger.ts";

stateMachineContract({ name: "file ledger", ...LEDGER_TEST });

class NoSync extends FileLedger {
  override async syncEntries(): Promise<void> {}
}

class LateSave extends FileLedger {
  override async saveState(mark: Uint8Array): Promise<void> {
    await this.syncEntries();
    await super.saveState(mark);
  }
}

class RemovesOldSave extends FileLedger {
  override saveState(mark: Uint8Array): Promise<void> {
    const { files, dataPath } = this.context;
    files.remove(`${dataPath}/saved`).catch(() => {});
    return super.saveState(mark);
  }
}

describe("stateMachineChecks with a persistent state machine", () => {
  const cases = [[NoSync, "power cut"], [LateSave, "has saved"], [
    RemovesOldSave,
    "full disk",
  ]] as const;
  for (const [Machine, title] of cases) {
    it(`rejects ${Machine.name}`, async () => {
      const options = { ...LEDGER_TEST, name: "", createMachine: () => new Machine() };
      await assert.rejects(
        stateMachineChecks(options).find(({ name }) => name.includes(title))!.run,
      );
    });
  }
});

describe("simulateStateMachine with a persistent state machine", () => {
  it("refuses a state machine that bypasses the simulated disk", async () => {
    const openFiles = (_: PersistentContext) => Promise.resolve(null);
    const createMachine = () => Object.assign(new FileLedger(), { openFiles });
    await assert.rejects(simulateStateMachine({ ...LEDGER_TEST, createMachine }), {
      code: "invalid_request",
    });
  });
});
