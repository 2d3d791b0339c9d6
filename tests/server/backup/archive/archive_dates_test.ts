import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { BadDataError, NotFoundError } from "../../../../src/base/errors.ts";
import { configurationOf, EntryKind } from "../../../../src/base/types.ts";
import { encodeEntry, recordDateMs } from "../../../../src/core/storage/log/record.ts";
import type { Archive } from "../../../../src/server/backup/archive/archive.ts";
import { writeChunk } from "../../../../src/server/backup/archive/archive_chunk.ts";
import { indexAt } from "../../../../src/server/backup/archive/archive_dates.ts";
import type { Backup } from "../../../../src/server/backup/destination/backup_names.ts";
import { NO_KEYS } from "../../../../src/server/backup/encryption/backup_keys.ts";
import type { DestinationIo } from "../../../../src/server/backup/destination/destination.ts";
import { ARCHIVED_MS, ArchiveWorld } from "../archive_world.ts";
import { IDS, SHARE } from "../backup_world.ts";

const EPOCH_MS = 1_800_000_000_000;
const toMs = (seconds: number): number => EPOCH_MS + Math.round(1_000 * seconds);

/** Times are in seconds. The first entry of each term is a no-op. */
type Row = [index: number, term: number, logTime: number, date: number];

interface Scenario {
  readonly chunks: Row[][];
  readonly isBelowFormat12?: true;
  /** The position of a damaged chunk. */
  readonly damaged?: number;
  /** For each time: its index, the indexes that the refusal names, or that it is unreachable. */
  readonly expected: [time: number, result: number | [number, number] | "unreachable"][];
}

async function archiveOf({ chunks: rows, isBelowFormat12, damaged }: Scenario): Promise<Archive> {
  const files = new Map<string, Uint8Array>();
  const io = {
    keys: NO_KEYS,
    write: (file, { chunks }) =>
      Promise.resolve(void files.set(file, (chunks as Uint8Array[])[0]!)),
    read: (file, _) =>
      files.has(file) ? Promise.resolve(files.get(file)!) : Promise.reject(new NotFoundError(file)),
  } as DestinationIo;
  const encode = ([firstIndex, term, logTime, date]: Row): Uint8Array => {
    const isNoop = rows.flat().find((row) => row[1] === term)![0] === firstIndex;
    const dateMs = isBelowFormat12 ? 0 : toMs(date);
    const header = { firstIndex, term, timestampMs: 1_000 * logTime, dateMs };
    return encodeEntry(isNoop ? EntryKind.noop : EntryKind.command, new Uint8Array(), header).bytes;
  };
  const chunks = await Promise.all(rows.map((entries) =>
    writeChunk(io, {
      id: "id",
      clusterName: "shop",
      configuration: configurationOf([{ id: 1, address: "a:1", instanceId: "1".repeat(32) }], 11),
      sinceIndex: 0,
      followsGap: false,
      firstIndex: entries[0]![0],
      lastIndex: entries.at(-1)![0],
      bytes: joinBytes(entries.map(encode)),
      dates: entries.map((row) => toMs(row[3])),
    })
  ));
  if (damaged !== undefined) files.get(chunks[damaged]!.file)!.fill(0, 32);
  return { io, chunks, backups: [{ index: 1, timeMs: EPOCH_MS } as Backup] };
}

const START: Row[] = [[1, 1, 0, 0], [2, 1, 10, 10]];

