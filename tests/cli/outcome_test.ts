/**
 * During a fault, each command must meet its deadline and correctly report the outcome of a write.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { SimulatedNode } from "../../src/tools/simulator/cluster/simulated_cluster.ts";
import { LineWorld, type RanLine } from "./line_world.ts";

async function serving(seed: number) {
  const world = await LineWorld.withLeader(seed);
  assert.equal((await world.run("put before value")).exit, 0);
  // A node needs a few heartbeats to learn how old its state is.
  await world.pass(1_000);
  const leader = world.cluster.leader!;
  return { world, leader, followers: world.cluster.nodes.filter((node) => node !== leader) };
}

function pause(nodes: readonly SimulatedNode[]): void {
  for (const { machine } of nodes) machine.runtime!.process.pause();
}

function resume(nodes: readonly SimulatedNode[]): void {
  for (const { machine } of nodes) machine.runtime!.process.resume();
}

/** Parses the JSON error, and asserts that standard output is empty. */
function errorOf({ output, errors }: RanLine) {
  assert.equal(output, "");
  return JSON.parse(errors).error;
}

describe("the --timeout deadline of a command", () => {
  it("is met if all nodes accept requests but never respond", async () => {
    const { world } = await serving(1);
    pause(world.cluster.nodes);
    for (const line of ["put key value", "get key", "status"]) {
      const { exit, tookMs } = await world.run(`${line} --timeout 500ms`);
      assert.deepEqual([line, exit, tookMs], [line, 5, 500]);
    }
  });

  it("is met if the followers hang, and `raft status` still gets a response from the leader", async () => {
    const { world, leader, followers } = await serving(2);
    pause(followers);
    for (const [line, exit] of [["put key value", 7], ["get before", 6], ["status", 0]] as const) {
      const ran = await world.run(`${line} --timeout 300ms`);
      assert.equal(ran.exit, exit, `${line}: ${ran.errors}`);
      assert.ok(ran.tookMs <= 300, `${ran.tookMs} ms`);
      if (line === "status") assert.match(ran.output, new RegExp(`leader.*${leader.id}`));
    }
  });
});

describe("the only running node of three", () => {
  for (const role of ["leader", "follower"] as const) {
    it(`reports a write as not applied if it was the ${role}`, async () => {
      const { world, leader, followers } = await serving(3);
      const survivor = role === "leader" ? leader : followers[0]!;
      const dead = world.cluster.nodes.filter((node) => node !== survivor);
      for (const node of dead) world.cluster.crash(node, "kill");
      await world.until(() => survivor.running!.raft.leader === null, { what: "nobody to lead" });

      const stale = await world.run("get before --consistency stale -o json");
      assert.equal(JSON.parse(stale.output).servedBy, survivor.id);
      const answer = await world.run("put key value --timeout 1s -o json");
      assert.equal(answer.exit, 6);
      const { code, exit, applied, retryable, why } = errorOf(answer);
      assert.deepEqual([code, exit, applied, retryable], ["no_quorum", 6, "no", true]);
      assert.match(why[0], /2 of 3 voters are needed, 1 responded/);
      for (const { id } of world.cluster.nodes) {
        const reason = why.find((line: string) => line.includes(world.cluster.addressOf(id)));
        assert.match(reason, id === survivor.id ? /no leader/ : /refused|closed|reset/);
      }
      const read = await world.run("get before --timeout 1s -o json");
      assert.deepEqual([read.exit, errorOf(read).applied], [6, "no"]);
      assert.equal((await world.run("health --timeout 1s")).exit, 6);

      world.cluster.startAll();
      await world.until(() => world.cluster.leader !== null, { what: "a leader" });
      assert.equal((await world.run("get key")).exit, 3);
    });
  }
});

describe("a write in the leader's log", () => {
  it("is reported with an unknown outcome if the quorum is lost, and is applied only once if retried with the same request id", async () => {
    const { world, leader, followers } = await serving(4);
    assert.equal((await world.run("incr counter")).output, "1\n");
    pause(followers);
    const waiting = world.start("incr patience --timeout 1m");
    const answer = await world.run("incr counter -o json --timeout 500ms");
    assert.deepEqual([answer.exit, answer.tookMs], [7, 500]);
    const { code, applied, retryable, requestId, fix } = errorOf(answer);
    assert.deepEqual([code, applied, retryable], ["unknown_outcome", "unknown", true]);
    assert.doesNotMatch(answer.errors, /not applied/);
    assert.ok(fix.join("\n").includes(`--request-id ${requestId}`), fix.join("\n"));

    // The waiting client now also gets an unknown outcome, and retries automatically.
    await world.until(() => leader.running!.raft.leader === null, {
      what: "the leader to step down",
    });
    resume(followers);
    const { exit, output } = await world.outcome(waiting);
    assert.deepEqual([exit, output], [0, "1\n"]);
    for (const time of ["first", "second"]) {
      const { output } = await world.run(`incr counter --request-id ${requestId}`);
      assert.equal(output, "2\n", `The ${time} retry returns the original result`);
    }
    assert.equal((await world.run("get counter")).output, "2");
  });

  it("is still reported with an unknown outcome if a retry with the same request id fails for lack of a quorum or of reachable nodes", async () => {
    const { world, leader, followers } = await serving(5);
    pause(followers);
    const { requestId } = errorOf(await world.run("incr counter -o json --timeout 500ms"));
    await world.until(() => leader.running!.raft.leader === null, {
      what: "the leader to step down",
    });
    for (const exit of [6, 5]) {
      const ran = await world.run(`incr counter --request-id ${requestId} -o json --timeout 500ms`);
      const error = errorOf(ran);
      assert.deepEqual([ran.exit, error.applied, error.requestId], [exit, "unknown", requestId]);
      assert.ok(error.fix.join("\n").includes(`--request-id ${requestId}`));
      pause([leader]);
    }
  });
});
