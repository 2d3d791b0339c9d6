/**
 * Earlier releases shipped a SQLite state machine for users to copy. sqlite_state/ is such a copy,
 * and must keep running without changes.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import SqliteMachine from "./sqlite_state/machine.ts";
import { decodeResponse, encodeRequest, type Statement } from "./sqlite_state/request.ts";
import { Raft, silentLogger } from "../../mod.ts";
import { type Prng, rehearse, simulateStateMachine } from "../../src/tools/testing/mod.ts";
import { stateMachineChecks } from "../../src/tools/testing/state_machine_contract.ts";

const needsSqlite = {
  skip: process.getBuiltinModule?.("node:sqlite") === undefined && "needs node:sqlite (Node 22.16)",
  timeout: 120_000,
};

const NOW_MS = Date.UTC(2001, 1, 3, 4, 5, 6, 789);
const text = (sql: string) => new TextEncoder().encode(sql);
const request = (...statements: Statement[]) => text(JSON.stringify({ statements, nowMs: NOW_MS }));
const TABLE = "CREATE TABLE IF NOT EXISTS t (k UNIQUE, v, at DEFAULT CURRENT_TIMESTAMP)";

const workload = {
  name: "SQLite",
  createMachine: () => new SqliteMachine(),
  createCommand: (prng: Prng) =>
    request(
      [TABLE],
      prng.pick<Statement>([
        ["INSERT INTO t (k, v) VALUES (?, random())", prng.range(0, 20)],
        ["UPDATE t SET v = randomblob(9), at = unixepoch() WHERE k = ?", prng.range(0, 20)],
        ["DELETE FROM t WHERE k = ? RETURNING v", prng.range(0, 20)],
      ]),
    ),
  queries: [text("SELECT * FROM t ORDER BY k")],
};

describe("a copy of the sqlite_state example", () => {
  const dataPath = mkdtempSync(join(tmpdir(), "sqlite-state-"));
  after(() => rmSync(dataPath, { recursive: true }));

  it("rebuilds its file at each start, and passes a rehearsal", needsSqlite, async () => {
    const { createMachine, queries } = workload;
    for (const count of [1, 2, 3]) {
      const raft = await Raft.start({
        ...{
          nodeId: 1,
          dataPath,
          listen: "127.0.0.1:0",
          formation: { kind: "bootstrap" } as const,
        },
        ...{ stateMachine: createMachine(), logger: silentLogger, segmentBytes: 64 * 1024 },
      });
      try {
        const { result } = await raft.client.propose(
          encodeRequest([TABLE], ["INSERT INTO t (v) VALUES (random())"], [
            "SELECT count(*) n FROM t",
          ]),
        );
        assert.deepEqual(decodeResponse(result), {
          results: [{ changes: 0 }, { changes: 1 }, { rows: [{ n: count }] }],
        });
        if (count === 2) await raft.triggerSnapshot();
      } finally {
        await raft.stop();
      }
    }
    const code = { createMachine, createOldMachine: createMachine, clock: { nowMs: () => 0 } };
    const { faults, warnings, commands } = await rehearse({ ...code, dataPath, queries });
    assert.deepEqual([faults, warnings, commands], [[], [], 3]);
  });

  for (const { name, run } of stateMachineChecks(workload)) it(name, needsSqlite, run);

  it("survives crashes in the simulator", needsSqlite, async () => {
    await simulateStateMachine({ ...workload, seeds: 1, durationMs: 5_000, nodeCount: 3 });
  });
});
