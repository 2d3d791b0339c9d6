/** Suggested commands, run exactly as printed in a shell that has no cluster settings. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { shellPath } from "../../../src/cli/bytes_text.ts";
import { splitCommandLine } from "../../../src/cli/commands/shell/run_batch.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { LineWorld, type RanLine } from "../line_world.ts";
import { runLine } from "../run_line.ts";

/** Runs the first suggestion in `printed` that starts with `raft ${command}`. */
async function follow(world: LineWorld, printed: string, command: string): Promise<RanLine> {
  const line = new RegExp(`raft ${command} .*`).exec(printed)![0];
  const { endpoints } = world;
  world.endpoints = ["nowhere:1"];
  return await world.run(splitCommandLine(line)).finally(() => world.endpoints = endpoints);
}

async function formedWorld(seed: number): Promise<LineWorld> {
  const world = await LineWorld.withLeader(seed);
  return world;
}

describe("a suggested command", () => {
  it("for starting a new member quotes the cluster's name and an IPv6 address", async () => {
    const cluster = new FakeCluster();
    cluster.membership = { ...cluster.membership, clusterName: "my shop" };
    const { output } = await runLine("member add 4 [::1]:7238 --field next", { cluster });
    assert.match(output, /--listen '\[::1\]:7238' .*--cluster 'my shop'/);
  });

  it("for listing the next page or undoing a deletion works as printed, even if the keys look like flags", async () => {
    const world = await formedWorld(1);
    for (const key of ["-q", "-q 2"]) await world.run(["put", "--", key, "x"]);
    const page = await world.run("ls --limit 1 -- -q");
    assert.equal((await follow(world, page.errors, "ls")).output, "-q 2\n");
    const deleted = await world.run("del --prefix=-q");
    assert.equal((await follow(world, deleted.errors, "undelete")).output, "restored 2 keys\n");
    await world.run("del -- -q");
    const listed = await world.run("undelete -- -q");
    assert.equal((await follow(world, listed.output, "undelete")).output, "restored 1 key\n");
  });

  it("for resetting a failed `raft once` job works as printed, against the same cluster", async () => {
    const world = await formedWorld(4);
    const line = "once job --within 1h -- work";
    const first = world.start(line);
    await world.until(() => world.programs.length === 1, { what: "the run" });
    const refused = await world.run("once reset job");
    assert.match(refused.errors, /raft lock break job --confirm job -e /);
    world.programs[0]!.end(3);
    await world.outcome(first);
    assert.equal((await follow(world, (await world.run(line)).errors, "once reset")).exit, 0);
    const missing = await world.run("once show job");
    assert.equal((await follow(world, missing.errors, "once ls")).exit, 0);
  });

  it("works on the same key and cluster when it is run as printed after a failed --if-present or --if-absent put", async () => {
    const world = await formedWorld(2);
    const key = "-it's";
    const absent = await world.run(["put", "--if-present", "--", key, "x"]);
    assert.equal((await follow(world, absent.errors, "put")).exit, 0);
    const present = await world.run(["put", "--if-absent", "--", key, "x"]);
    assert.equal((await follow(world, present.errors, "get")).output, "VALUE");
  });

  it("for breaking a lock works as printed, against the same cluster, even if the lock name contains a space", async () => {
    const world = await formedWorld(3);
    world.start(["lock", "a b", "--", "work"]);
    await world.until(() => world.programs.length === 1, { what: "the holder" });
    const refused = await world.run(["lock", "break", "a b"]);
    assert.equal((await follow(world, refused.errors, "lock break")).exit, 0);
  });

  it("writes each path as one shell word that does not look like a flag", () => {
    const paths = ["/data/1", "/my data", "-d"];
    assert.deepEqual(splitCommandLine(paths.map(shellPath).join(" ")), [
      "/data/1",
      "/my data",
      "./-d",
    ]);
  });
});
