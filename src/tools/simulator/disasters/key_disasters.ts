/**
 * The disaster scenarios in which a backup key is missing, lost or different. Rotations during
 * writes are part of archive_losses.ts.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { NoteCode } from "../../../base/note_codes.ts";
import { backupsInListing } from "../../../server/backup/destination/backup_names.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import type { ClusterHistory } from "./disaster_fleet.ts";
import { BACKUP_EVERY_MS, BOOTSTRAP_MS } from "./disaster_plan.ts";
import { DisasterSite } from "./site.ts";

/**
 * Restarts all servers without their key setting. They must write no backup, and must report it.
 */
export async function omitKey(
  site: DisasterSite,
  history: ClusterHistory,
): Promise<ClusterHistory> {
  const { fleet } = site.context;
  await site.endFaults();
  const keys = site.keyNumbers;
  await restartWithKeys(site, null);
  await site.writeKey(history);
  await fleet.runFor(2 * BACKUP_EVERY_MS);
  await awaitNote(site, history, "backup_key");
  await restartWithKeys(site, keys);
  return await site.awaitFullCluster();
}

/**
 * Replaces the backup keys with a new one, as if they were lost. The backups must continue, and a
 * restore must need only the new key. Before that restore, the empty hosts start without a key, and
 * must create no cluster.
 */
export async function loseKeys(
  site: DisasterSite,
  history: ClusterHistory,
): Promise<ClusterHistory> {
  const { fleet, prng } = site.context;
  await site.endFaults();
  const newKey = site.newKeyNumber();
  site.setKeys([newKey]);
  const revision = await site.writeKey(history);
  const hasNewBackup = (): boolean =>
    backupsInListing([...site.store.files.keys()].map((name) => ({ name, bytes: 0 })))
      .some((one) =>
        one.isVerified && one.clusterId === history.clusterId && one.index >= revision
      );
  await fleet.waitUntil(hasNewBackup, "a backup has the new key");
  site.wipe(site.machines);
  site.setKeys(prng.pick([null, [], [site.newKeyNumber()]]));
  const clusterCount = fleet.histories.length;
  await site.start(site.machines);
  await fleet.runFor(BOOTSTRAP_MS);
  if (fleet.histories.length > clusterCount) {
    throw new PropertyViolation("Missing key", "a cluster is created without the backup's key");
  }
  await restartWithKeys(site, [newKey]);
  return await site.awaitFullCluster();
}

/**
 * All disks and the key are lost while the backup store is unmounted. An empty cluster with the
 * same id starts with a new key. It must still recognize the real backups as foreign.
 */
export async function startEmptyWithNewKey(original: DisasterSite): Promise<null> {
  const { fleet } = original.context;
  await original.endFaults();
  original.powerOff(original.machines);
  const site = new DisasterSite(original.context);
  site.provision();
  const real = await bootstrapWithDerivedId(site);
  await site.writeKey(real);
  const realKeys = site.keyNumbers!;
  const mounts = site.wipe(site.machines).flatMap(({ backupMount }) => backupMount ?? []);
  for (const mount of mounts) mount.state = "unmounted";
  const newKey = site.newKeyNumber();
  site.setKeys([newKey]);
  const empty = await bootstrapWithDerivedId(site);
  empty.isAccidentallyEmpty = true;
  assert(empty.clusterId === real.clusterId, "the empty cluster has another id");
  await site.writeKey(empty);
  for (const mount of mounts) mount.state = "mounted";
  await awaitNote(site, empty, "backup_conflict");
  await fleet.runFor(2 * BACKUP_EVERY_MS);
  site.wipe(site.machines);
  site.setKeys([newKey, ...realKeys]);
  await site.start(site.machines);
  await site.awaitFullCluster();
  return null;
}

/** A cluster derives its id from its peers only if one of them starts without backup settings. */
async function bootstrapWithDerivedId(site: DisasterSite): Promise<ClusterHistory> {
  const peer = site.machines.find(({ command }) => command.named?.nodeId === 2)!;
  const usual = peer.command;
  const { backups: _, ...withoutBackups } = usual;
  peer.command = withoutBackups;
  await site.start(site.machines);
  await site.awaitFullCluster();
  peer.command = usual;
  site.powerOff([peer]);
  await site.powerOn([peer]);
  return await site.awaitFullCluster();
}

function awaitNote(site: DisasterSite, history: ClusterHistory, code: NoteCode): Promise<void> {
  const { fleet } = site.context;
  const isReported = (): boolean =>
    fleet.leaderOf(history)?.node?.status().noteCodes?.includes(code) === true;
  return fleet.waitUntil(isReported, `the leader reports ${code}`);
}

async function restartWithKeys(site: DisasterSite, keys: readonly number[] | null): Promise<void> {
  const { machines } = site;
  site.setKeys(keys);
  site.powerOff(machines);
  await site.powerOn(machines);
}
