import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { NoQuorumError } from "../../../../src/base/errors.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { LineWorld } from "../../line_world.ts";
import { runLine } from "../../run_line.ts";

describe("raft lock and raft elect", () => {
  it("do not suggest stale reads if there is no quorum", async () => {
    const cluster = new FakeCluster();
    cluster.leases.query = () => Promise.reject(new NoQuorumError("x"));
    for (const name of ["lock", "elect"]) {
      const { exit, errors } = await runLine([name, "backup", "--", "true"], { cluster });
      assert.equal(exit, 125);
      assert.doesNotMatch(errors, /stale/);
    }
  });

  it("`raft elect observe` passes --timeout and --consistency to the watch", async () => {
    const cluster = new FakeCluster();
    const flags = ["--timeout", "1s", "--consistency", "stale"];
    await runLine(["elect", "observe", "primary", ...flags], { cluster });
    const { timeoutMs = Infinity, consistency } = cluster.watches.asked[0]!.options;
    assert.deepEqual([timeoutMs <= 1_000, consistency], [true, "stale"]);
  });
});

describe("raft lock --limit", () => {
  it("runs that many commands, shows all holders, and breaks the chosen one", async () => {
    const world = await LineWorld.withLeader(1, { nodeCount: 1, heartbeatMs: 400 });
    const lines = [];
    for (let count = 0; count < 3; count += 1) {
      lines.push(world.start("lock roll --limit 2 -- work"));
      await world.pass(300);
    }
    const tokens = world.programs.map(({ environment }) => Number(environment["RAFT_LOCK_TOKEN"]));
    const { holder, holders, waiting } = await world.document("lock show roll");
    assert.deepEqual(holders.map(({ token }: { token: number }) => token), tokens);
    assert.deepEqual([tokens.length, holder, holder.limit, waiting.length], [2, holders[0], 2, 1]);
    const [listed] = (await world.document("lock ls")).locks;
    assert.deepEqual([listed.holders.length, listed.waiting], [2, 1]);
    await world.exec("lock roll --limit 9 --try -- work", 124);
    await world.exec("lock roll --limit 0 -- work", 125);

    await world.exec("lock break roll --confirm roll", 10);
    await world.exec(`lock break roll --confirm roll --token ${waiting[0].token}`, 3);
    await world.exec(`lock break roll --confirm roll --token ${tokens[1]}`);
    assert.equal((await world.outcome(lines[1]!)).exit, 123);
    await world.until(() => world.programs.length === 3, { what: "the third command" });
    assert.deepEqual(world.programs.map((program) => program.isAlive()), [true, false, true]);
  });
});

describe("raft lock ls", () => {
  it("lists only the locks whose names start with the prefix", async () => {
    const world = await LineWorld.withLeader(1, { nodeCount: 1, heartbeatMs: 400 });
    for (const name of ["a", "a/b", "a/c --limit 2", "b"]) world.start(`lock ${name} -- work`);
    await world.until(() => world.programs.length === 4, { what: "four holders" });
    await world.exec("put a/d/1f value");
    const names = async (prefix: string): Promise<string[]> =>
      (await world.document(`lock ls ${prefix}`)).locks.map(({ name }: { name: string }) => name);
    assert.deepEqual(await names("a/"), ["a/b", "a/c"]);
    assert.deepEqual(await names("a"), ["a", "a/b", "a/c"]);
  });
});
