/** A command that cannot work with the store of a cluster names one that can. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { DEFAULT_SQL_LIMITS } from "../../../src/stores/sql/protocol/sql_limits.ts";
import { rehearse } from "../../../src/tools/testing/mod.ts";
import type { StateMachine } from "../../../src/core/state_machine/state_machine.ts";
import { AdviceWorld, TYPED } from "../cluster/advice_world.ts";
import { SqlWithKeys } from "../../../src/server/sql/sql_with_keys.ts";

const SQL = "--state-machine sql.ts";

async function fixOf(world: AdviceWorld, line: string): Promise<string> {
  const { errors } = await world.outcome(world.start(`${line} -o json`));
  return JSON.parse(errors.trim().split("\n").at(-1)!).error.fix.join("\n");
}

/** Accepts every command, so that a replay of any log would pass. */
function ignoringMachine(): StateMachine {
  return {
    apply: () => new Uint8Array(),
    query: () => new Uint8Array(),
    takeSnapshot: () => [Uint8Array.of(0)].values() as Iterator<Uint8Array, void>,
    restoreSnapshot: () => Promise.resolve(),
  };
}

/** Each row has a command, and its advice for typed state. */
const CASES: readonly (readonly [string, RegExp])[] = [
  ["get a", /raft query/],
  ["incr a", /raft propose/],
  ["wait key a", /raft query/],
  ["quota set 1GiB", /your code/],
  ["access allow web read a", /--role/],
  ["undelete", /raft export --from/],
  ["lease grant 10s", /key-value store/],
];

describe("the advice for a command of another store", () => {
  it("names an alternative in a typed cluster", async () => {
    const world = new AdviceWorld();
    await world.form(1, TYPED);
    for (const [line, fix] of CASES) assert.match(await fixOf(world, line), fix, line);
  });

  it("reports the other store, and not the decoder's error", async () => {
    const world = new AdviceWorld();
    await world.form(1, TYPED);
    for (const line of ["quota set 1GiB", "access allow web read a"]) {
      const { exit, errors } = await world.outcome(world.start(line));
      assert.equal(exit, 10, line);
      assert.match(errors, /key-value store/);
      assert.doesNotMatch(errors, /decode|bytes/);
    }
  });

  it("names the operator commands of the cluster's own store", async () => {
    const [sql, typed] = [new AdviceWorld(), new AdviceWorld()];
    await sql.form(1, SQL);
    assert.match(await fixOf(sql, "work ls"), /raft sql ps/);
    await typed.form(1, TYPED);
    assert.match(await fixOf(typed, "sql ps"), /raft work ls/);
  });

  it("refuses to rehearse other code than the SQL store on the pages of a SQL cluster", async () => {
    const world = new AdviceWorld();
    await world.form(1, SQL);
    await world.resizeDatabase(64 * 1024);
    await world.exec("put a 1");
    world.kill(1);
    const run = async (createMachine: () => StateMachine) => {
      const report = rehearse({ createMachine, dataPath: "data", runtime: world.beside(1).boot() });
      let isSettled = false;
      report.catch(() => {}).then(() => isSettled = true);
      // The log is on a simulated disk, but the SQL store opens real temporary files.
      while (!isSettled) await Promise.all([world.pass(100), setImmediate()]);
      return await report;
    };
    await assert.rejects(run(ignoringMachine), InvalidRequestError);
    const report = await run(() => new SqlWithKeys(() => assert.fail(), DEFAULT_SQL_LIMITS));
    assert.ok(report.ok && report.commands > 0, JSON.stringify(report.faults));
  });

  it("names the key commands if SQL is sent to the key-value store", async () => {
    const world = new AdviceWorld();
    await world.form(1);
    assert.match(await fixOf(world, "sql VACUUM"), /raft get/);
    assert.match(await fixOf(world, "sql export out.db"), /raft export/);
  });
});
