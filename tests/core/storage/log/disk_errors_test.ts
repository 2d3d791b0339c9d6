/**
 * Injects an error at every disk call of a log. If there is no space for a new file, the log waits
 * and then resumes. Any other error is fatal. In both cases, all acknowledged entries must survive.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { StorageError } from "../../../../src/base/errors.ts";
import { SPACE_RETRY_MS, SPACE_RETRY_MS_MAX } from "../../../../src/base/limits.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import type { Log } from "../../../../src/core/storage/log/log.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import { syncLog } from "../../../../src/tools/testing/log_contract.ts";
import type { DiskCall } from "../../../../src/tools/simulator/world/simulated_disk.ts";
import {
  checkFound,
  emptyTimelines,
  readLog,
  ScriptedLog,
  scripts,
  type Timeline,
} from "./log_script.ts";
import { DATA_PATH, LogMachine } from "./simulated_log_machine.ts";
import { numbersOf } from "../../../kit/slice.ts";
import { appendDurably, appendTestEntries } from "./append_durably.ts";
import { rejectionOf } from "../../../kit/rejection_of.ts";

const SEGMENT_BYTES = 64 * 1024;
const OPTIONS = { path: DATA_PATH, segmentBytes: SEGMENT_BYTES, create: true };

interface Outcome {
  readonly timelines: readonly Timeline[];
  /** The error of the log, or null if the script completed. */
  readonly error: unknown;
  /** How many times a shortage began or ended. */
  readonly changes: number;
}

/** Opens a log, calls `opened`, and runs a script until it completes or fails. */
async function run(
  machine: LogMachine,
  script: keyof typeof scripts,
  opened: (log: Log) => void,
): Promise<Outcome> {
  const timelines = emptyTimelines();
  let error: unknown = null;
  let changes = 0;
  await machine.run(async () => {
    const log = await SegmentedLog.open(machine.runtime!, OPTIONS);
    log.watchShortage(() => void (changes += 1));
    opened(log);
    try {
      // A stuck log would retry forever, so limit the virtual time.
      await Promise.race([scripts[script](new ScriptedLog(log, timelines)), hour(machine)]);
    } catch (failure) {
      error = failure;
    }
    await log.close();
  });
  return { timelines, error, changes };
}

/** Rejects after an hour of virtual time. */
async function hour(machine: LogMachine): Promise<never> {
  await sleep(machine, 3_600_000);
  throw new Error("The log waits for ever");
}

/** Kills the process or cuts the power, then verifies the recovered log. */
async function verify(machine: LogMachine, { timelines }: Outcome, end: "kill" | "power_loss") {
  machine.disk.faults.onCall = null;
  machine.disk.faults.capacityBytes = Infinity;
  const runtime = end === "kill" ? machine.restartProcess() : machine.reboot();
  await machine.run(async () => {
    const log = await SegmentedLog.open(runtime, OPTIONS);
    checkFound(await readLog(log), timelines);
    await appendTestEntries(log, { firstIndex: log.lastIndex + 1, count: 1, term: 99 });
    await log.close();
  });
}

/** True if the log can be sure that a failure of this call has changed nothing. */
function isBeforeRename({ kind, path }: DiskCall): boolean {
  if (kind === "rename") return true;
  return path.endsWith(".spare") && ["open", "write", "sync"].includes(kind);
}

/** Entries of term 1. With the default size, a segment holds two of them. */
function largeBatch(fields: { firstIndex: number; count: number; payloadBytes?: number }) {
  return createBatch({ term: 1, payloadBytes: 25_000, ...fields });
}

/** Opens a log with one full segment and a spare file, and leaves no free disk space. */
async function fillDisk(machine: LogMachine): Promise<SegmentedLog> {
  const log = await SegmentedLog.open(machine.runtime!, OPTIONS);
  await appendDurably(log, largeBatch({ firstIndex: 1, count: 2 }));
  await sleep(machine, 1_000);
  machine.disk.faults.capacityBytes = machine.disk.usedBytes;
  return log;
}

/** Runs a test on a machine, for an hour of virtual time at most. */
async function onMachine(seed: string, body: (machine: LogMachine) => Promise<void>) {
  const machine = await LogMachine.started(seed);
  await machine.run(() => Promise.race([body(machine), hour(machine)]));
}

