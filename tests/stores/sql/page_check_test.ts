/** Flips bits in the files of a simulated SQL cluster whose stand-in for SQLite has the page check. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DATABASE_VERIFY_INTERVAL_MS_MIN } from "../../../src/base/limits.ts";
import { sendCall } from "../../../src/client/proposer.ts";
import { RaftClient } from "../../../src/client/raft_client.ts";
import { AdviceWorld, SQL } from "../../cli/cluster/advice_world.ts";
import { pipelineOf, type Reply, replyOf } from "./simulation/stand_in.ts";

const FILES = "data/machine_state/files";
const WAL = `${FILES}/database-wal`;
/** The first number of the list on page 2, in the database file and in the WAL's first frame. */
const LIST_IN_FILE = { path: `${FILES}/database`, offset: 4096 + 8, mask: 64 };
const LIST_IN_WAL = { path: WAL, offset: 32 + 24 + 8, mask: 64 };
/** The stand-in never reads this page on a leader. */
const FIRST_PAGE = { path: `${FILES}/database`, offset: 999, mask: 1 };

/** Node 1 leads, and its database file has the list `[1]`. */
async function started(
  count: number,
  selfTest: AdviceWorld["pageSelfTest"] = "passes",
): Promise<AdviceWorld> {
  const world = new AdviceWorld();
  world.pageSelfTest = selfTest;
  await world.form(count, SQL);
  await world.sql("INSERT 1");
  await world.pass(4_000);
  world.up(1);
  await world.ready(count);
  await world.pass(3_000);
  return world;
}

async function listOf(world: AdviceWorld): Promise<number[]> {
  return (await world.sql("SELECT")).results![0]!.list;
}

async function hasAlarm(world: AdviceWorld): Promise<boolean> {
  await world.pass(5_000);
  const { findings } = await world.healthUntil(
    ({ findings }) => findings.every(({ code }) => ["sql_damaged", "single_voter"].includes(code)),
    "a settled cluster",
  );
  return findings.some(({ code }) => code === "sql_damaged");
}

function byteAt(world: AdviceWorld, { path, offset }: typeof FIRST_PAGE): number | undefined {
  return world.host(1).disk.content(path)?.[offset];
}

/** Returns the statuses of the results of `raft doctor` for the page check. */
async function diagnose(world: AdviceWorld): Promise<string[]> {
  const { output } = await world.outcome(world.start("doctor -o json"));
  const checks: { name: string; status: string }[] = JSON.parse(output).checks;
  return checks.filter(({ name }) => name === "SQL page check").map(({ status }) => status);
}

/** Damages the first frame of the next `count` WALs of node 1, before anything reads it. */
function damageNewWals(world: AdviceWorld, count: number): { remaining: number } {
  const { disk } = world.host(1);
  const faults = { remaining: count };
  let isWritten = false;
  disk.faults.onCall = ({ kind, path }) => {
    if (kind === "write" && path === WAL) isWritten = true;
    else if (isWritten && faults.remaining > 0) {
      isWritten = false;
      faults.remaining -= 1;
      disk.corrupt({ ...LIST_IN_WAL, offset: 32 + 3 });
    }
    return "ok";
  };
  return faults;
}

