/**
 * A simulator scenario that tests restores from the _archive_, which is a copy of the Raft log
 * beside the backups, in files called _chunks_. While a client writes, it destroys the disks of all
 * nodes at random times, sometimes during the previous restore. It may also damage a chunk.
 * With encryption, it rotates the key, and may first try each restore with only some of the keys.
 * A missing key must not shorten the restore.
 *
 * After each loss, the scenario computes which writes must survive. For example, the last verified
 * backup ends at index 100, and the intact chunks cover 101 to 120 and 141 to 160. The restored
 * cluster must then have every write up to 120, and no later one.
 *
 * It also checks that the _revision_ of each new write (its version in the key-value store) exceeds
 * those of earlier writes, even lost ones, because clients use revisions as fencing tokens.
 *
 * The `site` has the simulated machines and their backup store. A `ClusterHistory` identifies one
 * cluster, and each restore creates a new one.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import type { Index } from "../../../base/types.ts";
import {
  archiveFolder,
  type Chunk,
  chunkOf,
} from "../../../server/backup/archive/archive_chunk.ts";
import { type Backup, backupsInListing } from "../../../server/backup/destination/backup_names.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { isExpectedError } from "../expected_error.ts";
import { FLEET_DATA_PATH, type FleetMachine } from "../fleet/fleet_machine.ts";
import type { ClusterHistory } from "./disaster_fleet.ts";
import { BACKUP_EVERY_MS, BOOTSTRAP_MS, STORED_VALUE } from "./disaster_plan.ts";
import type { DisasterSite } from "./site.ts";

/** Long enough for several chunks between two backups. */
const RARE_BACKUPS_MS = 30_000;
const INTERRUPTED_RESTORE_CHANCE = 0.4;
const DAMAGED_CHUNK_CHANCE = 0.3;
const MISSING_KEY_CHANCE = 0.7;
/** Long enough for two chunks with the new key. */
const AFTER_ROTATION_MS_MAX = 12_000;

export class ArchiveLosses {
  readonly #site: DisasterSite;
  /** The acknowledged writes. In this scenario, the revision of a write is also its log index. */
  readonly #writes: { key: string; revision: Index; isLost: boolean }[] = [];
  readonly #damagedFiles = new Set<string>();
  #isOver = false;

  constructor(site: DisasterSite) {
    this.#site = site;
  }

  async run(): Promise<ClusterHistory> {
    const { fleet, faults, plan, prng } = this.#site.context;
    this.#keepWriting();
    let runningIntervalMs = BACKUP_EVERY_MS;
    // `everyMs` is the backup interval of the cluster that the round restores. The second round
    // thus destroys a cluster with rare backups, which depends more on its archive.
    for (const everyMs of [RARE_BACKUPS_MS, BACKUP_EVERY_MS]) {
      // `awaitFullCluster` ends the random faults, so each round enables those of the plan again.
      faults.isCalm = !plan.hasFaults;
      // The loss happens at any point in the backup interval of the running cluster.
      await fleet.runFor(prng.range(0, runningIntervalMs));
      if (plan.hasKey) await this.#rotateKey();
      runningIntervalMs = everyMs;
      await this.#loseAllDisks(everyMs);
      while (prng.chance(INTERRUPTED_RESTORE_CHANCE)) {
        await fleet.waitUntil(() => fleet.machines.some(hasData), "a restore begins", {
          everyMs: 5,
        });
        await fleet.runFor(prng.range(0, prng.pick([20, 300, 3_000])));
        await this.#loseAllDisks(everyMs);
      }
      await this.#verify(await this.#site.awaitFullCluster());
    }
    this.#isOver = true;
    return await this.#site.awaitFullCluster();
  }

