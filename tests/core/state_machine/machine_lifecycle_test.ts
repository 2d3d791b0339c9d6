/** `openState`, `closeState` and `canonicalState` in the gate, on a node, and in the test tools. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { Raft, type StateMachine } from "../../../mod.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { CommandGate } from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { type Prng, simulateStateMachine } from "../../../src/tools/testing/mod.ts";
import { stateMachineChecks } from "../../../src/tools/testing/state_machine_contract.ts";
import { CounterMachine } from "./counter_machine.ts";
import { FileMachines } from "./file_machine.ts";

const workload = {
  name: "file",
  createCommand: (prng: Prng) => new Uint8Array(prng.range(1, 9)).fill(1),
  queries: [new Uint8Array(0)],
};

async function inFolder(test: (path: string) => Promise<void>): Promise<void> {
  const path = mkdtempSync(join(tmpdir(), "lifecycle-"));
  await test(path).finally(() => rmSync(path, { recursive: true }));
}

function start(
  dataPath: string,
  stateMachine: StateMachine,
  listen = "127.0.0.1:0",
): Promise<Raft> {
  const formation = { kind: "bootstrap" } as const;
  const small = { segmentBytes: 64 * 1024, blackBoxBytes: 0, logger: silentLogger };
  return Raft.start({ nodeId: 1, dataPath, listen, formation, stateMachine, ...small });
}

describe("CommandGate.abortSnapshotCalls", () => {
  const closable = () => Object.assign(new CounterMachine(), { closeState: () => {} });

  it("abandons a snapshot, which then fails instead of ending early", async () => {
    let isOpen = false;
    const machine = closable();
    machine.takeSnapshot = function* () {
      isOpen = true;
      try {
        yield* [Uint8Array.of(1), Uint8Array.of(2)];
      } finally {
        isOpen = false;
      }
    };
    const gate = new CommandGate(machine);
    const chunks = gate.takeSnapshot();
    assert.equal(isOpen, true);
    await gate.abortSnapshotCalls();
    assert.equal(isOpen, false);
    assert.throws(() => [...{ [Symbol.iterator]: () => chunks }], { name: "ShutdownError" });
  });

  it("interrupts a restore that waits for data, and waits until it has returned", async () => {
    const machine = closable();
    const gate = new CommandGate(machine);
    const taken = [...{ [Symbol.iterator]: () => gate.takeSnapshot() }];
    let isRestoring = false;
    const restore = machine.restoreSnapshot.bind(machine);
    machine.restoreSnapshot = (chunks) => {
      isRestoring = true;
      return restore(chunks).finally(() => isRestoring = false);
    };
    await new Promise<void>((stalled) => {
      void gate.restoreSnapshot(async function* () {
        yield* taken;
        await new Promise(() => stalled());
      }());
    });
    assert.equal(isRestoring, true);
    await gate.abortSnapshotCalls();
    assert.equal(isRestoring, false);
  });
});

describe("a node with a state machine that has files", () => {
  it("applies each command once across restarts, and ignores files left by a crash", () =>
    inFolder(async (path) => {
      const all = new FileMachines();
      const [dataPath, outside] = [`${path}/data`, `${path}/outside`];
      mkdirSync(outside);
      writeFileSync(`${outside}/kept`, "");
      const machine = all.create();
      await (await start(dataPath, machine)).stop();
      for (const sum of ["3", "6", "9"]) {
        mkdirSync(`${dataPath}/machine_state/nested`, { recursive: true });
        writeFileSync(`${dataPath}/machine_state/nested/sum`, "100\n");
        symlinkSync(outside, `${dataPath}/machine_state/link`);
        const raft = await start(dataPath, machine);
        try {
          const { result } = await raft.client.propose(new Uint8Array(3));
          assert.equal(new TextDecoder().decode(result), sum);
          if (sum === "6") await raft.triggerSnapshot();
        } finally {
          await raft.stop();
        }
        raft.status();
        assert.deepEqual(all.leftovers, []);
      }
      assert.equal(all.paths[0], `${dataPath}/machine_state`);
      assert.ok(existsSync(`${outside}/kept`));
    }));

  it("closes the state machine if the start fails, but not one that another node uses", () =>
    inFolder(async (path) => {
      const [used, failed] = [new FileMachines(), new FileMachines()];
      const machine = used.create();
      const raft = await start(`${path}/1`, machine);
      try {
        await assert.rejects(start(`${path}/2`, failed.create(), raft.address), {
          code: "EADDRINUSE",
        });
        assert.deepEqual(failed.leftovers, []);
        await assert.rejects(start(`${path}/3`, machine), { name: "InvalidRequestError" });
        assert.deepEqual([used.openCount, used.violations], [1, []]);
      } finally {
        await raft.stop();
      }
    }));

  it("reports a failure of openState or closeState, and releases the data directory", () =>
    inFolder(async (path) => {
      const cause = new Error("broken");
      const fail = (): never => {
        throw cause;
      };
      let closeCount = 0;
      const closeState = () => void (closeCount += 1);
      const having = (methods: object) => Object.assign(new CounterMachine(), methods);
      await assert.rejects(start(path, having({ openState: fail, closeState })), { cause });
      await assert.rejects(start(path, having({ openState: async () => {}, closeState })), {
        name: "InvalidRequestError",
      });
      assert.equal(closeCount, 2);
      const raft = await start(path, having({ closeState: fail }));
      await raft.stop();
      assert.equal((await raft.stopped).error?.cause, cause);
      await (await start(path, new CounterMachine())).stop();
    }));

  it("does not call methods named open and close, which an application may already have", () =>
    inFolder(async (path) => {
      const machine = Object.assign(new CounterMachine(), {
        open: assert.fail,
        close: assert.fail,
      });
      const raft = await start(path, machine);
      assert.equal(existsSync(`${path}/machine_state`), false);
      await raft.stop();
      assert.equal((await raft.stopped).error, null);
    }));
});

describe("the contract tests of a state machine that has files", () => {
  async function failures(createMachine: () => StateMachine, only = /./): Promise<string[]> {
    const failed: string[] = [];
    for (const { name, run } of stateMachineChecks({ ...workload, createMachine })) {
      if (only.test(name)) await run().catch(() => failed.push(name));
    }
    return failed;
  }

  it("compare states with canonicalState, and close every machine, also on failure", async () => {
    const all = new FileMachines();
    const some = /^(?:starts|replaces|hides|allows|shows)/;
    assert.deepEqual(await failures(all.create, some), []);
    const without = () => Object.assign(all.create(), { canonicalState: undefined });
    assert.deepEqual(await failures(without as never, some), [
      "replaces what it held when it restores",
    ]);
    assert.deepEqual(all.leftovers, []);
  });

  it("detect a canonicalState that omits the state", async () => {
    const blind = () => Object.assign(new FileMachines().create(), { canonicalState: () => [] });
    assert.equal((await failures(blind, /^shows/)).length, 1);
  });

  it("detect state that survives a restart", async () => {
    const kept = new CounterMachine();
    const create = () => Object.assign(kept, { closeState: () => {} });
    assert.deepEqual(await failures(create, /^starts/), ["starts empty"]);
  });
});

describe("simulateStateMachine with a state machine that has files", () => {
  const run = {
    ...workload,
    seeds: 1,
    durationMs: 4_000,
    nodeCount: 3,
    clientCount: 1,
    kinds: ["kill"],
  } as const;

  it("gives each start an empty directory, and closes the machines of crashed nodes", async () => {
    const all = new FileMachines();
    await simulateStateMachine({ ...run, createMachine: all.create });
    assert.deepEqual(all.leftovers, []);
    assert.ok(all.paths.length > all.openCountMax, `${all.paths.length} opened, and none closed`);
  });

  it("closes the machines of a failed run", async () => {
    const all = new FileMachines();
    const failing = { ...run, createMachine: all.create, faults: [], check: () => assert.fail() };
    await assert.rejects(simulateStateMachine(failing), { name: "StateMachineSimulationError" });
    assert.deepEqual(all.leftovers, []);
  });
});
