/** Uses archives whose chunks exist only as generated names. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { periodsOf } from "../../../../src/server/backup/archive/archive.ts";
import {
  archiveFolder,
  chunkOf,
  chunkPrefix,
} from "../../../../src/server/backup/archive/archive_chunk.ts";
import { openAroundTime } from "../../../../src/server/backup/archive/archive_dates.ts";
import {
  listChunks,
  listOutline,
  listRecent,
} from "../../../../src/server/backup/archive/archive_listing.ts";
import { planAutomatic } from "../../../../src/server/backup/restore/automatic_plan.ts";
import { NO_KEYS } from "../../../../src/server/backup/encryption/backup_keys.ts";
import {
  backupFileName,
  backupsInListing,
} from "../../../../src/server/backup/destination/backup_names.ts";
import type { DestinationIo } from "../../../../src/server/backup/destination/destination.ts";
import { planReplay } from "../../../../src/server/backup/restore/replay_plan.ts";
import { pruneBackups } from "../../../../src/server/backup/take_backup.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";

const CLUSTER = { clusterName: "shop", clusterId: "1".repeat(32) };
const { clusterId } = CLUSTER;
const HOUR_MS = 3_600_000;
const HOURS = 3 * 365 * 24;
const CHUNK_ENTRIES = 100_000;
const PAGE_NAMES = 10;

const indexAtHour = (hour: number): number => hour * CHUNK_ENTRIES;
const timeAtHour = (hour: number): number => 1_800_000_000_000 + hour * HOUR_MS;

function nameOf(firstIndex: number, index: number, timeMs: number): string {
  return `${chunkPrefix(clusterId, firstIndex)}.${
    String(index).padStart(16, "0")
  }.${timeMs}.9.chunk`;
}

/** Three years with one chunk for each hour. Fails if a test lists more than 20 of 2,628 pages. */
function longArchive(...backupHours: number[]) {
  const files = backupHours.flatMap((hour, at) => {
    const point = { index: indexAtHour(hour) - 1, timeMs: timeAtHour(hour) };
    const name = { ...CLUSTER, ...point, number: at + 1, token: "0123abcd" };
    return [backupFileName(name, "snapshot"), backupFileName(name, "verified")];
  }).map((name) => ({ name, bytes: 1 }));
  const removed: string[] = [];
  let pages = 0;
  const io: DestinationIo = {
    keys: NO_KEYS,
    list: () => Promise.resolve(files),
    async *listFolder(_, after) {
      const from = Number(after.slice(archiveFolder(clusterId).length));
      for (let hour = Math.ceil((from - 1) / CHUNK_ENTRIES); hour < HOURS; hour += PAGE_NAMES) {
        assert.ok(++pages <= 20, "too many listing requests");
        yield Array.from({ length: Math.min(PAGE_NAMES, HOURS - hour) }, (_, at) => hour + at)
          .map((one) => nameOf(indexAtHour(one) + 1, indexAtHour(one + 1), timeAtHour(one + 1)));
      }
    },
    listUnfinished: () => Promise.resolve([]),
    remove: (name) => Promise.resolve(void removed.push(name)),
    read: () => assert.fail("unexpected read"),
    write: () => assert.fail("unexpected write"),
  };
  return { io, removed, backups: backupsInListing(files) };
}

describe("an archive of three years", () => {
  it("is restored from the chunk that contains the last backup", async () => {
    const { io, backups } = longArchive(1, HOURS - 30);
    const { archive, index } = await planAutomatic(io, backups[1]!);
    assert.deepEqual([archive.chunks.length, index], [31, indexAtHour(HOURS)]);
  });

  it("is listed only near the index of --at, or near its end for latest", async () => {
    const { io, backups } = longArchive(1, 9_000, HOURS - 30);
    const request = { backup: backups[2]!, isNamed: false, warn: assert.fail };
    const middle = await planReplay(io, { ...request, target: { index: indexAtHour(9_025) } });
    assert.deepEqual(middle.backup, backups[1]);
    const latest = await planReplay(io, { ...request, target: { timeMs: Infinity } });
    assert.equal(latest.index, indexAtHour(HOURS));
  });

  it("is listed only between the backups that are a day away from the time of --at", async () => {
    const { io, backups } = longArchive(1, 8_960, 8_990, 9_010, 9_040, HOURS);
    const { chunks } = await openAroundTime(io, backups, timeAtHour(9_000));
    assert.equal(chunks[0]!.index, indexAtHour(8_960));
    assert.ok(chunks.at(-1)!.index > indexAtHour(9_040));
  });

  it("has a last chunk even if it was switched off before the last backup", async () => {
    const chunks = await listRecent(longArchive().io, clusterId, indexAtHour(HOURS + 5));
    assert.equal(chunks.at(-1)!.index, indexAtHour(HOURS));
  });

  for (const [isLate, count] of [[false, 24], [true, PAGE_NAMES]] as const) {
    it(`is pruned ${isLate ? "until the time is up" : "up to the oldest backup"}`, async () => {
      const { io, removed } = longArchive(25, HOURS - 1);
      await pruneBackups(io, {
        ...CLUSTER,
        keep: null,
        everyMs: HOUR_MS,
        nowMs: timeAtHour(HOURS),
        archiveKeepMs: HOURS * HOUR_MS,
        isOutOfTime: () => isLate,
        onRemoved: assert.fail,
        onRetentionIgnored: assert.fail,
      });
      assert.deepEqual([removed.length, chunkOf(removed.at(-1)!).index], [
        count,
        indexAtHour(count),
      ]);
    });
  }
});

/** Has some gaps, overlaps and clock resets. */
function irregularArchive(prng: Prng): DestinationIo {
  const names: string[] = [];
  let index = 100;
  let timeMs = 10_000;
  while (names.length < 300) {
    const firstIndex = index + 1 + (prng.chance(0.02) ? prng.range(0, 40) - 20 : 0);
    index = firstIndex + prng.range(0, 8);
    timeMs += prng.chance(0.01) ? -300 : 10;
    names.push(nameOf(firstIndex, index, timeMs));
  }
  names.sort((a, b) => a < b ? -1 : 1);
  async function* listFolder(): AsyncGenerator<string[]> {
    for (let at = 0; at < names.length; at += PAGE_NAMES) yield names.slice(at, at + PAGE_NAMES);
  }
  return { ...longArchive().io, listFolder };
}

it("an outline has the periods and the size of its archive, and the chunks around a time", async () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const prng = new Prng(seed);
    const io = irregularArchive(prng);
    const backups = longArchive(1, 2, 3, 4).backups
      .map((one, at) => ({ ...one, index: 400 * at + prng.range(0, 399) }));
    const timeMs = prng.range(10_000, 12_000);
    const all = await listChunks(io, clusterId);
    const outline = await listOutline(io, clusterId, { backups, timeMs });
    assert.ok(outline.length < all.length / 2);
    assert.deepEqual(
      periodsOf({ io, backups, chunks: outline }),
      periodsOf({ io, backups, chunks: all }),
    );
    assert.equal(outline.reduce((sum, { bytes }) => sum + bytes, 0), 9 * all.length);
    const passing = all.filter((one, at) =>
      one.timeMs > timeMs && (all[at - 1]?.timeMs ?? 0) <= timeMs
    );
    for (const { firstIndex, index } of passing) {
      const near = outline.filter((one) =>
        one.index >= firstIndex - 1 && one.firstIndex <= index + 1
      );
      assert.ok(near.every(({ file }) => file !== ""), `seed ${seed}`);
    }
  }
});