/** Runs a test on a log whose disk has no free space. */
function onFullDisk(seed: string, body: (machine: LogMachine, log: SegmentedLog) => Promise<void>) {
  return onMachine(seed, async (machine) => body(machine, await fillDisk(machine)));
}

/** Limits the number of open files. Syncing a directory needs one file descriptor. */
function limitOpenFiles(
  machine: LogMachine,
  { openMax, openNow }: { readonly openMax: number; readonly openNow: number },
): void {
  let open = openNow;
  machine.disk.faults.onCall = ({ kind, path }) => {
    const needsOne = kind === "open" || kind === "syncDirectory";
    if (needsOne && open >= openMax) {
      return new FileError("EMFILE", path, `Cannot open "${path}": too many open files`);
    }
    if (kind === "open") open += 1;
    if (kind === "close") open -= 1;
    return "ok";
  };
}

function sleep(machine: LogMachine, durationMs: number): Promise<void> {
  const { clock } = machine.runtime!;
  return new Promise((resolve) => clock.setTimer(resolve, durationMs));
}

describe("a log whose disk fails", () => {
  for (const code of ["ENOSPC", "EMFILE"]) {
    it(`waits if ${code} affects a new file, and never loses synced data`, async () => {
      const counts = { waited: 0, failed: 0 };
      for (const script of Object.keys(scripts) as (keyof typeof scripts)[]) {
        for (const call of numbersOf({ oneIn: 5 })) {
          const machine = await LogMachine.started(`${script} ${call} ${code}`);
          let hit: DiskCall | null = null;
          const outcome = await run(machine, script, () => {
            const first = machine.disk.callCount;
            machine.disk.faults.onCall = (one) => {
              // Fail only one call. Failures to close or remove a file are harmless, so skip those.
              if (one.number < first + call || hit !== null) return "ok";
              if (!["open", "write", "sync", "rename", "syncDirectory"].includes(one.kind)) {
                return "ok";
              }
              hit = one;
              return new FileError(code, one.path, `Cannot use "${one.path}": ${code}`);
            };
          });
          if (hit === null) break;
          const { kind, path } = hit as DiskCall;
          const what = `${script}, call ${call}: ${kind} of ${path}`;
          if (isBeforeRename(hit)) assert.equal(outcome.error, null, what);
          if (outcome.error !== null) assert.ok(outcome.error instanceof StorageError, what);
          if (outcome.error === null) counts.waited += 1;
          else counts.failed += 1;
          await verify(machine, outcome, call % 2 === 0 ? "kill" : "power_loss");
        }
      }
      assert.ok(
        counts.waited > 10 && counts.failed > 5,
        JSON.stringify(counts),
      );
    });
  }

  it("keeps synced entries after a failed or partial write", async () => {
    let failed = 0;
    for (const script of Object.keys(scripts) as (keyof typeof scripts)[]) {
      for (const call of numbersOf({ oneIn: 5 })) {
        const machine = await LogMachine.started(`${script} ${call} partial`);
        let isHit = false;
        const outcome = await run(machine, script, () => {
          const { faults } = machine.disk;
          const first = machine.disk.callCount;
          faults.onCall = ({ number, kind }) => {
            // The failing write stores some of its bytes.
            faults.writeErrorChance = number >= first + call && kind === "write" && !isHit ? 1 : 0;
            isHit ||= faults.writeErrorChance > 0;
            return "ok";
          };
        });
        if (!isHit) break;
        if (outcome.error !== null) failed += 1;
        machine.disk.faults.writeErrorChance = 0;
        await verify(machine, outcome, call % 2 === 0 ? "kill" : "power_loss");
      }
    }
    assert.ok(failed > 5, `${failed} failed`);
  });

  it("resumes once space is freed, wherever the disk became full", async () => {
    let waited = 0;
    for (const script of Object.keys(scripts) as (keyof typeof scripts)[]) {
      for (let leftBytes = 0; leftBytes < 6 * SEGMENT_BYTES; leftBytes += 15_000) {
        const machine = await LogMachine.started(`${script} ${leftBytes}`);
        const outcome = await run(machine, script, () => {
          const { faults, usedBytes } = machine.disk;
          faults.capacityBytes = usedBytes + leftBytes;
          machine.runtime!.clock.setTimer(() => {
            faults.capacityBytes = Infinity;
          }, 10 * SPACE_RETRY_MS);
        });
        assert.equal(outcome.error, null, `${script} with ${leftBytes} bytes left`);
        if (outcome.changes > 0) waited += 1;
        await verify(machine, outcome, "power_loss");
      }
    }
    assert.ok(waited > 50, `${waited} waited`);
  });
});

