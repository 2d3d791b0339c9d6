import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  type Backup,
  backupFileName,
  backupsInListing,
  clusterFilePrefix,
  latestVerifiedBackup,
  parseBackupName,
} from "../../../../src/server/backup/destination/backup_names.ts";
import { expiredBackups } from "../../../../src/server/backup/destination/retention.ts";
import { parseRetention } from "../../../../src/base/text/retention_policy.ts";
import { fc } from "../../../kit/fast_check.ts";
import { valuesOf } from "../../../kit/slice.ts";

const [OWN, OTHER] = ["a".repeat(32), "b".repeat(32)];
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** A Monday. */
const START_MS = Date.UTC(2030, 0, 7);
const VALUES = valuesOf({ whole: 2_000, slice: 50 });

function backupAt(number: number, fields: Partial<Backup> = {}): Backup {
  const name = {
    clusterName: "shop",
    number,
    timeMs: START_MS + number * HOUR_MS,
    clusterId: OWN,
    index: number,
    token: "00000000",
    ...fields,
  };
  return { bytes: 1, isVerified: true, ...name, file: backupFileName(name, "snapshot") };
}

function kept(backups: readonly Backup[], rule: string): Backup[] {
  const expired = expiredBackups(backups, { clusterId: OWN, keep: parseRetention(rule) });
  return backups.filter((backup) => !expired.includes(backup));
}

/** Takes a backup and applies retention at each time. Returns the times of the kept backups. */
function keptTimes(timesMs: readonly number[], rule: string): number[] {
  const add = (left: Backup[], timeMs: number, at: number): Backup[] =>
    kept([...left, backupAt(at + 1, { timeMs })], rule);
  return timesMs.reduce(add, []).map(({ timeMs }) => timeMs);
}

const hours = (count: number): number[] =>
  Array.from({ length: count }, (_, at) => START_MS + at * HOUR_MS);

const rules = fc.constantFrom("1s", "1h", "3h,2d", "24h,7d,4w", "1d,1y");
const listings = fc.array(
  fc.record({
    timeMs: fc.integer({ min: 0, max: 2_000 }).map((hour) => START_MS + hour * HOUR_MS),
    index: fc.integer({ min: 1, max: 50 }),
    clusterId: fc.constantFrom(OWN, OWN, OTHER),
    isVerified: fc.constantFrom(true, true, false),
  }),
  { maxLength: 40, size: "max" },
).map((all) => all.map((fields, at) => backupAt(at + 1, fields)));

describe("expiredBackups", () => {
  it("keeps all backups for a day, one per day for a week, and one per week for four weeks", () => {
    const ages = keptTimes(hours(42 * 24), "24h,7d,4w")
      .map((timeMs) => (START_MS + 42 * DAY_MS - timeMs) / HOUR_MS - 1).reverse();
    const days = [2, 3, 4, 5, 6, 7, 14, 21, 28].map((day) => day * 24);
    assert.deepEqual(ages, [...Array.from({ length: 25 }, (_, hour) => hour), ...days]);
  });

  it("keeps every backup within the first retention period, however frequent the backups are", () => {
    const minutes = Array.from({ length: 100 }, (_, at) => START_MS + at * 60_000);
    assert.deepEqual(keptTimes(minutes, "1h"), minutes.slice(-61));
  });

  for (const jumpMs of [3_650 * DAY_MS, -3_650 * DAY_MS]) {
    it(`deletes no more than usual if the clock jumps by ${jumpMs / DAY_MS} days`, () => {
      const before = keptTimes(hours(240), "24h,7d");
      const after = keptTimes([...hours(240), START_MS + jumpMs], "24h,7d");
      assert.equal(after.at(-1), START_MS + jumpMs);
      assert.deepEqual(after.slice(-25, -1), before.slice(-24));
      assert.ok(after.length >= before.length - 1, `${after.length} of ${before.length}`);
    });
  }

  it("expires only this cluster's verified backups, and never the newest one or the one with the highest index", async () => {
    await fc.assert(
      fc.property(listings, rules, (backups, rule) => {
        const own = backups.filter(({ clusterId, isVerified }) => clusterId === OWN && isVerified);
        const left = kept(backups, rule);
        const safe = backups.filter((one) => !own.includes(one) || one === own.at(-1));
        for (const one of safe) assert.ok(left.includes(one), one.file);
        assert.equal(latestVerifiedBackup(left), latestVerifiedBackup(backups));
      }),
      VALUES,
    );
  });

  it("never expires the latest backup, even if several backup jobs use different retention rules and see incomplete listings", async () => {
    const runner = fc.tuple(rules, fc.array(fc.boolean(), { minLength: 40, maxLength: 40 }));
    await fc.assert(
      fc.property(listings, fc.array(runner, { maxLength: 4 }), (backups, runners) => {
        const gone = runners.flatMap(([rule, sees]) => {
          const seen = backups.filter((_, at) => sees[at]);
          return expiredBackups(seen, { clusterId: OWN, keep: parseRetention(rule) });
        });
        assert.equal(
          latestVerifiedBackup(backups.filter((one) => !gone.includes(one))),
          latestVerifiedBackup(backups),
        );
      }),
      VALUES,
    );
  });
});

describe("parseRetention", () => {
  for (const text of ["", "24", "0d", "1.5h", "7 days", "24h,", "7d,4w,12m", "1d,2d"]) {
    it(`rejects "${text}"`, () =>
      assert.throws(() => parseRetention(text), /as a retention policy/));
  }
});

describe("backup file names", () => {
  it("can be parsed back into their fields, for any cluster name", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "grapheme" }), (clusterName) => {
        const backup = backupAt(7, { clusterName });
        assert.match(backup.file, /^[\w=.-]+$/);
        assert.ok(
          !clusterFilePrefix(`${clusterName}.1`).startsWith(clusterFilePrefix(clusterName)),
        );
        const files = [backup.file, backupFileName(backup, "verified")].map((name) => ({
          name,
          bytes: 1,
        }));
        assert.deepEqual(backupsInListing(files), [backup]);
        assert.deepEqual(backupsInListing(files.slice(0, 1)), [{ ...backup, isVerified: false }]);
        assert.deepEqual(backupsInListing(files.slice(1)), []);
      }),
      VALUES,
    );
  });

  it("do not match unrelated files", () => {
    const { file } = backupAt(7);
    const others = [`${file}.gz`, `copy of ${file}`, file.replace("-01-", "-13-"), `=${file}`];
    for (const name of others) assert.equal(parseBackupName(name), null, name);
  });

  it("determine the latest backup by write order, even if it comes from another cluster and has a lower index and an earlier time", () => {
    const fresh = backupAt(3, { clusterId: OTHER, index: 1, timeMs: 0 });
    const unverified = backupAt(4, { isVerified: false });
    assert.equal(latestVerifiedBackup([backupAt(1), backupAt(2), fresh, unverified]), fresh);
  });
});
