/** Tests how faults affect a lock and the program that runs under it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { SignalName } from "../../../../src/base/runtime/process.ts";
import { replaceCluster } from "../../../server/node/replace_cluster.ts";
import { LineWorld, type Program, type RunningLine } from "../../line_world.ts";

const TTL_MS = 6_000;

/** How late the holder may notice a deadline. It checks the time 50 times per TTL. */
const POLL_MS = TTL_MS / 50 + 10;

/** Starts a program that holds lock "a", and a second command that waits for the lock. */
async function startHolder(seed: number, ignoresSignals = false) {
  // These tests wait for leases, and idle heartbeats would take most of their CPU time.
  const world = new LineWorld(seed, { heartbeatMs: 400 });
  world.ignoresSigterm = ignoresSignals;
  await world.formed();
  const line = `lock a --ttl ${TTL_MS}ms -- work`;
  const holder = world.start(line);
  await world.until(() => world.programs.length === 1, { what: "somebody at work" });
  const next = world.start(line);
  await world.pass(1_000);
  assert.equal(world.programs.length, 1, "the second waits");
  return { world, holder, next, work: world.programs[0]! };
}

/** Returns the time at which the program first received `signal`. */
function signalAt({ received }: Program, signal: SignalName): number {
  return received.find((one) => one.signal === signal)?.atMs ?? Infinity;
}

const faults: Readonly<Record<string, (world: LineWorld, holder: RunningLine) => void>> = {
  killed: (_, { machine }) => machine.crash("kill"),
  stopped: (_, { machine }) => machine.runtime!.process.pause(),
  "cut off": (world, holder) => world.cutOff(holder),
};