describe("a log with a low limit of open files", () => {
  it("delays a segment roll until a file descriptor is available", async () => {
    // Each limit makes a different open fail: a segment, the spare, or a brief open in a roll.
    for (let openMax = 4; openMax <= 12; openMax += 1) {
      await onMachine(`open ${openMax}`, async (machine) => {
        const log = await SegmentedLog.open(machine.runtime!, OPTIONS);
        const changes: (boolean | null)[] = [];
        log.watchShortage(() => void changes.push(log.shortage?.isDisk ?? null));
        await sleep(machine, 1_000);
        limitOpenFiles(machine, { openMax, openNow: 2 });
        const append = (index: number) =>
          log.append(largeBatch({ firstIndex: index, count: 1, payloadBytes: 40_000 }));
        let durable = 0;
        for (let index = 1; index <= 20; index += 1) {
          append(index);
          log.sync((error) => {
            assert.equal(error, null);
            durable = index;
          });
          await sleep(machine, 1_000);
        }
        assert.deepEqual([changes, durable < 20], [[false], true]);
        machine.disk.faults.onCall = null;
        await sleep(machine, SPACE_RETRY_MS_MAX + 1_000);
        assert.deepEqual([changes, durable], [[false, null], 20]);
        await log.close();
      });
    }
  });
});

describe("a log whose disk cannot be read", () => {
  it("fails reads with the file name, and works again after the error clears", async () => {
    await onFullDisk("read", async (machine, log) => {
      const range = { firstIndex: 1, lastIndex: 2, bytesMax: 1_000_000 };
      machine.disk.faults.readErrorChance = 1;
      const error = await rejectionOf(log.read(range), StorageError);
      assert.match(error.message, /Cannot read ".*\.segment": input or output error/);
      machine.disk.faults.readErrorChance = 0;
      assert.equal((await log.read(range)).lastIndex, 2);
      await log.close();
      machine.disk.faults.readErrorChance = 1;
      await assert.rejects(SegmentedLog.open(machine.runtime!, OPTIONS), /input or output error/);
    });
  });
});