  #keepWriting(): void {
    if (this.#isOver) return;
    const { fleet, prng } = this.#site.context;
    fleet.world.scheduler.schedule(() => this.#keepWriting(), prng.range(1, 1_500));
    const [history] = this.#site.liveClusters;
    // No cluster has a leader during a restore or an election.
    if (history === undefined) return;
    const key = `archived-${fleet.nowMs}`;
    // Concurrent writes can finish in any order, so only those acknowledged by now count as
    // earlier.
    const highest = Math.max(0, ...this.#writes.map(({ revision }) => revision));
    const client = new KeyValueClient(fleet.leaderOf(history)!.node!.client);
    client.put(key, STORED_VALUE).then(({ revision }) => {
      this.#writes.push({ key, revision, isLost: false });
      if (revision > highest) return;
      fleet.onError(new PropertyViolation("Token after restore", `${revision} follows ${highest}`));
    }, (error) => {
      if (!isExpectedError(error)) fleet.onError(error);
    });
  }

  /** `everyMs` is the backup interval of the next cluster. */
  async #loseAllDisks(everyMs: number): Promise<void> {
    const site = this.#site;
    const { prng } = site.context;
    for (const machine of site.wipe(site.machines)) {
      const { command, command: { backups } } = machine;
      // A witness (a voter without data) has no backup settings.
      if (backups !== undefined) machine.command = { ...command, backups: { ...backups, everyMs } };
    }
    const backup = this.#lastUsableBackup();
    const chunks = this.#intactChunksAfter(backup);
    if (chunks.length > 0 && prng.chance(DAMAGED_CHUNK_CHANCE)) this.#damage(prng.pick(chunks));
    const end = this.#lastRestorableIndex(backup);
    for (const write of this.#writes) write.isLost ||= write.revision > end;
    if (site.context.plan.hasKey && prng.chance(MISSING_KEY_CHANCE)) await this.#tryWithSomeKeys();
    await site.start(site.machines);
  }

  async #rotateKey(): Promise<void> {
    const site = this.#site;
    site.setKeys([site.newKeyNumber(), ...site.keyNumbers!]);
    await site.context.fleet.runFor(site.context.prng.range(0, AFTER_ROTATION_MS_MAX));
  }

  /** The restore may fail or succeed. Afterwards, the hosts have all keys again. */
  async #tryWithSomeKeys(): Promise<void> {
    const site = this.#site;
    const { fleet, prng } = site.context;
    const all = site.keyNumbers!;
    site.setKeys(prng.chance(0.7) ? all.slice(1) : all.slice(0, 1));
    await site.start(site.machines);
    await fleet.runFor(BOOTSTRAP_MS);
    site.setKeys(all);
    // A host that is restoring right now may have read the incomplete key file.
    await fleet.runFor(1_000);
  }

  /**
   * A restore verifies a snapshot itself if that snapshot's cluster has no verified backup. Writes
   * to the simulated store are atomic, so such a snapshot is always intact.
   */
  #lastUsableBackup(): Backup {
    const { files } = this.#site.store;
    const listing = [...files].map(([name, { length }]) => ({ name, bytes: length }));
    const backups = backupsInListing(listing);
    const hasVerifiedBackup = (clusterId: string): boolean =>
      backups.some((backup) => backup.isVerified && backup.clusterId === clusterId);
    const usable = backups.filter((one) => one.isVerified || !hasVerifiedBackup(one.clusterId));
    return usable.reduce((a, b) => a.index > b.index ? a : b);
  }

  /** Follows the intact chunks from the backup up to the first gap. */
  #lastRestorableIndex(backup: Backup): Index {
    let end = backup.index;
    for (const { firstIndex, index } of this.#intactChunksAfter(backup)) {
      if (firstIndex <= end + 1) end = Math.max(end, index);
    }
    return end;
  }

  #intactChunksAfter({ clusterId, index }: Backup): Chunk[] {
    return [...this.#site.store.files.keys()]
      .filter((file) => file.startsWith(archiveFolder(clusterId)) && !this.#damagedFiles.has(file))
      .map(chunkOf).filter((chunk) => chunk.index > index)
      .sort((a, b) => a.firstIndex - b.firstIndex);
  }

  #damage({ file, bytes }: Chunk): void {
    const { store: { files }, context: { fleet, prng } } = this.#site;
    fleet.timeline.add(`${file} is damaged or deleted`);
    this.#damagedFiles.add(file);
    if (prng.chance(0.5)) {
      files.delete(file);
    } else {
      const content = files.get(file)!;
      const flippedAt = prng.range(0, bytes - 1);
      content[flippedAt]! ^= 1;
    }
  }

  async #verify(history: ClusterHistory): Promise<void> {
    // The client keeps adding writes during the reads.
    const writes = [...this.#writes];
    const results = await this.#site.sendToLeader(
      history,
      (client) => Promise.all(writes.map(({ key }) => client.get(key))),
    );
    const wrong = writes.find(({ isLost }, at) => {
      const mustExist = !isLost;
      return results[at]!.found !== mustExist;
    });
    if (wrong === undefined) return;
    const fault = `${wrong.isLost ? "has the unreachable" : "lacks the archived"} revision`;
    throw new PropertyViolation("Archive restored", `${history.name} ${fault} ${wrong.revision}`);
  }
}

/** True if a restore has begun on the machine, or its node is initialized (`born`). */
function hasData({ machine: { disk }, storedIdentity }: FleetMachine): boolean {
  return disk.content(`${FLEET_DATA_PATH}/restoring`) !== null || storedIdentity?.born === true;
}
