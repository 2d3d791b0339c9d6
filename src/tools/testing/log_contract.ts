/**
 * A test suite that every {@linkcode Log} implementation must pass. Each rule of the contract in
 * log.ts has a test.
 */
import assert from "node:assert/strict";
import { StorageError } from "../../base/errors.ts";
import { type Log, type RecordBatch, syncLog } from "../../core/storage/log/log.ts";
import { recordBytes, verifyRecords } from "../../core/storage/log/record.ts";
import { EntryKind, type Index, type Term } from "../../base/types.ts";
import { type ReasonsByTestTitle, registerTests, type StoreTest } from "./_store_world.ts";
import { type BatchEntry, batchTimestampMs, createBatch, readBatch } from "./log_batches.ts";
import { Prng } from "../simulator/prng.ts";
import type { TestRunnerOptions } from "./_test_runner.ts";

export type { TestRunnerOptions };

/** The options of {@linkcode logContract}. */
export interface LogContractOptions extends TestRunnerOptions {
  /** The prefix of the test names. */
  readonly name: string;
  /** Creates a new environment for each test. Its `run` and `dispose` methods are optional. */
  readonly createWorld: () => Promise<
    Omit<LogWorld, "run" | "dispose"> & Partial<Pick<LogWorld, "run" | "dispose">>
  >;
}

const reasons: ReasonsByTestTitle = {
  "append()": "a leader replicates entries while it is still syncing them to its own disk",
  "sync() that fails":
    "after a failed sync the content of the disk is unknown, and a second sync can succeed " +
    "without having written anything",
  "sync()":
    "synced entries count towards the quorum and are acknowledged to clients, so losing them can " +
    "lose acknowledged writes",
  "read()": "the returned entries are applied and replicated, so wrong data makes replicas diverge",
  "truncateSuffix()": "a follower removes entries that conflict with the leader's log; its log " +
    "diverges if they reappear after a crash, or if newer entries are removed with them",
  "truncatePrefix()": "a snapshot covers only the removed entries, so all later entries must be " +
    "kept",
  "close()": "the node can restart immediately and must not read data that is still being written",
  "a restart": "a node has acknowledged all synced entries, and relies on the order of the " +
    "unsynced ones",
  "recovery": "before it votes, a node uses the recovered data to determine the members and how " +
    "recent its log is",
};

/**
 * Registers the contract tests for a log. See `hardStateContract` for an example.
 */
export function logContract(options: LogContractOptions): void {
  registerTests(options, {
    tests: [...appendTests, ...readTests, ...truncationTests],
    reasons,
  });
}

/** The test environment for one log, such as a temporary directory. Each test gets a new one. */
export interface LogWorld {
  /**
   * Opens the log of this environment. The first call returns an empty log. Later calls return the
   * data that the most recent log left.
   */
  open(): Promise<Log>;
  /**
   * Simulates a crash: opens a new log on the data that `log` would leave if its process were
   * killed now. For example, open a copy of its files. Do not close the old log first, because
   * closing could flush data that it should have written earlier.
   */
  restart(log: Log): Promise<Log>;
  /** Makes the next sync that the log starts fail. */
  failNextSync(log: Log): void;
  /** Runs the body of a test in this environment. */
  run(body: () => Promise<void>): Promise<void>;
  /** Cleans up after the test. */
  dispose(): Promise<void>;
}

type LogTest = StoreTest<Omit<LogWorld, "run" | "dispose">>;

export { syncLog };

/** Reads an inclusive range of entries, and asserts that all are present and valid. */
export async function readRange(
  log: Log,
  firstIndex: Index,
  lastIndex: Index,
): Promise<RecordBatch> {
  const batch = await log.read({ firstIndex, lastIndex, bytesMax: Infinity });
  assert.equal(batch.firstIndex, firstIndex);
  assert.equal(batch.lastIndex, lastIndex);
  assert.equal(verifyRecords(batch.bytes, firstIndex).lastIndex, lastIndex);
  return batch;
}