describe("a log without free disk space", () => {
  it("acknowledges only the entries that fit and reports the shortage", async () => {
    await onFullDisk("says", async (machine, log) => {
      const changes: unknown[] = [];
      log.watchShortage(() => void changes.push(log.shortage?.neededBytes ?? null));
      // The spare file was prepared before the disk was full.
      machine.disk.faults.capacityBytes = machine.disk.usedBytes + 1_000;
      await appendDurably(log, largeBatch({ firstIndex: 3, count: 1, payloadBytes: 30_000 }));
      await sleep(machine, 100);
      assert.deepEqual(changes, [SEGMENT_BYTES]);
      assert.match(log.shortage!.reason, /Cannot write ".*\/spare\/\d+\.spare": the disk is full/);
      assert.deepEqual([log.shortage!.isDisk, log.shortage!.freeBytes], [true, 1_000]);
      await appendDurably(log, largeBatch({ firstIndex: 4, count: 1, payloadBytes: 20_000 }));
      const synced: (Error | null)[] = [];
      log.append(largeBatch({ firstIndex: 5, count: 1, payloadBytes: 20_000 }));
      log.sync((error) => void synced.push(error));
      await sleep(machine, 60_000);
      assert.deepEqual(synced, [], "entry 5 is not acknowledged");
      const read = await log.read({ firstIndex: 1, lastIndex: 5, bytesMax: 1_000_000 });
      assert.equal(read.lastIndex, 5, "reads go on");
      machine.disk.faults.capacityBytes = Infinity;
      await sleep(machine, SPACE_RETRY_MS + 500);
      assert.deepEqual([synced, log.shortage, changes], [[null], null, [SEGMENT_BYTES, null]]);
      await log.close();
    });
  });

  it("attempts no writes while the file system reports too little space", async () => {
    await onFullDisk("calm", async (machine, log) => {
      log.watchShortage(() => {});
      machine.disk.faults.capacityBytes = machine.disk.usedBytes + 40_000;
      await appendDurably(log, largeBatch({ firstIndex: 3, count: 2 }));
      await sleep(machine, 500);
      assert.notEqual(log.shortage, null);
      let writes = 0;
      machine.disk.faults.onCall = ({ kind }) => {
        if (kind === "write") writes += 1;
        return "ok";
      };
      await sleep(machine, 100 * SPACE_RETRY_MS);
      assert.equal(writes, 0);
      await log.close();
    });
  });

  it("does not use space reserved with keepFree, even if the reservation never fitted on the disk", async () => {
    await onFullDisk("kept", async (machine, log) => {
      log.watchShortage(() => {});
      const append = (firstIndex: number) =>
        appendDurably(log, largeBatch({ firstIndex, count: 4 }));
      machine.disk.faults.capacityBytes = machine.disk.usedBytes + 3 * SEGMENT_BYTES;
      log.keepFree(4 * SEGMENT_BYTES);
      const synced = append(3);
      await sleep(machine, 10 * SPACE_RETRY_MS);
      assert.match(log.shortage!.reason, /the remaining disk space is reserved for a snapshot/);
      log.keepFree(0);
      await synced;
      await sleep(machine, 100);
      assert.equal(log.shortage, null);
      await log.close();
    });
  });

  it("backs off if writes fail although free space is reported", async () => {
    await onFullDisk("quota", async (machine, log) => {
      log.watchShortage(() => {});
      machine.disk.faults.capacityBytes = Infinity;
      let tries = 0;
      // The first sync is for the header of the segment that uses the spare, and succeeds.
      machine.disk.faults.onCall = ({ kind, path }) => {
        if (kind !== "sync" || !path.endsWith(".spare")) return "ok";
        tries += 1;
        return tries === 1 ? "ok" : new FileError("EDQUOT", path, "The quota is used up");
      };
      await appendDurably(log, largeBatch({ firstIndex: 3, count: 2 }));
      await sleep(machine, 100 * SPACE_RETRY_MS_MAX);
      assert.ok(tries > 95 && tries < 115, `tried ${tries} times`);
      machine.disk.faults.onCall = null;
      await sleep(machine, SPACE_RETRY_MS_MAX + 1_000);
      assert.equal(log.shortage, null);
      await log.close();
    });
  });

  it("can delete a log prefix while an append waits for disk space, and the freed space lets the append complete", async () => {
    await onFullDisk("prefix", async (machine, log) => {
      log.watchShortage(() => {});
      machine.disk.faults.capacityBytes = machine.disk.usedBytes;
      await appendDurably(log, largeBatch({ firstIndex: 3, count: 2 }));
      log.append(largeBatch({ firstIndex: 5, count: 1 }));
      const synced = syncLog(log);
      await sleep(machine, 5_000);
      assert.notEqual(log.shortage, null);
      await log.truncatePrefix(3);
      assert.equal(log.firstIndex, 3);
      await synced;
      await log.close();
    });
  });

  it("fails an operation waiting for space when the log closes, and does not wait at all if no watchShortage listener is registered", async () => {
    await onFullDisk("closed", async (machine, log) => {
      log.watchShortage(() => {});
      machine.disk.faults.capacityBytes = 0;
      await appendDurably(log, largeBatch({ firstIndex: 3, count: 2 }));
      const cut = assert.rejects(log.truncateSuffix(1), /the log is closed/);
      await sleep(machine, 5_000);
      await log.close();
      await cut;
      const unwatched = await SegmentedLog.open(machine.runtime!, OPTIONS);
      assert.equal(unwatched.lastIndex, 4, "nothing was truncated");
      await assert.rejects(unwatched.truncateSuffix(1), /the disk is full/);
      await unwatched.close();
    });
  });
});
