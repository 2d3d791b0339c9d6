import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LineWorld, textOf } from "../line_world.ts";

describe("raft get --history", () => {
  it("lists the revisions of a deleted key, page by page, until they are compacted", async () => {
    const world = await LineWorld.withLeader(1);
    const run = async (line: string, exit = 0): Promise<string> =>
      textOf(await world.run(line), exit);
    for (const line of ["put k one", "put k two", "del k"]) await run(line);
    const { revisions } = JSON.parse(await run("get k --history --json"));
    const [deleted, two, one] = revisions.map(({ revision }: { revision: number }) => revision);
    assert.deepEqual(revisions, [
      { op: "del", revision: deleted },
      { op: "put", value: "two", revision: two, createRevision: one, version: 2 },
      { op: "put", value: "one", revision: one, createRevision: one, version: 1 },
    ]);
    const next = /next page: raft (.*)/.exec(await run("get k --history --limit 2"))![1]!;
    assert.match(await run(next), /^REVISION.*\n\d+ +put +1 +one\n$/);
    await run(`history compact ${deleted}`);
    assert.match(await run("get k --history"), /del\n.* two\n.*compacted/);
    await run(`get k --history --revision ${one}`, 3);
    await run("get other --history", 3);
    await run("get k --history --default x", 2);
    await run("get k --limit 1", 2);
  });

  it("ends at --timeout if the node stops in the middle of the history", async () => {
    const world = await LineWorld.withLeader(1, { nodeCount: 1 });
    const node = world.cluster.leader!;
    const store = world.storeAt(node);
    for (let n = 0; n < 8; n += 1) await world.settle(store.put("k", "x".repeat(500_000)));
    const { tookMs: fullMs } = await world.run("get k --history --field revision");
    const running = world.start("get k --history --timeout 1s");
    await world.world.scheduler.run({ untilMs: world.nowMs + fullMs / 2 });
    node.machine.runtime!.process.pause();
    const { exit, tookMs, errors } = await world.outcome(running);
    assert.match(errors, /--limit/);
    assert.deepEqual([exit, Math.round(tookMs / 1_000)], [5, 1]);
  });
});
