/** Tests that the start commands which the CLI suggests keep the store of the node. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ExitCode } from "../../../../src/cli/errors/exit_codes.ts";
import { skip } from "../../../stores/sql/sqlite/child_kit.ts";
import { AdviceWorld } from "../../cluster/advice_world.ts";

// Load the store in advance, because virtual time does not wait for a dynamic import.
await import("../../../../src/server/sql/sql_store.ts");

/** Returns a cluster that has removed node 2. */
async function afterRemoval(flags: string): Promise<AdviceWorld> {
  const world = new AdviceWorld();
  await world.form(2, flags);
  const running = world.up(2);
  await world.ready(2);
  await world.exec("member remove 2");
  await world.outcome(running);
  return world;
}

describe("the start command that is suggested for a removed node", () => {
  for (const isSql of [true, false]) {
    const machine = isSql ? "--state-machine sql.ts" : "";
    const title = isSql ? "has --store sql for the SQL store" : "has no --store by default";

    it(`${title} in the error of raft start`, { skip: isSql && skip }, async () => {
      const world = await afterRemoval(machine);
      const { exit, errors } = await world.outcome(
        world.up(2, `--id 2 ${isSql ? "--store sql" : ""}`),
      );
      assert.equal(exit, ExitCode.denied, errors);
      assert.match(errors, /raft start .*--join/);
      assert.equal(/raft start .*--store sql/.test(errors), isSql, errors);
      assert.match(errors, /--api and --backup/);
    });

    it(`${title} in raft doctor`, async () => {
      const world = await afterRemoval(machine);
      const { output } = await world.outcome(world.start("doctor --data data", world.beside(2)));
      assert.match(output, /raft start .*--join/);
      assert.equal(/raft start .*--store sql/.test(output), isSql, output);
      assert.match(output, /--api and --backup/);
    });
  }
});