describe("raft lock -- CMD", () => {
  for (const [fate, inject] of Object.entries(faults)) {
    it(`never runs two CMDs if the holder is ${fate} and CMD ignores SIGTERM`, async () => {
      const { world, holder, next, work } = await startHolder(1, true);
      const faultMs = world.nowMs;
      inject(world, holder);
      await world.until(() => world.programs.length === 2, { what: "the next one at work" });
      const [, successor] = world.programs as [Program, Program];
      const [askedMs, killedMs] = [signalAt(work, "SIGTERM"), signalAt(work, "SIGKILL")];
      // The holder renews every TTL/4. It sends SIGTERM with TTL/3 left and SIGKILL with TTL/10
      // left.
      const isNotified = fate === "killed";
      const earliestMs = isNotified ? 0 : TTL_MS * (2 / 3 - 1 / 4);
      const latestMs = isNotified ? POLL_MS : TTL_MS * 2 / 3 + POLL_MS;
      const askedAfterMs = askedMs - faultMs;
      assert.ok(askedAfterMs >= earliestMs && askedAfterMs <= latestMs, `after ${askedAfterMs} ms`);
      assert.equal(work.endedAtMs, killedMs);
      const spareMs = successor.startedAtMs - killedMs;
      assert.ok(spareMs >= TTL_MS / 10 - POLL_MS, `killed ${spareMs} ms before the next start`);
      assert.ok(successor.startedAtMs - faultMs <= TTL_MS * 1.1);
      const tokens = [work, successor].map(({ environment }) =>
        Number(environment["RAFT_LOCK_TOKEN"])
      );
      assert.ok(tokens[0]! < tokens[1]!);

      successor.end(7);
      assert.equal((await world.outcome(next)).exit, 7);
      if (fate === "killed") return;
      holder.machine.runtime?.process.resume();
      const { exit, errors } = await world.outcome(holder);
      assert.deepEqual([exit, /lock "a" was lost/.test(errors)], [123, true]);
    });
  }

  for (const [fate, inject] of Object.entries(faults)) {
    it(`warns that it cannot stop a CMD that runs as another user, and suggests \`sudo kill\`, if the lock holder is ${fate}`, async () => {
      const { world, holder, work } = await startHolder(1);
      const said = holder.host.standardError;
      work.isOfOtherUser = true;
      await world.pass(2_000);
      assert.match(
        said.text,
        /^process 77 \(sudo\) runs as another user, so raft may be unable to stop it if/,
      );
      inject(world, holder);
      await world.until(() => said.text.includes("sudo kill 77"), { what: "a word of it" });
      assert.match(
        said.text,
        /cannot stop process 77 [^]*lock "a" was lost, so the process may run at/,
      );
      assert.equal(world.programs.length, 1, "before the next CMD starts");
      await world.pass(TTL_MS);
      assert.equal(said.text.match(/error:/g)!.length, 1);
    });
  }

  it("starts CMD as soon as the quorum returns, however long the outage was", async () => {
    for (const outageMs of [TTL_MS * 0.6, TTL_MS * 0.8, TTL_MS * 2]) {
      const world = await LineWorld.withLeader(5);
      const down = world.cluster.nodes.slice(1);
      for (const node of down) world.cluster.crash(node, "kill");
      const [put, lock] = ["put k v -t 1m", `lock a --ttl ${TTL_MS}ms --wait 1m -- work`]
        .map((line) => world.start(line));
      await world.pass(outageMs);
      world.cluster.start(down[0]!);
      await world.outcome(put!);
      await world.pass(TTL_MS / 4);
      assert.equal(world.programs.length, 1, `after ${outageMs} ms`);
      world.programs[0]!.end(0);
      assert.equal((await world.outcome(lock!)).exit, 0);
    }
  });

  it("suggests --wait if no leader is elected in time", async () => {
    const world = await LineWorld.withLeader(6);
    for (const node of world.cluster.nodes.slice(1)) world.cluster.crash(node, "kill");
    await world.pass(3_000);
    for (const line of ["lock a", "elect a", "once a --within 1m"]) {
      const { exit, errors, tookMs } = await world.run(`${line} -- work`);
      assert.deepEqual([exit, Math.round(tookMs / 1000)], [125, 5]);
      assert.match(errors, /wait longer for a leader.*--wait 10m/);
    }
  });

  it("kills CMD at once after lock break, and the next waiter gets the lock", async () => {
    const { world, holder, next, work } = await startHolder(2, true);
    const brokenMs = world.nowMs;
    const answer = await world.run("lock break a --confirm a -o json");
    assert.deepEqual([answer.exit, JSON.parse(answer.output).isGivenUp], [0, true]);
    await world.until(() => world.programs.length === 2, { what: "the next one at work" });
    const [, successor] = world.programs as [Program, Program];
    assert.ok(work.endedAtMs <= successor.startedAtMs);
    assert.ok(successor.startedAtMs - brokenMs < 100, "handover precedes lease expiry");
    assert.equal((await world.outcome(holder)).exit, 123);
    successor.end(0);
    assert.equal((await world.outcome(next)).exit, 0);
  });

  it("holds the lock while CMD runs, then passes it to the next waiter", async () => {
    const { world, holder, next, work } = await startHolder(3);
    await world.pass(10 * TTL_MS);
    assert.deepEqual([world.programs.length, work.received], [1, []]);
    const endedMs = world.nowMs;
    work.end(3);
    assert.equal((await world.outcome(holder)).exit, 3);
    await world.until(() => world.programs.length === 2, { what: "the next one at work" });
    assert.ok(world.nowMs - endedMs < 100, "handover precedes lease expiry");
    world.programs[1]!.end(0);
    assert.equal((await world.outcome(next)).exit, 0);
  });

  it("starts the supervisor while it waits, and replaces one that is killed meanwhile", async () => {
    const { world, holder, next, work } = await startHolder(5);
    const supervisors = () => world.world.machines.filter(({ name }) => name.endsWith("partner"));
    assert.deepEqual([supervisors().length, world.programs.length], [2, 1]);
    supervisors()[1]!.crash("kill");
    await world.pass(100);
    work.end(0);
    await world.outcome(holder);
    await world.until(() => world.programs.length === 2, { what: "the next one at work" });
    world.programs[1]!.end(7);
    assert.equal((await world.outcome(next)).exit, 7);
  });

  it("does not stop CMD if the helper process that guards it is paused for longer than the TTL while the lock is still held", async () => {
    const { world, holder, work } = await startHolder(4);
    const partner = world.world.machines.find(({ name }) => name.endsWith("partner"))!;
    partner.runtime!.process.pause();
    await world.pass(3 * TTL_MS);
    // After it resumes, the process reads a stale message before the current one.
    partner.runtime!.process.resume();
    await world.pass(TTL_MS);
    assert.deepEqual(work.received, []);
    work.end(5);
    assert.equal((await world.outcome(holder)).exit, 5);
  });
});