const appendTests: readonly LogTest[] = [
  ["open() returns an empty log whose next index is 1", async (world) => {
    const log = await world.open();
    assert.equal(log.firstIndex, 1);
    assert.equal(log.lastIndex, 0);
    const empty = { termRuns: [], lastTimestampMs: 0, configurations: [], tornTailBytes: 0 };
    assert.deepEqual(log.recovery, empty);
    await log.close();
  }],
  ["append() makes records readable before they are durable", async (world) => {
    const log = await world.open();
    const batch = createBatch({ firstIndex: 1, count: 3, term: 1 });
    log.append(batch);
    assert.equal(log.lastIndex, 3);
    assert.deepEqual((await readRange(log, 1, 3)).bytes, batch.bytes);
    await log.close();
  }],
  ["append() refuses a batch that does not start at the next index", async (world) => {
    const log = await world.open();
    assert.throws(() => log.append(createBatch({ firstIndex: 2, count: 1, term: 1 })));
    log.append(createBatch({ firstIndex: 1, count: 2, term: 1 }));
    assert.throws(() => log.append(createBatch({ firstIndex: 2, count: 1, term: 1 })));
    assert.throws(() => log.append(createBatch({ firstIndex: 4, count: 1, term: 1 })));
    assert.equal(log.lastIndex, 2);
    await log.close();
  }],
  ["sync() completes asynchronously, even if there is nothing to sync", async (world) => {
    const log = await world.open();
    for (const count of [0, 1, 0]) {
      if (count > 0) log.append(createBatch({ firstIndex: 1, count, term: 1 }));
      let hasReturned = false;
      await new Promise<void>((resolve) => {
        log.sync((error) => {
          assert.equal(error, null);
          assert.equal(hasReturned, true);
          resolve();
        });
        hasReturned = true;
      });
    }
    await log.close();
  }],
  ["sync() calls complete in their order", async (world) => {
    const log = await world.open();
    const order: number[] = [];
    const syncs: Promise<void>[] = [];
    for (let call = 0; call < 12; call += 1) {
      if (call % 3 !== 2) {
        log.append(createBatch({ firstIndex: log.lastIndex + 1, count: 2, term: 1 }));
      }
      syncs.push(syncLog(log).then(() => void order.push(call)));
    }
    await Promise.all(syncs);
    assert.deepEqual(order, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
    await log.close();
  }],
  ["sync() lets its callers append and sync again when it completes", async (world) => {
    const log = await world.open();
    const order: string[] = [];
    await new Promise<void>((resolve) => {
      log.append(createBatch({ firstIndex: 1, count: 1, term: 1 }));
      log.sync(() => {
        order.push("first");
        log.sync(() => order.push("nothing new"));
        log.append(createBatch({ firstIndex: 2, count: 1, term: 1 }));
        log.sync(() => {
          order.push("last");
          resolve();
        });
      });
      log.sync(() => order.push("second"));
    });
    assert.deepEqual(order, ["first", "second", "nothing new", "last"]);
    assert.equal((await world.restart(log)).lastIndex, 2);
  }],
  ["sync() makes all earlier entries durable, even if calls overlap", async (world) => {
    let log = await world.open();
    for (let round = 0; round < 20; round += 1) {
      const first = syncLog(log);
      log.append(createBatch({ firstIndex: log.lastIndex + 1, count: 5, term: 1 + round }));
      const second = syncLog(log);
      log.append(createBatch({ firstIndex: log.lastIndex + 1, count: 1, term: 1 + round }));
      await first;
      await second;
    }
    const { bytes } = await readRange(log, 1, 119);
    log = await world.restart(log);
    assert.ok(log.lastIndex === 119 || log.lastIndex === 120, `lastIndex is ${log.lastIndex}`);
    assert.deepEqual((await readRange(log, 1, 119)).bytes, bytes);
    await log.close();
  }],
  ["a restart keeps all synced entries, and a prefix of the unsynced ones", async (world) => {
    let log = await world.open();
    await appendSynced(log, { firstIndex: 1, count: 10, term: 2 });
    log.append(createBatch({ firstIndex: 11, count: 10, term: 3 }));
    const all = await readRange(log, 1, 20);
    log = await world.restart(log);
    const { lastIndex } = log;
    assert.ok(lastIndex >= 10 && lastIndex <= 20, `lastIndex is ${lastIndex}`);
    const kept = await readRange(log, 1, lastIndex);
    assert.deepEqual(kept.bytes, all.bytes.subarray(0, kept.bytes.length));
    await log.close();
  }],
  ["recovery reports terms, log time and configurations", async (world) => {
    let log = await world.open();
    log.append(createBatch({ firstIndex: 1, count: 3, term: 1 }));
    log.append(createBatch({ firstIndex: 4, count: 1, term: 1, kind: EntryKind.configuration }));
    log.append(createBatch({ firstIndex: 5, count: 2, term: 4, kind: EntryKind.noop }));
    await appendSynced(log, { firstIndex: 7, count: 1, term: 5, kind: EntryKind.configuration });
    log = await world.restart(log);
    const { termRuns, lastTimestampMs, configurations, tornTailBytes } = log.recovery;
    assert.deepEqual(termRuns, [
      { term: 1, firstIndex: 1 },
      { term: 4, firstIndex: 5 },
      { term: 5, firstIndex: 7 },
    ]);
    assert.equal(lastTimestampMs, batchTimestampMs(7));
    assert.deepEqual(configurations.map(({ index }) => index), [4, 7]);
    for (const { index, payload } of configurations) {
      const [entry] = readBatch(await readRange(log, index, index));
      assert.deepEqual(payload, new Uint8Array(100).fill(entry!.byte));
    }
    assert.equal(tornTailBytes, 0);
    await log.close();
  }],
  ["a log continues at its next index after a restart", async (world) => {
    let log = await world.open();
    for (let round = 1; round <= 5; round += 1) {
      const before = log.lastIndex;
      await appendSynced(log, { firstIndex: before + 1, count: 40, term: round });
      log = await world.restart(log);
      assert.equal(log.lastIndex, before + 40);
    }
    const entries = readBatch(await readRange(log, 1, 200));
    assert.deepEqual(
      entries.map(({ term }) => term),
      entries.map((_, at) => 1 + Math.floor(at / 40)),
    );
    await log.close();
  }],
  [
    "sync() that fails is reported to all waiting callers, and makes the log unusable",
    async (world) => {
      const log = await world.open();
      log.append(createBatch({ firstIndex: 1, count: 1, term: 1 }));
      world.failNextSync(log);
      const first = syncLog(log);
      log.append(createBatch({ firstIndex: 2, count: 1, term: 1 }));
      const second = syncLog(log);
      const cut = log.truncateSuffix(1);
      for (const result of await Promise.allSettled([first, second, cut])) {
        assert.ok(result.status === "rejected");
        assert.ok(result.reason instanceof StorageError);
      }
      assert.throws(
        () => log.append(createBatch({ firstIndex: 2, count: 1, term: 1 })),
        StorageError,
      );
      await assert.rejects(syncLog(log), StorageError);
      await assert.rejects(log.truncateSuffix(0), StorageError);
      await assert.rejects(log.truncatePrefix(1), StorageError);
      await assert.rejects(log.read({ firstIndex: 1, lastIndex: 1, bytesMax: 1 }), StorageError);
      await log.close();
    },
  ],
  ["close() waits for the sync in progress", async (world) => {
    let log = await world.open();
    log.append(createBatch({ firstIndex: 1, count: 30, term: 1 }));
    const events: string[] = [];
    const synced = syncLog(log).then(() => void events.push("synced"));
    await log.close();
    events.push("closed");
    await synced;
    assert.deepEqual(events, ["synced", "closed"]);
    log = await world.open();
    assert.equal(log.lastIndex, 30);
    await log.close();
  }],
];

const RECORD_BYTES = recordBytes(100);

const readTests: readonly LogTest[] = [
  ["read() returns at least one record, and more up to the byte limit", async (world) => {
    const log = await world.open();
    await appendSynced(log, { firstIndex: 1, count: 10, term: 1 });
    log.append(createBatch({ firstIndex: 11, count: 10, term: 1 }));
    for (const [bytesMax, count] of [[0, 1], [1, 1], [RECORD_BYTES, 1], [2 * RECORD_BYTES, 2]]) {
      for (const firstIndex of [1, 5, 10, 11, 15]) {
        const batch = await log.read({ firstIndex, lastIndex: 20, bytesMax: bytesMax! });
        assert.equal(batch.firstIndex, firstIndex);
        assert.equal(batch.lastIndex, firstIndex + count! - 1);
        assert.equal(batch.bytes.length, count! * RECORD_BYTES);
      }
    }
    const exact = { firstIndex: 3, lastIndex: 20, bytesMax: 15 * RECORD_BYTES };
    assert.equal((await log.read(exact)).lastIndex, 17);
    const short = { ...exact, bytesMax: 15 * RECORD_BYTES - 1 };
    assert.equal((await log.read(short)).lastIndex, 16);
    await log.close();
  }],
  ["read() returns no record after lastIndex", async (world) => {
    const log = await world.open();
    await appendSynced(log, { firstIndex: 1, count: 10, term: 1 });
    log.append(createBatch({ firstIndex: 11, count: 10, term: 1 }));
    for (const [firstIndex, lastIndex] of [[1, 1], [1, 9], [2, 10], [9, 12], [12, 12], [12, 20]]) {
      assert.equal(
        readBatch(await readRange(log, firstIndex!, lastIndex!)).length,
        lastIndex! - firstIndex! + 1,
      );
    }
    await log.close();
  }],
  ["read() finds every index of a log of many syncs and sizes", async (world) => {
    let log = await world.open();
    for (let round = 0; round < 60; round += 1) {
      const payloadBytes = [0, 1, 7, 100, 3000, 20_000][round % 6]!;
      const count = 1 + (round % 4);
      log.append(createBatch({ firstIndex: log.lastIndex + 1, count, term: 1, payloadBytes }));
      if (round % 5 !== 0) await syncLog(log);
    }
    await syncLog(log);
    const { lastIndex } = log;
    const all = await readRange(log, 1, lastIndex);
    const entries = readBatch(all);
    for (let pass = 0; pass < 2; pass += 1) {
      for (let index = 1; index <= lastIndex; index += 1) {
        assert.deepEqual(readBatch(await readRange(log, index, index)), [entries[index - 1]]);
      }
      log = await world.restart(log);
      assert.deepEqual((await readRange(log, 1, lastIndex)).bytes, all.bytes);
    }
    await log.close();
  }],
  ["read() returns bytes that the caller owns", async (world) => {
    const log = await world.open();
    await appendSynced(log, { firstIndex: 1, count: 2, term: 1 });
    log.append(createBatch({ firstIndex: 3, count: 2, term: 1 }));
    for (const [firstIndex, lastIndex] of [[1, 2], [3, 4], [1, 4]]) {
      const first = await readRange(log, firstIndex!, lastIndex!);
      const copy = first.bytes.slice();
      first.bytes.fill(0);
      assert.deepEqual((await readRange(log, firstIndex!, lastIndex!)).bytes, copy);
    }
    await log.close();
  }],
  ["read() refuses an index that is not in the log", async (world) => {
    const log = await world.open();
    log.append(createBatch({ firstIndex: 1, count: 2, term: 1 }));
    for (const [firstIndex, lastIndex] of [[0, 1], [1, 3], [3, 3], [2, 1]]) {
      const range = { firstIndex: firstIndex!, lastIndex: lastIndex!, bytesMax: 1000 };
      await assert.rejects(() => log.read(range));
    }
    await log.close();
  }],
  ["read() sees the log as it was when it was called", async (world) => {
    const log = await world.open();
    await appendSynced(log, { firstIndex: 1, count: 200, term: 1, payloadBytes: 1000 });
    log.append(createBatch({ firstIndex: 201, count: 20, term: 1, payloadBytes: 1000 }));
    const before = (await readRange(log, 1, 220)).bytes;
    const reads = [readRange(log, 1, 220), readRange(log, 150, 220), readRange(log, 1, 90)];
    const synced = syncLog(log);
    reads.push(readRange(log, 100, 220));
    const cut = log.truncateSuffix(90);
    log.append(createBatch({ firstIndex: 91, count: 10, term: 2 }));
    const [all, tail, head, late] = await Promise.all(reads);
    assert.deepEqual(all!.bytes, before);
    assert.deepEqual(tail!.bytes, before.subarray(before.length - tail!.bytes.length));
    assert.deepEqual(late!.bytes, before.subarray(before.length - late!.bytes.length));
    assert.deepEqual(head!.bytes, before.subarray(0, head!.bytes.length));
    await synced;
    await cut;
    assert.equal(readBatch(await readRange(log, 91, 100))[0]!.term, 2);
    await log.close();
  }],
];

async function openFilledLog(world: Pick<LogWorld, "open">, lastIndex: Index): Promise<Log> {
  const log = await world.open();
  assert.ok(
    log.lastIndex <= lastIndex,
    `open() gave a log with ${log.lastIndex} entries, expected the entries of the most recent ` +
      "log, even if restart() opened that log",
  );
  while (log.lastIndex < lastIndex) {
    const firstIndex = log.lastIndex + 1;
    const count = Math.min(10, lastIndex - log.lastIndex);
    await appendSynced(log, { firstIndex, count, term: 1, payloadBytes: 1000 });
  }
  return log;
}

async function readTerms(log: Log): Promise<Term[]> {
  if (log.lastIndex < log.firstIndex) return [];
  return readBatch(await readRange(log, log.firstIndex, log.lastIndex)).map(({ term }) => term);
}

const suffixTests: readonly LogTest[] = [
  ["truncateSuffix() permanently removes the later entries", async (world) => {
    for (const kept of [199, 191, 190, 189, 100, 66, 65, 64, 1, 0]) {
      let log = await openFilledLog(world, 200);
      const before = (await readRange(log, 1, 200)).bytes;
      const cut = log.truncateSuffix(kept);
      assert.equal(log.lastIndex, kept);
      assert.equal(log.firstIndex, 1);
      await cut;
      log = await world.restart(log);
      assert.equal(log.lastIndex, kept);
      if (kept > 0) {
        const { bytes } = await readRange(log, 1, kept);
        assert.deepEqual(bytes, before.subarray(0, bytes.length));
      }
      await log.truncateSuffix(0);
      await log.close();
    }
  }],
  ["truncateSuffix() past the end changes nothing", async (world) => {
    const log = await openFilledLog(world, 20);
    for (const kept of [20, 21, 1000]) {
      await log.truncateSuffix(kept);
      assert.equal(log.lastIndex, 20);
    }
    assert.equal((await readTerms(log)).length, 20);
    await log.close();
  }],
  ["truncateSuffix() of unwritten entries keeps the entries that replace them", async (world) => {
    let log = await openFilledLog(world, 5);
    const append = (firstIndex: Index, count: number, term: Term) => {
      log.append(createBatch({ firstIndex, count, term }));
      return syncLog(log);
    };
    // The first sync is in progress, so entries 9 to 12 are still queued.
    const steps = [append(6, 3, 1), append(9, 4, 1), log.truncateSuffix(10), append(11, 3, 2)];
    await Promise.all(steps);
    assert.equal(log.lastIndex, 13);
    log = await world.restart(log);
    assert.equal(log.lastIndex, 13, "synced entries are missing after a restart");
    assert.deepEqual(await readTerms(log), [...Array(10).fill(1), 2, 2, 2]);
    await append(14, 1, 2);
    await log.close();
  }],
  ["truncateSuffix() lets new entries replace the removed ones", async (world) => {
    let log = await openFilledLog(world, 150);
    await log.truncateSuffix(75);
    await appendSynced(log, { firstIndex: 76, count: 10, term: 2 });
    log = await world.restart(log);
    assert.equal(log.lastIndex, 85);
    assert.deepEqual(await readTerms(log), [...Array(75).fill(1), ...Array(10).fill(2)]);
    const runs = [{ term: 1, firstIndex: 1 }, { term: 2, firstIndex: 76 }];
    assert.deepEqual(log.recovery.termRuns, runs);
    await log.close();
  }],
  ["truncateSuffix() lets entries be appended before it resolves", async (world) => {
    let log = await openFilledLog(world, 150);
    const cut = log.truncateSuffix(75);
    log.append(createBatch({ firstIndex: 76, count: 10, term: 2 }));
    assert.deepEqual(
      readBatch(await readRange(log, 76, 85)).map(({ term }) => term),
      Array(10).fill(2),
    );
    const synced = syncLog(log);
    await cut;
    await synced;
    log = await world.restart(log);
    assert.deepEqual(await readTerms(log), [...Array(75).fill(1), ...Array(10).fill(2)]);
    await log.close();
  }],
  ["truncateSuffix() resolves after the syncs that were requested earlier", async (world) => {
    for (const keptAfter of [60, 25]) {
      let log = await openFilledLog(world, 30);
      const events: string[] = [];
      const note = (event: string) => () => void events.push(event);
      log.append(createBatch({ firstIndex: 31, count: 20, term: 2 }));
      const first = syncLog(log).then(note("first"));
      log.append(createBatch({ firstIndex: 51, count: 20, term: 2 }));
      const second = syncLog(log).then(note("second"));
      const pending = log.truncateSuffix(60).then(note("cut"));
      const third = syncLog(log).then(note("third"));
      const written = log.truncateSuffix(keptAfter).then(note("cut again"));
      const fourth = syncLog(log).then(note("fourth"));
      await Promise.all([first, second, pending, third, written, fourth]);
      const syncs = events.filter((event) => !event.startsWith("cut"));
      assert.deepEqual(syncs, ["first", "second", "third", "fourth"]);
      const isAfter = (cut: string, sync: string) => events.indexOf(cut) > events.indexOf(sync);
      assert.ok(isAfter("cut", "second"), events.join());
      // A truncation that removes nothing does not have to wait for earlier syncs.
      if (keptAfter !== 60) assert.ok(isAfter("cut again", "third"), events.join());
      log = await world.restart(log);
      assert.equal(log.lastIndex, keptAfter);
      await log.truncateSuffix(0);
      await log.close();
    }
  }],
  ["truncateSuffix() may be called again before it resolves", async (world) => {
    let log = await openFilledLog(world, 150);
    const cuts: Promise<void>[] = [];
    for (const [at, kept] of [140, 100, 101, 60, 20, 20].entries()) {
      cuts.push(log.truncateSuffix(Math.min(kept, log.lastIndex)));
      log.append(createBatch({ firstIndex: log.lastIndex + 1, count: 3, term: 2 + at }));
    }
    const synced = syncLog(log);
    await Promise.all([...cuts, synced]);
    const expected = [...Array(20).fill(1), 7, 7, 7];
    assert.deepEqual(await readTerms(log), expected);
    log = await world.restart(log);
    assert.deepEqual(await readTerms(log), expected);
    await log.close();
  }],
];

const prefixTests: readonly LogTest[] = [
  ["truncatePrefix() keeps all entries from the given index", async (world) => {
    let log = await openFilledLog(world, 200);
    const { bytes } = await readRange(log, 1, 200);
    let firstIndex = 1;
    for (const kept of [1, 50, 120, 119, 199, 200, 201]) {
      await log.truncatePrefix(kept);
      assert.ok(log.firstIndex <= Math.max(kept, firstIndex), `${log.firstIndex} of ${kept}`);
      assert.ok(log.firstIndex >= firstIndex, `${log.firstIndex} after ${firstIndex}`);
      firstIndex = log.firstIndex;
      assert.equal(log.lastIndex, 200);
      log = await world.restart(log);
      assert.equal(log.firstIndex, firstIndex);
      assert.equal(log.lastIndex, 200);
      if (firstIndex > 200) continue;
      const rest = await readRange(log, firstIndex, 200);
      assert.deepEqual(rest.bytes, bytes.subarray(bytes.length - rest.bytes.length));
    }
    await appendSynced(log, { firstIndex: 201, count: 1, term: 3 });
    assert.equal((await readTerms(log)).at(-1), 3);
    await log.close();
  }],
  ["truncatePrefix() past the end leaves an empty log that starts there", async (world) => {
    let log = await openFilledLog(world, 100);
    const synced = syncLog(log);
    const cut = log.truncatePrefix(5000);
    await Promise.all([synced, cut]);
    for (let pass = 0; pass < 2; pass += 1) {
      assert.equal(log.firstIndex, 5000);
      assert.equal(log.lastIndex, 4999);
      log = await world.restart(log);
    }
    assert.deepEqual(log.recovery.termRuns, []);
    await appendSynced(log, { firstIndex: 5000, count: 3, term: 8 });
    log = await world.restart(log);
    assert.equal(log.firstIndex, 5000);
    assert.deepEqual(await readTerms(log), [8, 8, 8]);
    await log.truncateSuffix(4999);
    assert.equal(log.lastIndex, 4999);
    log = await world.restart(log);
    assert.equal(log.firstIndex, 5000);
    assert.equal(log.lastIndex, 4999);
    await log.close();
  }],
  ["a prefix truncation past the end works while other truncations are pending", async (world) => {
    let log = await world.open();
    await appendSynced(log, { firstIndex: 1, count: 5, term: 7 });
    const cuts = [log.truncateSuffix(4), log.truncateSuffix(0), log.truncatePrefix(100)];
    // A node that installs a snapshot uses the log before these promises resolve.
    assert.equal(log.firstIndex, 100, "firstIndex must change before truncatePrefix() returns");
    assert.equal(log.lastIndex, 99, "lastIndex must change before truncatePrefix() returns");
    await Promise.all([...cuts, appendSynced(log, { firstIndex: 100, count: 2, term: 8 })]);
    log = await world.restart(log);
    assert.equal(log.firstIndex, 100);
    assert.deepEqual(await readTerms(log), [8, 8]);
    await log.close();
  }],
];

/** Applies random operations to the log and to an array, and compares the two after each step. */
async function runRandomOperations(
  world: Pick<LogWorld, "open" | "restart">,
  prng: Prng,
): Promise<void> {
  let log = await world.open();
  let entries: BatchEntry[] = [];
  let firstIndex = 1;
  let term = 1;
  for (let step = 0; step < 60; step += 1) {
    const choice = prng.range(0, 9);
    const lastIndex = firstIndex + entries.length - 1;
    if (choice <= 4) {
      term += prng.range(0, 1);
      const payloadBytes = prng.pick([0, 10, 500, 9000, 100_000]);
      const count = prng.range(1, 8);
      const batch = createBatch({ firstIndex: lastIndex + 1, count, term, payloadBytes });
      log.append(batch);
      entries.push(...readBatch(batch));
      if (choice <= 3) await syncLog(log);
    } else if (choice <= 6) {
      const kept = prng.range(firstIndex - 1, lastIndex);
      const cut = log.truncateSuffix(kept);
      if (choice === 5) await cut;
      entries = entries.slice(0, kept - firstIndex + 1);
    } else if (choice === 7) {
      await log.truncatePrefix(prng.range(firstIndex, lastIndex + 1 + prng.pick([0, 0, 0, 50])));
      const removed = log.firstIndex - firstIndex;
      assert.ok(removed >= 0, `firstIndex is ${log.firstIndex} after ${firstIndex}`);
      firstIndex = log.firstIndex;
      entries = entries.slice(removed);
    } else {
      await syncLog(log);
      log = await world.restart(log);
      assert.equal(log.firstIndex, firstIndex);
    }
    assert.equal(log.lastIndex, firstIndex + entries.length - 1);
    if (entries.length === 0) continue;
    assert.deepEqual(readBatch(await readRange(log, firstIndex, log.lastIndex)), entries);
  }
  await log.close();
}

const truncationTests: readonly LogTest[] = [
  ...suffixTests,
  ...prefixTests,
  ...[1, 2, 3, 4, 5, 6].map((seed): LogTest => [
    `random operations match an array model: seed ${seed}`,
    (world) => runRandomOperations(world, new Prng(seed)),
  ]),
];

function appendSynced(log: Log, batch: Parameters<typeof createBatch>[0]): Promise<void> {
  log.append(createBatch(batch));
  return syncLog(log);
}