const scenarios: Record<string, Scenario> = {
  "correct dates, with a long stop": {
    chunks: [START, [[3, 2, 10, 500], [4, 2, 20, 510]]],
    expected: [[-1, "unreachable"], [9.999, 1], [10, 2], [499, 2], [505, 3], [999, 4]],
  },
  "a gap": {
    chunks: [START, [[5, 1, 30, 30]]],
    expected: [[10, 2], [11, "unreachable"], [30, 5]],
  },
  "a clock that jumps forward": {
    chunks: [START, [[3, 1, 20, 120], [4, 1, 30, 130]]],
    expected: [[15, 2], [20, [2, 3]], [119, [2, 3]], [125, 3]],
  },
  "a clock that is set back": {
    chunks: [START, [[3, 1, 11, 5]], [[4, 1, 30, 24]]],
    expected: [[4, 1], [7, [1, 3]], [11, 3]],
  },
  "a clock that is ahead for a while": {
    chunks: [START, [[3, 1, 20, 920]], [[4, 1, 30, 30]], [[5, 1, 40, 40]]],
    expected: [[15, 2], [25, [2, 4]], [35, 4], [45, 5]],
  },
  "a leader whose clock is ahead": {
    chunks: [START, [[3, 2, 10, 915], [4, 2, 15, 920]], [[5, 3, 15, 30]], [[6, 3, 25, 40]]],
    expected: [[5, 1], [25, [2, 5]], [35, 5]],
  },
  "a leader whose clock is behind": {
    chunks: [START, [[3, 2, 10, -885]], [[4, 2, 15, -880]], [[5, 3, 15, 30], [6, 3, 25, 40]]],
    expected: [[5, 1], [17, [2, 5]], [35, 5]],
  },
  "a damaged chunk that another one replaces": {
    chunks: [START, [[3, 1, 20, 20]], [[3, 1, 20, 20], [4, 1, 30, 30]]],
    damaged: 1,
    expected: [[5, 1], [15, 2], [25, 3]],
  },
  "old chunks with slow commits": {
    isBelowFormat12: true,
    chunks: [START, [[3, 1, 20, 20.3], [4, 2, 20, 53], [5, 2, 23, 53.1]]],
    expected: [[20.1, 2], [40, 3]],
  },
  "old chunks whose dates a restart has lost": {
    isBelowFormat12: true,
    chunks: [START, [[3, 1, 20, 60], [4, 1, 30, 60.3], [5, 2, 30, 60.3], [6, 2, 40, 70.3]]],
    expected: [[15, 2], [25, [2, 5]], [60.1, [3, 5]], [65, 5]],
  },
  "old chunks that have lost the dates of a whole term": {
    isBelowFormat12: true,
    chunks: [START, [[3, 2, 10, 60], [4, 2, 15, 60], [5, 3, 15, 60]]],
    expected: [[5, 1], [40, [2, 5]], [61, 5]],
  },
  "old chunks that overlap with different dates": {
    isBelowFormat12: true,
    chunks: [START, [[3, 1, 20, 60]], [[3, 1, 20, 20], [4, 1, 30, 30]]],
    expected: [[15, 2], [25, 3], [35, 4]],
  },
};

describe("indexAt", () => {
  for (const [name, scenario] of Object.entries(scenarios)) {
    it(`is right or refuses, for ${name}`, async () => {
      const archive = await archiveOf(scenario);
      for (const [time, expected] of scenario.expected) {
        const result = await indexAt(archive, toMs(time)).catch((error) => {
          if (error instanceof NotFoundError) return "unreachable";
          if (!(error instanceof BadDataError)) throw error;
          return error.fix.join().match(/\d+/g)!.map(Number);
        });
        assert.deepEqual([time, result], [time, expected]);
      }
    });
  }
});

describe("The dates in the log", () => {
  it("keep the layout of format 12", () => {
    const header = { firstIndex: 1, term: 1, timestampMs: 1, dateMs: 0x01a2_b3c4_d5e6 };
    const { bytes } = encodeEntry(EntryKind.tick, new Uint8Array(), header);
    assert.equal(Buffer.from(bytes.subarray(32)).toString("hex"), "0400e6d5c4b3a201");
    assert.equal(recordDateMs(bytes, 0), header.dateMs);
  });

  for (const [flags, version] of [["", 2], ["--hold-format", 1]] as const) {
    it(`decide a time after an outage and a restart, in chunks of version ${version}`, async () => {
      const world = await ArchiveWorld.started(1, flags);
      await world.pass(ARCHIVED_MS);
      world.fail("write");
      await world.insert(1);
      const { time } = world;
      await world.pass(2_000);
      await world.insert(2);
      world.stopAll();
      world.fail();
      await world.upAll();
      await world.pass(ARCHIVED_MS);
      const { exit, list } = await world.exportAt(time);
      assert.deepEqual([exit, list], version === 2 ? [0, [1]] : [9, undefined]);
      const { file } = (await world.chunks()).at(-1)!;
      assert.equal(world.store.disk.content(`${SHARE}/${file}`)![8], version);
    });
  }

  it("reveal a clock that was set back and caught up between two uploads", async () => {
    const world = await ArchiveWorld.started(1);
    await world.pass(ARCHIVED_MS);
    const { time } = world;
    for (const number of [1, 2, 3]) {
      await world.insert(number);
      await world.pass(ARCHIVED_MS);
    }
    world.fail("write");
    await world.insert(4);
    for (const id of IDS) world.machineOf(id).clock.stepWall(-20_000);
    await world.insert(5);
    await world.pass(21_000);
    await world.insert(6);
    world.fail();
    await world.pass(ARCHIVED_MS);
    assert.equal((await world.exportAt(time)).exit, 9);
    assert.deepEqual((await world.exportAt("latest")).list, [1, 2, 3, 4, 5, 6]);
  });
});