describe("raft lock", () => {
  it("grants a released lock to the waiters in order and without delay", async () => {
    const world = await LineWorld.withLeader(5);
    const holder = world.start("lock queue --ttl 1h");
    const waiting: RunningLine[] = [];
    for (let count = 0; count < 3; count += 1) {
      await world.pass(100);
      waiting.push(world.start("lock queue --ttl 1h -- work"));
    }
    await world.pass(100);
    assert.equal(world.programs.length, 0);
    holder.host.signal("SIGTERM");
    assert.equal((await world.outcome(holder)).exit, 0);
    for (const [i, line] of waiting.entries()) {
      await world.until(() => world.programs.length === i + 1, { what: `worker ${i + 1}` });
      world.programs[i]!.end(i);
      assert.equal((await world.outcome(line)).exit, i);
    }
  });

  it("names the current holder and exits with code 124 if --try finds the lock taken", async () => {
    const world = await LineWorld.withLeader(6);
    const holder = world.start("lock taken -o json");
    const { standardOutput } = holder.host;
    await world.until(() => standardOutput.text !== "", { what: "the lock" });
    const { token } = JSON.parse(standardOutput.text);
    const { locks } = JSON.parse((await world.run("lock ls -o json")).output);
    assert.deepEqual(
      locks.map(({ name, holder }: { name: string; holder: { host: string } }) => [
        name,
        holder.host,
      ]),
      [["taken", holder.machine.name]],
    );

    const refused = await world.run("lock taken --try -o json -- true");
    assert.equal(refused.exit, 124);
    assert.match(JSON.parse(refused.errors).error.why[0], new RegExp(`process 4711.*${token}`));
    const unsaid = await world.run("lock taken --try -q -- true");
    assert.deepEqual([unsaid.exit, unsaid.output, unsaid.errors], [124, "", ""]);
    const { exit, tookMs } = await world.run("lock taken --wait 50ms");
    assert.ok(exit === 4 && tookMs >= 50 && tookMs < 70, `exit ${exit} after ${tookMs} ms`);
    assert.equal((await world.run("lock break taken")).exit, 10);
    assert.deepEqual(world.programs, []);

    holder.host.signal("SIGINT");
    assert.equal((await world.outcome(holder)).exit, 0);
    assert.equal((await world.run("lock show taken")).exit, 3);
  });
});

describe("raft elect", () => {
  it("elects candidates in turn, and observe prints each leader", async () => {
    const world = await LineWorld.withLeader(7);
    const observer = world.start("elect observe primary");
    const { standardOutput } = observer.host;
    for (const [i, value] of ["one", "two"].entries()) {
      const leader = world.start(`elect primary --value ${value} -- serve`);
      await world.until(() => standardOutput.text.endsWith(`${value}\n`), { what: value });
      await world.until(() => world.programs.length === i + 1, { what: "a leader at work" });
      world.programs[i]!.end(0);
      assert.equal((await world.outcome(leader)).exit, 0);
    }
    assert.equal(standardOutput.text, "one\ntwo\n");
    observer.host.signal("SIGINT");
    assert.equal((await world.outcome(observer)).exit, 0);
    const { exit, tookMs } = await world.run("elect observe primary --timeout 1s");
    assert.deepEqual([exit, tookMs], [0, 1_000], "observe runs until --timeout");
  });
});

describe("raft lease keep ID -- CMD", () => {
  it("renews an existing lease while CMD runs, then lets it expire", async () => {
    const world = await LineWorld.withLeader(8);
    const id = (await world.run("lease grant 3s")).output.trim();
    const keeper = world.start(`lease keep ${id} -- work`);
    await world.pass(10_000);
    assert.deepEqual(world.programs[0]!.received, []);
    world.programs[0]!.end(5);
    assert.equal((await world.outcome(keeper)).exit, 5);
    assert.equal((await world.run(`lease show ${id}`)).exit, 0);
    await world.pass(3_000);
    assert.equal((await world.run(`lease show ${id}`)).exit, 3);
    assert.equal((await world.run(`lease keep ${id} -- work`)).exit, 125);
  });
});

describe("a lock or lease holder whose cluster was replaced by another one", () => {
  for (const line of ["lock a", "elect a", "once a --within 1h"]) {
    it(`stops the command of raft ${line} long before the lease expires`, async () => {
      const world = new LineWorld(9, { heartbeatMs: 400 });
      world.ignoresSigterm = true;
      await world.formed();
      const holder = world.start(`${line} --ttl 1h -- work`);
      await world.until(() => world.programs.length === 1, { what: "the command to start" });
      await replaceCluster(world);
      const replacedMs = world.nowMs;
      assert.equal((await world.outcome(holder)).exit, 123);
      const work = world.programs[0]!;
      const [askedMs, killedMs] = [signalAt(work, "SIGTERM"), signalAt(work, "SIGKILL")];
      assert.ok(askedMs - replacedMs < 2_000, `SIGTERM after ${askedMs - replacedMs} ms`);
      const graceMs = killedMs - askedMs;
      assert.ok(graceMs > 1_000 && graceMs < 3_000, `SIGKILL after ${graceMs} ms`);
    });
  }
});
