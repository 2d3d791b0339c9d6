import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LineWorld, type RunningLine } from "../../line_world.ts";

class JobWorld extends LineWorld {
  static async started(seed: number): Promise<JobWorld> {
    const world = new JobWorld(seed, { nodeCount: 1 });
    await world.formed();
    return world;
  }

  /** Starts a job, and waits until its program runs. */
  async startJob(name: string): Promise<RunningLine> {
    const count = this.programs.length;
    const line = this.start(`once ${name} --within 1h --ttl 2s -- work`);
    await this.until(() => this.programs.length > count, { what: `a run of ${name}` });
    return line;
  }

  /** Runs a job whose program exits with `code`. */
  async runJob(name: string, code: number): Promise<void> {
    const line = await this.startJob(name);
    this.programs.at(-1)!.end(code);
    assert.equal((await this.outcome(line)).exit, code);
  }
}

describe("raft once ls, show and reset", () => {
  it("`show` reports a failed run, and `reset` deletes its record so that the job can run again", async () => {
    const world = await JobWorld.started(1);
    await world.runJob("job", 3);
    const { state, attempts, failures, isWithin } = await world.document("once show job");
    assert.deepEqual([state, attempts, failures, isWithin], ["failed", 1, 1, true]);
    assert.deepEqual(await world.document("once reset job"), { name: "job", reset: true });
    assert.deepEqual((await world.document("ls")).items, []);
    assert.equal((await world.run("once show job")).exit, 3);
    assert.deepEqual(await world.document("once reset job"), { name: "job", reset: false });
    await world.runJob("job", 0);
    assert.equal(world.programs[1]!.environment["RAFT_ONCE_ATTEMPT"], "1");
  });

  it("do not reset a running job, but reset an interrupted one", async () => {
    const world = await JobWorld.started(2);
    const line = await world.startJob("job");
    assert.equal((await world.document("once show job")).state, "running");
    assert.equal((await world.run("once reset job")).exit, 4);
    line.machine.crash("kill");
    await world.pass(3_000);
    assert.equal((await world.document("once show job")).state, "interrupted");
    assert.equal((await world.document("once reset job")).reset, true);
  });

  it("finished runs do not appear as deletions in `raft undelete`", async () => {
    const world = await JobWorld.started(5);
    await world.runJob("good", 0);
    await world.runJob("bad", 3);
    assert.deepEqual((await world.document("undelete")).deletions, []);
  });

  it("also work on jobs that are themselves named ls, show or reset", async () => {
    const world = await JobWorld.started(3);
    const names = ["ls", "reset", "show"];
    for (const name of names) await world.runJob(name, 0);
    const namesOf = async (line: string): Promise<string[]> =>
      (await world.document(line)).jobs.map(({ name }: { name: string }) => name);
    assert.deepEqual(await namesOf("once ls"), names);
    assert.deepEqual(await namesOf("once ls re"), ["reset"]);
    assert.equal((await world.document("once reset reset")).reset, true);
  });

  it("read a job record written by an older version, and neither list nor reset a .once key that is not a job record", async () => {
    const world = await JobWorld.started(4);
    const since = "2026-01-31T09:30:00.000Z";
    const by = JSON.stringify({ host: "web1", pid: 7, since });
    const record = { state: "done", by, attempts: 1, failures: 0, startedAt: 1 };
    await world.run(["put", "old.once", JSON.stringify(record)]);
    await world.run("put other.once text");
    const { jobs } = await world.document("once ls");
    assert.deepEqual([jobs.length, jobs[0].state, jobs[0].started], [1, "done", since]);
    assert.equal((await world.run("once reset other")).exit, 10);
    assert.equal((await world.run("get other.once")).output, "text");
  });
});
