/** Runs the hard state contract on a real disk and on a simulated disk with power loss. */
import { copyFileSync } from "node:fs";
import { FileError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import { HardStateFile } from "../../../../src/core/storage/directory/hard_state_file.ts";
import {
  hardStateContract,
  type HardStateWorld,
} from "../../../../src/tools/testing/hard_state_contract.ts";
import { DATA_PATH, LogMachine } from "../log/simulated_log_machine.ts";
import { createRealDirectory } from "../real_log_directory.ts";

/** Opens the file, and creates it first if it is missing. */
async function open(runtime: Runtime, path: string): Promise<HardStateFile> {
  if (await runtime.files.size(path) === null) await HardStateFile.create(runtime, path);
  return await HardStateFile.open(runtime, path);
}

async function createRealWorld(): Promise<HardStateWorld> {
  const { path, runtime, failNextSync, dispose } = await createRealDirectory();
  let copies = 0;
  const pathOf = (copy: number) => `${path}/${copy}.hard_state`;
  return {
    open: () => open(runtime, pathOf(copies)),
    restart: (old) => {
      copyFileSync(pathOf(copies), pathOf(copies + 1));
      copies += 1;
      old.close();
      return open(runtime, pathOf(copies));
    },
    failNextSave: () => failNextSync(),
    dispose,
  };
}

async function createSimulatedWorld(): Promise<HardStateWorld> {
  const machine = new LogMachine("hard state");
  const path = `${DATA_PATH}/hard_state`;
  return {
    open: () => open(machine.runtime!, path),
    restart: () => open(machine.reboot(), path),
    failNextSave: () => {
      machine.disk.faults.onCall = ({ kind, path }) => {
        if (kind !== "sync") return "ok";
        machine.disk.faults.onCall = null;
        return new FileError("EIO", path, "broken by a test");
      };
    },
    run: async (body) => {
      await machine.start();
      await machine.run(body);
    },
  };
}

hardStateContract({ name: "HardStateFile on a real disk", createWorld: createRealWorld });
hardStateContract({ name: "HardStateFile on a simulated disk", createWorld: createSimulatedWorld });
