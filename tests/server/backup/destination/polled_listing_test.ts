/** Tests that polling a large destination is cheap, and still shows every new file. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BACKUP_POLL_MS } from "../../../../src/base/limits.ts";
import {
  backupFileName,
  parseBackupName,
} from "../../../../src/server/backup/destination/backup_names.ts";
import type { DestinationIo } from "../../../../src/server/backup/destination/destination.ts";
import {
  recordFileName,
  retiredMarkerName,
} from "../../../../src/server/backup/destination/membership_record.ts";
import { PolledListing } from "../../../../src/server/backup/destination/polled_listing.ts";
import { ManualClock } from "../../../kit/manual_clock.ts";
import { BackupWorld, SHARE } from "../backup_world.ts";

const OWN = "a".repeat(32);
/** This id sorts before the backup numbers. */
const OTHER = "0".repeat(32);
const MINUTE_MS = 60_000;

function backupFiles(number: number, clusterId = OWN): string[] {
  const name = { clusterName: "raft", number, timeMs: 0, clusterId, index: 1, token: "00000000" };
  return [backupFileName(name, "snapshot"), backupFileName(name, "verified")];
}

function recordFile(sequence: number, clusterId = OWN): string {
  return recordFileName("raft", { sequence, clusterId, token: "00000000", isHeld: false });
}

/** A destination that counts one request for each 1,000 listed names, as S3 does. */
class Bucket {
  readonly names = new Set([recordFile(1, OTHER), recordFile(99)]);
  readonly clock = new ManualClock();
  readonly listing = new PolledListing("raft", this.clock);
  requests = 0;
  ignoresAfter = false;

  constructor(count: number, lastNumber = count) {
    for (let at = 0; at < count; at += 1) this.add(...backupFiles(lastNumber - at));
  }

  add(...names: string[]): void {
    for (const name of names) this.names.add(name);
  }

  async poll(): Promise<string[]> {
    const list = (prefix: string, after = "") => {
      const found = [...this.names]
        .filter((name) => name.startsWith(prefix) && (this.ignoresAfter || name > after));
      this.requests += Math.max(1, Math.ceil(found.length / 1_000));
      return Promise.resolve(found.map((name) => ({ name, bytes: 1 })));
    };
    this.clock.atMs += BACKUP_POLL_MS;
    return (await this.listing.list({ list } as DestinationIo)).map(({ name }) => name);
  }

  async assertCurrent(): Promise<void> {
    const names = await this.poll();
    assert.equal(names.length, this.names.size);
    assert.ok(names.every((name) => this.names.has(name)) && new Set(names).size === names.length);
  }
}

describe("PolledListing", () => {
  it("needs as many requests for many backups as for fewer", async () => {
    const requests = [];
    for (const count of [1_250, 5_250]) {
      const bucket = new Bucket(count);
      await bucket.poll();
      bucket.requests = 0;
      bucket.add(...backupFiles(count + 1), recordFile(100));
      bucket.names.delete(recordFile(99));
      await bucket.assertCurrent();
      await bucket.assertCurrent();
      requests.push(bucket.requests);
    }
    // The newest files, two blocks of records around number 100, and the markers of OTHER.
    assert.deepEqual(requests, [8, 8]);
  });

  it("lists a small destination with one request", async () => {
    const bucket = new Bucket(24);
    await bucket.poll();
    bucket.names.delete(backupFiles(1)[0]!);
    await bucket.assertCurrent();
    assert.equal(bucket.requests, 2);
  });

  for (const ignoresAfter of [false, true]) {
    const server = ignoresAfter ? "a server that ignores the start of a listing" : "S3";
    it(`shows each new file and each deleted marker in the next poll of ${server}`, async () => {
      const bucket = Object.assign(new Bucket(1_100), { ignoresAfter });
      await bucket.poll();
      const stranger = "b".repeat(32);
      const markers = [OWN, OTHER].map((id) => retiredMarkerName("raft", id));
      const added = [...backupFiles(1_101, stranger), recordFile(103, stranger), "raft.encrypted"];
      for (const name of [...added, ...markers]) {
        bucket.add(name);
        await bucket.assertCurrent();
      }
      for (const name of [...markers, "raft.encrypted", recordFile(99), backupFiles(1_100)[0]!]) {
        bucket.names.delete(name);
        await bucket.assertCurrent();
      }
    });
  }

  it("shows an emptied destination in the next poll", async () => {
    const bucket = new Bucket(1_100);
    await bucket.poll();
    bucket.names.clear();
    await bucket.assertCurrent();
  });

  it("shows a backup whose number has one more digit", async () => {
    const bucket = new Bucket(1_100, 999_999);
    await bucket.poll();
    bucket.add(...backupFiles(1_000_000));
    await bucket.assertCurrent();
  });

  it("shows a change to old files after a minute for each page, or on request", async () => {
    const bucket = new Bucket(1_100);
    await bucket.poll();
    bucket.add(...backupFiles(500, "b".repeat(32)));
    bucket.clock.atMs += 3 * MINUTE_MS;
    await bucket.assertCurrent();
    bucket.names.delete(backupFiles(500)[0]!);
    bucket.listing.forget();
    await bucket.assertCurrent();
  });
});

describe("a node with many backups", () => {
  it("polls only the newest files, and still notices that its cluster is retired", async () => {
    const world = await BackupWorld.create(1);
    world.startNode(1, `--bootstrap --heartbeat 1s --election-timeout 3s --backup ${SHARE}`);
    await world.nextBackup();
    const { storeFiles: files, store: { disk } } = world;
    const first = parseBackupName(world.backups[0]!.file)!;
    const createOlderBackups = async (): Promise<void> => {
      for (const kind of ["snapshot", "verified"] as const) {
        const [from, to] = [1, 1_100].map((number) => backupFileName({ ...first, number }, kind));
        await files.rename(`${SHARE}/${from}`, `${SHARE}/${to}`);
        for (let number = 1; number < 1_100; number += 1) {
          const name = backupFileName({ ...first, number }, kind);
          await (await files.open(`${SHARE}/${name}`, "create")).close();
        }
      }
    };
    await world.settle(createOlderBackups());
    await world.pass(3 * BACKUP_POLL_MS);
    const numbers = new Set<number | undefined>();
    disk.faults.onCall = ({ path }) => {
      numbers.add(parseBackupName(path.slice(SHARE.length + 1))?.number);
      return "ok";
    };
    await world.pass(2 * BACKUP_POLL_MS);
    assert.deepEqual([numbers.has(1_100), numbers.has(500)], [true, false]);
    await world.document(`backup retire ${SHARE} ${first.clusterId}`);
    await world.pass(2 * BACKUP_POLL_MS);
    const { findings } = JSON.parse((await world.run("health -o json")).output);
    assert.deepEqual(findings.map(({ code }: { code: string }) => code), ["backup_conflict"]);
  });
});
