/** Tests the size of spare segment files, and whether they are zero-filled or only reserved. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { readRange } from "../../../../src/tools/testing/log_contract.ts";
import { DATA_PATH, LogMachine } from "./simulated_log_machine.ts";
import { appendTestEntries } from "./append_durably.ts";

const SEGMENT_BYTES = 64 * 1024;
const OPTIONS = { path: DATA_PATH, segmentBytes: SEGMENT_BYTES, create: true };

/** Counts of disk calls on spare files. */
interface Spares {
  reserved: number;
  written: number;
}

/** Runs `body` with a new log and counts the disk calls on its spare files. */
async function onLog(
  body: (log: SegmentedLog, spares: Spares, machine: LogMachine) => Promise<void>,
  segmentBytes = SEGMENT_BYTES,
): Promise<void> {
  const machine = await LogMachine.started("spare segments");
  const spares: Spares = { reserved: 0, written: 0 };
  machine.disk.faults.onCall = ({ kind, path }) => {
    if (path.endsWith(".spare") && kind === "reserve") spares.reserved += 1;
    if (path.endsWith(".spare") && kind === "write") spares.written += 1;
    return "ok";
  };
  const isDone = await machine.run(async () => {
    const log = await SegmentedLog.open(machine.runtime!, { ...OPTIONS, segmentBytes });
    await body(log, spares, machine);
    await log.close();
  });
  assert.ok(isDone);
}

/** Appends `count` units of one entry each. */
async function append(log: SegmentedLog, count: number, payloadBytes: number): Promise<void> {
  for (let i = 0; i < count; i += 1) {
    await appendTestEntries(log, {
      firstIndex: log.lastIndex + 1,
      count: 1,
      term: 1,
      payloadBytes,
    });
  }
}

test("a spare segment file is filled with zeros in advance while the log's writes are small", async () => {
  await onLog(async (log, spares) => {
    await append(log, 500, 500);
    assert.ok(log.usage.segments >= 4, `${log.usage.segments} segments`);
    assert.equal(spares.reserved, 0);
    await readRange(log, 1, log.lastIndex);
  });
});

test("spare segment files are zero-filled only while writes are small, as the write size changes", async () => {
  await onLog(async (log, spares) => {
    await append(log, 30, 20_000);
    const large = { ...spares };
    assert.ok(large.reserved >= 6, JSON.stringify(large));
    // Each new spare received only one write, for its header.
    const segments = log.usage.segments;
    await append(log, 30, 20_000);
    const more = { ...spares };
    assert.ok(more.written - large.written <= log.usage.segments - segments + 1);
    await append(log, 300, 500);
    const small = { ...spares };
    await append(log, 300, 500);
    assert.equal(spares.reserved, small.reserved, "small units again");
    await readRange(log, 1, log.lastIndex);
  });
});

test("a failed preallocation of a spare segment file is reported as a space shortage and is retried", async () => {
  await onLog(async (log, spares, machine) => {
    await append(log, 30, 20_000);
    let shortages = 0;
    log.watchShortage(() => shortages += 1);
    machine.disk.faults.capacityBytes = machine.disk.usedBytes + SEGMENT_BYTES / 2;
    const before = { ...spares };
    const appended = append(log, 6, 20_000);
    while (log.shortage === null) await sleep(machine, 10);
    assert.ok(spares.reserved > before.reserved, "tried to reserve");
    assert.equal(log.shortage.isDisk, true);
    machine.disk.faults.capacityBytes = Infinity;
    await appended;
    await sleep(machine, 60_000);
    assert.equal(log.shortage, null);
    assert.equal(shortages, 2, "start and end");
    await readRange(log, 1, log.lastIndex);
  });
});

/** The file sizes in a folder, in KiB, after background preparation has finished. */
async function sizes(machine: LogMachine, folder: "log" | "spare"): Promise<number[]> {
  await sleep(machine, 10_000);
  const { files } = machine.runtime!;
  const path = `${DATA_PATH}/${folder}`;
  const names = await files.readDirectory(path);
  return Promise.all(names.map(async (name) => (await files.size(`${path}/${name}`))! / 1024));
}

test("segments start at 1/16 of the maximum size and double until they reach it", async () => {
  await onLog(async (log, _, machine) => {
    assert.deepEqual(await sizes(machine, "log"), [128]);
    assert.deepEqual(await sizes(machine, "spare"), []);
    await append(log, 90, 50_000);
    assert.deepEqual(await sizes(machine, "log"), [128, 128, 256, 512, 1024, 2048, 2048]);
    await readRange(log, 1, log.lastIndex);
  }, 32 * SEGMENT_BYTES);
});

test("new and spare segment files do not grow in size when the log's suffix is truncated repeatedly", async () => {
  await onLog(async (log, _, machine) => {
    for (let round = 0; round < 4; round += 1) {
      await append(log, 2, 100);
      await log.truncateSuffix(log.lastIndex - 1);
    }
    assert.deepEqual([await sizes(machine, "log"), await sizes(machine, "spare")], [[64], [64]]);
  }, 16 * SEGMENT_BYTES);
});

test("a reopened log preallocates its next segment at the size of its last segment, instead of starting again at the minimum size", async () => {
  const machine = await LogMachine.started("opened again");
  const options = { ...OPTIONS, segmentBytes: 16 * SEGMENT_BYTES };
  const isDone = await machine.run(async () => {
    const before = await SegmentedLog.open(machine.runtime!, options);
    await append(before, 6, 50_000);
    await before.close();
    const log = await SegmentedLog.open(machine.runtime!, options);
    assert.deepEqual(await sizes(machine, "log"), [64, 64, 128, 256]);
    assert.deepEqual(await sizes(machine, "spare"), [256]);
    await log.close();
  });
  assert.ok(isDone);
});

test("an entry larger than the spare segment file waits until there is disk space for a larger file", async () => {
  await onLog(async (log, _, machine) => {
    log.watchShortage(() => {});
    await append(log, 1, 10_000);
    assert.deepEqual(await sizes(machine, "spare"), [64]);
    machine.disk.faults.capacityBytes = machine.disk.usedBytes;
    const appended = append(log, 1, 200_000);
    await sleep(machine, 60_000);
    assert.equal(log.shortage?.neededBytes, 200 * 1024);
    machine.disk.faults.capacityBytes = Infinity;
    await appended;
    assert.deepEqual(await sizes(machine, "log"), [64, 200]);
    assert.deepEqual(await sizes(machine, "spare"), [400]);
    assert.equal(log.shortage, null);
    await readRange(log, 1, log.lastIndex);
  }, 16 * SEGMENT_BYTES);
});

function sleep(machine: LogMachine, durationMs: number): Promise<void> {
  return new Promise((resolve) => machine.runtime!.clock.setTimer(resolve, durationMs));
}