describe("a leader with the page check", () => {
  for (const count of [1, 3]) {
    it(`repeats a read of a damaged page, and raises no alarm, with ${count} nodes`, async () => {
      const world = await started(count);
      world.host(1).disk.corrupt(LIST_IN_FILE);
      assert.deepEqual(await listOf(world), [1]);
      assert.equal(await hasAlarm(world), false);
      assert.notEqual(byteAt(world, LIST_IN_FILE), 1 ^ LIST_IN_FILE.mask);
    });

    it(`applies a write that meets a damaged page once, with ${count} nodes`, async () => {
      const world = await started(count);
      world.host(1).disk.corrupt(LIST_IN_FILE);
      assert.equal((await world.sql("INSERT 2")).code, undefined);
      assert.deepEqual(await listOf(world), [1, 2]);
      assert.equal(await hasAlarm(world), false);
    });
  }

  it("replaces a damaged WAL", async () => {
    const world = await started(3);
    await world.sql("INSERT 2");
    world.host(1).disk.corrupt(LIST_IN_WAL);
    assert.equal((await world.sql("INSERT 3")).code, undefined);
    assert.deepEqual(await listOf(world), [1, 2, 3]);
    assert.equal(await hasAlarm(world), false);
  });

  it("fails an open transaction as a whole", async () => {
    const world = await started(3);
    const send = async (statements: string[], baton?: string | null): Promise<Reply> =>
      await world.settle(world.call(pipelineOf(statements, baton))) as Reply;
    const { baton } = await send(["BEGIN", "INSERT 2"]);
    world.host(1).disk.corrupt(LIST_IN_FILE);
    assert.equal((await send(["COMMIT"], baton)).code, "STREAM_EXPIRED");
    assert.deepEqual(await listOf(world), [1]);
  });

  it("repeats a write whose frames are damaged before their replication", async () => {
    const world = await started(1);
    const faults = damageNewWals(world, 2);
    assert.equal((await world.sql("INSERT 2")).code, undefined);
    assert.equal(faults.remaining, 0);
    assert.deepEqual(await listOf(world), [1, 2]);
  });

  it("fails a write after three damaged attempts, and then accepts the next", async () => {
    const world = await started(1);
    const faults = damageNewWals(world, 5);
    assert.equal((await world.sql("INSERT 2")).code, "UNAVAILABLE");
    assert.equal(faults.remaining, 2);
    assert.equal((await world.sql("INSERT 3")).code, undefined);
    assert.deepEqual(await listOf(world), [1, 3]);
  });

  it("finds damage in a page that no query reads, and raises no alarm", async () => {
    const world = await started(1);
    world.host(1).disk.corrupt(FIRST_PAGE);
    await world.pass(DATABASE_VERIFY_INTERVAL_MS_MIN);
    assert.equal(await hasAlarm(world), false);
    assert.equal(byteAt(world, FIRST_PAGE), 0);
  });

  it("is shown by raft doctor", async () => {
    assert.deepEqual(await diagnose(await started(3)), ["ok"]);
  });
});

describe("a follower with the page check", () => {
  it("passes a read of a damaged page to the leader, and rebuilds its file", async () => {
    const world = await started(3);
    await world.exec("transfer 2").then(() => world.pass(1_000));
    const { endpoints } = world;
    const runtime = world.world.addMachine("reader").boot();
    const client = new RaftClient({ runtime, endpoints, nearest: endpoints[0]! });
    await world.settle(client.statusOfAll());
    const read = async (): Promise<number[]> => {
      const reply = client[sendCall](pipelineOf(["SELECT", "close"]), {}, { isRead: () => true });
      return replyOf(await world.settle(reply)).results![0]!.list;
    };
    assert.deepEqual(await read(), [1]);
    world.host(1).disk.corrupt(LIST_IN_FILE);
    assert.deepEqual(await read(), [1]);
    // The periodic check would come later.
    await world.pass(500);
    assert.notEqual(byteAt(world, LIST_IN_FILE), 1 ^ LIST_IN_FILE.mask);
    assert.equal(await hasAlarm(world), false);
  });
});

for (const selfTest of ["fails", "crashes"] as const) {
  describe(`a node on which the self-test of the page check ${selfTest}`, () => {
    it("serves SQL, is named by raft doctor, and raises the alarm after damage", async () => {
      const world = await started(1, selfTest);
      assert.deepEqual(await listOf(world), [1]);
      assert.deepEqual(await diagnose(world), ["warning"]);
      world.host(1).disk.corrupt(FIRST_PAGE);
      await world.pass(DATABASE_VERIFY_INTERVAL_MS_MIN);
      assert.equal(await hasAlarm(world), true);
    });
  });
}
