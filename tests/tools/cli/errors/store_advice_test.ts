/** A command that cannot work with the store of a cluster names one that can. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AdviceWorld, TYPED } from "../cluster/advice_world.ts";

const SQL = "--state-machine sql.ts";

async function fixOf(world: AdviceWorld, line: string): Promise<string> {
  const { errors } = await world.outcome(world.start(`${line} -o json`));
  return JSON.parse(errors.trim().split("\n").at(-1)!).error.fix.join("\n");
}

/** Each row has a command, and its advice for SQL and for typed state. */
const CASES: readonly (readonly [string, RegExp, RegExp])[] = [
  ["get a", /raft sql/, /raft query/],
  ["incr a", /raft sql/, /raft propose/],
  ["wait key a", /raft sql/, /raft query/],
  ["quota set 1GiB", /--sql-max-size/, /your code/],
  ["access allow web read a", /--role/, /--role/],
  ["undelete", /raft sql export .*--from/, /raft export --from/],
  ["lease grant 10s", /key-value store/, /key-value store/],
];

describe("the advice for a command of another store", () => {
  for (const flags of [SQL, TYPED]) {
    it(`names an alternative in a cluster with ${flags}`, async () => {
      const world = new AdviceWorld();
      await world.form(1, flags);
      for (const [line, sql, typed] of CASES) {
        assert.match(await fixOf(world, line), flags === SQL ? sql : typed, line);
      }
    });
  }

  it("names the key commands if SQL is sent to the key-value store", async () => {
    const world = new AdviceWorld();
    await world.form(1);
    assert.match(await fixOf(world, "sql VACUUM"), /raft get/);
    assert.match(await fixOf(world, "sql export out.db"), /raft export/);
  });
});
