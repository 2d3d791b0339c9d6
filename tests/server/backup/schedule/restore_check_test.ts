/** Tests that health agrees with what `--restore latest` would do. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BACKUP_POLL_MS } from "../../../../src/base/limits.ts";
import { NO_KEYS } from "../../../../src/server/backup/encryption/backup_keys.ts";
import { ScanCache } from "../../../../src/server/backup/restore/destination_survey.ts";
import { RestoreCheck } from "../../../../src/server/backup/schedule/restore_check.ts";
import { nodeAddress } from "../../../cli/node_lines.ts";
import { BackupWorld, SHARE } from "../backup_world.ts";

const BACKUP = `--heartbeat 1s --election-timeout 3s --backup ${SHARE}`;
const AUTOMATIC = `--bootstrap ${BACKUP} --restore latest --new`;

async function backedUp(seed: number): Promise<BackupWorld> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, AUTOMATIC);
  await world.nextBackup();
  return world;
}

async function statusAfterListing(world: BackupWorld) {
  await world.pass(BACKUP_POLL_MS + 3_000);
  const { output } = await world.run(`health -o json -e ${nodeAddress(1)}`);
  const findings: { code: string; message: string }[] = JSON.parse(output).findings;
  return { codes: findings.map(({ code }) => code), text: findings[0]?.message ?? "" };
}

/** Runs the command at the end of the finding, and expects the finding to go away. */
async function followAdvice(world: BackupWorld, text: string): Promise<void> {
  await world.document(text.slice(text.lastIndexOf("raft backup") + "raft ".length));
  assert.deepEqual((await statusAfterListing(world)).codes, []);
}

describe("RestoreCheck", () => {
  it("reports the competing backups of a stopped cluster until they are retired", async () => {
    const world = await backedUp(1);
    world.startNode(2);
    world.stopNode(2);
    const restore = world.start(`backup restore ${SHARE} --data copy --id 2`, world.machineOf(2));
    await world.settle(restore.ended);
    world.startNode(2, `${BACKUP} --data copy`);
    await world.nextBackup();
    world.stopNode(2);
    await world.pass(20_000);
    const { codes, text } = await statusAfterListing(world);
    assert.deepEqual(codes, ["backup_conflict"]);
    await followAdvice(world, text);
  });

  it("reports a truncated latest backup until a new one is written", async () => {
    const world = await backedUp(2);
    const file = await world.settle(
      world.storeFiles.open(`${SHARE}/${world.backups[0]!.file}`, "write"),
    );
    await world.settle(file.truncate(100).then(() => file.close()));
    const { codes, text } = await statusAfterListing(world);
    assert.deepEqual(codes, ["backup_late"]);
    await followAdvice(world, text);
  });

  it("replaces deleted backups without waiting for the backup interval", async () => {
    const world = await backedUp(3);
    for (const name of world.names) await world.settle(world.storeFiles.remove(`${SHARE}/${name}`));
    assert.deepEqual((await statusAfterListing(world)).codes, []);
    assert.equal(world.backups.length, 1);
  });

  it("reads its own unmarked backup only after the writer has had time to verify it", async () => {
    const backup = { clusterId: "own", file: "file", timeMs: 0, bytes: 60e6, isVerified: false };
    const history = { clusterId: "own", backups: [backup], recordFiles: [], record: null };
    const cases = [["own", 59_000, false], ["own", 61_000, true], ["other", 0, true]] as const;
    for (const [clusterId, nowMs, isRead] of cases) {
      const io = { keys: NO_KEYS, read: async () => new Uint8Array() };
      const check = new RestoreCheck({ cluster: { clusterId } } as never, {
        runtime: { clock: { wallMs: () => nowMs } } as never,
        destination: { name: SHARE, open: () => io as never },
        restoreLatest: true,
        refusesRestore: () => true,
        onNoBackup: () => {},
      });
      const cache = new ScanCache();
      await check.checkListing([history as never], cache);
      assert.equal(cache.verifyResults.has(backup.file), isRead);
    }
  });

  it("reports a destination that cannot be listed", async () => {
    const world = await backedUp(4);
    await world.unmount();
    await world.settle(world.storeFiles.removeDirectory!(SHARE));
    assert.deepEqual((await statusAfterListing(world)).codes, ["backup_late"]);
  });
});
