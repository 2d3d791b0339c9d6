/**
 * Keeps a cluster on small disks, with its state at 80 to 100% of the limit. An operator mixes
 * growth, updates, deletes, shrinks, restarts, backups and other programs' files.
 *
 * After each write and each step, the next snapshot must fit on every disk. A write must succeed
 * within 15 seconds, and every node must catch up. Other files may break these rules while they
 * exist. An interrupted shrink may break them until the operator has followed the advice.
 *
 * In the end, keys and typed state grow until they are rejected. One deletion must then make room.
 *
 * scale_sizes.ts must have been loaded first. run_seeds.ts does that.
 */
import assert from "node:assert/strict";
import { settle } from "../kit/waiting.ts";
import { KeysWorkload, TypedWorkload } from "./entry_workloads.ts";
import { MIB } from "./scale.ts";
import { type Server, SmallCluster } from "./small_cluster.ts";
import { SqlWorkload } from "./sql_workload.ts";
import { type Workload, type Write, WRITE_BYTES } from "./workload.ts";

const STEPS = 6;
const LARGE_DISK_BYTES = 2_000 * MIB;
const MARGIN_BYTES = 64 * MIB;
const WAIT_MS_MAX = 15_000;
/** The longest delay after a failed snapshot. */
const RETRY_MS_MAX = 60_000;
const RUN_MS_MAX = 7_200_000;

const WORKLOADS: Record<string, new (cluster: SmallCluster) => Workload> = {
  sql: SqlWorkload,
  keys: KeysWorkload,
  typed: TypedWorkload,
};

/** Rejects if the seed finds a fault. */
export async function simulateDiskSpace(store: string, seed: number): Promise<void> {
  const cluster = new SmallCluster(seed);
  const run = new DiskSpaceRun(cluster, new WORKLOADS[store]!(cluster));
  try {
    await settle(cluster.world, run.run(), RUN_MS_MAX);
  } catch (cause) {
    const disks = cluster.servers.map((server) => cluster.describeDisk(server)).join("; ");
    const details = `steps: ${run.history.join(", ")}; MiB on the disks: ${disks}`;
    throw new Error(`Seed ${seed} failed: ${(cause as Error).message} (${details})`, { cause });
  }
}

class DiskSpaceRun {
  readonly history: string[] = [];
  readonly #cluster: SmallCluster;
  readonly #workload: Workload;

  constructor(cluster: SmallCluster, workload: Workload) {
    this.#cluster = cluster;
    this.#workload = workload;
  }

  async run(): Promise<void> {
    const [cluster, workload] = [this.#cluster, this.#workload];
    const { prng, servers } = cluster;
    const steps: Record<string, () => Promise<unknown>> = {
      updates: () => this.#update(prng.range(2, 30)),
      delete: () => this.#require(() => workload.delete()),
      restart: () => cluster.restart(prng.pick(servers), "stop"),
      crash: () => this.#crashDuringWrites(),
      outage: () => this.#outage(),
      backup: () => this.#backup(),
      snapshot: () => cluster.client.triggerSnapshot(),
      otherFiles: () => this.#crowd(),
      ...workload.interruptions,
    };
    for (const [name, write] of Object.entries(workload.writes ?? {})) {
      steps[name] = () => this.#require(write);
    }
    await Promise.all(servers.map((server) => cluster.start(server)));
    await cluster.pause(5_000);
    await workload.prepare();
    await this.#require(() => workload.grow());
    if (cluster.diskBytes > LARGE_DISK_BYTES) await this.#lengthenLog(0.9);
    else if (prng.chance(0.3)) await this.#lengthenLog(prng.pick([0, 0.8]));
    for (let count = 0; count < STEPS; count += 1) {
      if (prng.chance(0.7)) await this.#fill();
      const name = prng.pick(Object.keys(steps));
      this.#note(name);
      await steps[name]!();
      if (workload.repeatShrink !== null) await this.#afterInterruptedShrink();
      await this.#requireCatchUp();
      this.#checkInvariant();
    }
    this.#note("calm");
    await this.#update(Math.min(cluster.diskBytes / 2, 600 * MIB) / WRITE_BYTES);
    await this.#requireCatchUp();
    if (workload.overflow !== undefined) await this.#overflow(workload.overflow);
  }

  /** The state outgrows its disk, maybe beside files that stay. One deletion must make room again. */
  async #overflow(overflow: NonNullable<Workload["overflow"]>): Promise<void> {
    const cluster = this.#cluster;
    const { prng, servers } = cluster;
    this.#note("overflow");
    await overflow.prepare?.();
    const systemBytes = prng.pick([0, 400 * MIB]);
    for (const server of servers) await cluster.addSystemFiles(server, systemBytes);
    let failure: string | null = null;
    while (failure === null) failure = await this.#repeat(overflow.grow);
    if (prng.chance(0.3)) await cluster.restart(cluster.leader, "kill");
    const deletionFailure = await this.#repeat(overflow.delete);
    assert.ok(deletionFailure === null, `Blocked deletion: ${deletionFailure}`);
    if (this.#workload.hasUnknownSize) await cluster.pause(RETRY_MS_MAX);
    failure = await this.#repeat(overflow.grow);
    assert.ok(failure === null, `Blocked writes after a deletion: ${failure}`);
    // Two larger disks have continued without the small one. Only a larger disk helps that node.
    const sizeOf = ({ host }: Server) => host.disk.faults.capacityBytes;
    const small = servers.filter((one) => servers.some((other) => sizeOf(other) > sizeOf(one)));
    if (small.length === 1) small[0]!.host.disk.faults.capacityBytes *= 2;
    // Known fault: with two small disks, one can stay behind too (docs/internals/disk-space.md).
    // The seed 376848 of the keys fails here.
    await this.#requireCatchUp();
  }

  #note(step: string): void {
    this.history.push(step);
    this.#cluster.trace(`== ${step}`);
  }

  async #fill(fullness = 1): Promise<void> {
    const workload = this.#workload;
    this.#note("fill");
    while (workload.fullness < fullness) await this.#require(() => workload.grow());
  }

  /** A long log beside a state below its limit leaves little space for the remaining growth. */
  async #lengthenLog(fullness: number): Promise<void> {
    const { client, diskBytes, prng } = this.#cluster;
    await this.#fill(fullness);
    this.#note("lengthenLog");
    await client.triggerSnapshot();
    await this.#update(prng.range(0, Math.max(30, Math.floor(diskBytes / 12 / WRITE_BYTES))));
  }

  async #update(count: number): Promise<void> {
    for (let done = 0; done < count; done += 1) await this.#require(() => this.#workload.update());
  }

  /** Runs a write that must succeed, and then checks the invariant. */
  async #require(write: Write): Promise<void> {
    const failure = await this.#repeat(write);
    assert.ok(failure === null, `Blocked writes: ${failure}`);
    this.#checkInvariant();
    await this.#cluster.pause(this.#cluster.prng.pick([0, 0, 100, 1_000]));
  }

  /** Returns the last failure if the write has not succeeded in time. */
  async #repeat(write: Write): Promise<string | null> {
    const cluster = this.#cluster;
    const endMs = cluster.nowMs + WAIT_MS_MAX;
    for (;; await cluster.pause(1_000)) {
      const failure = await write();
      if (cluster.nowMs > endMs) return failure ?? "the write took too long";
      if (failure === null) return null;
    }
  }

  #checkInvariant(): void {
    for (const server of this.#cluster.servers) {
      const missing = Math.ceil(this.#missingBytes(server) / MIB);
      assert.ok(missing <= 0, `Next snapshot: node ${server.id} lacks ${missing} MiB for it`);
    }
  }

  /**
   * Returns what the next snapshot lacks after the node has freed all that it can without one. A
   * snapshot that is being written or received is the next one.
   */
  #missingBytes(server: Server): number {
    const cluster = this.#cluster;
    const status = server.running?.status();
    if (status === undefined) return 0;
    const { disk } = server.host;
    const segments = disk.list("/data/log").sort((a, b) => parseInt(a) - parseInt(b));
    const isCovered = (at: number) => parseInt(segments[at + 1] ?? "") <= status.snapshotIndex + 1;
    const logBytes = segments.filter((_, at) => !isCovered(at))
      .reduce((sum, name) => sum + cluster.bytesAt(server, `/data/log/${name}`), 0);
    const usedBytes = logBytes + cluster.bytesAt(server, "/data/spare", /\.spare$/) +
      this.#snapshotBytes(server);
    return usedBytes + this.#workload.neededBytes(server) - disk.faults.capacityBytes;
  }

  #snapshotBytes(server: Server): number {
    const newest = new RegExp(`^0*${server.running!.status().snapshotIndex}-.*\\.snapshot$`);
    return this.#cluster.bytesAt(server, "/data/snapshots", newest);
  }

  async #requireCatchUp(): Promise<void> {
    const cluster = this.#cluster;
    const indexOf = ({ running }: Server) => running!.status().appliedIndex;
    const index = Math.max(...cluster.servers.map(indexOf));
    const endMs = cluster.nowMs + 2 * WAIT_MS_MAX;
    for (const server of cluster.servers) {
      while (indexOf(server) < index) {
        assert.ok(cluster.nowMs < endMs, `Stuck follower: node ${server.id} does not catch up`);
        await cluster.pause(100);
      }
    }
  }

  async #crashDuringWrites(): Promise<void> {
    const cluster = this.#cluster;
    const writes = Promise.all([this.#workload.update(), this.#workload.update()]);
    await cluster.pause(cluster.prng.range(0, 100));
    await cluster.restart(cluster.leader, cluster.prng.pick(["kill", "power_loss"] as const));
    await writes;
  }

  /** A follower misses enough of the log to need a snapshot, which may be much larger than its own. */
  async #outage(): Promise<void> {
    const cluster = this.#cluster;
    const follower = cluster.servers.find((server) => server !== cluster.leader);
    if (follower === undefined) return;
    await cluster.stop(follower, "kill");
    await this.#fill();
    await this.#update(12);
    await cluster.start(follower);
  }

  /** A download keeps its snapshot open during later writes. */
  async #backup(): Promise<void> {
    const download = await this.#cluster.client.openSnapshot();
    await this.#update(this.#cluster.prng.range(2, 12));
    download.close();
  }

  /** Writes may fail while other files exist, but a node must write until its disk is nearly full. */
  async #crowd(): Promise<void> {
    const cluster = this.#cluster;
    const { prng, servers } = cluster;
    let crowded = prng.chance(0.7) ? servers : [prng.pick(servers)];
    // The leader then learns of the shortage only from its followers.
    const sparesLeader = crowded.length > 1 && this.#workload.canAlwaysDelete && prng.chance(0.5);
    if (sparesLeader) crowded = servers.filter((server) => server !== cluster.leader);
    const share = prng.pick([0.3, 2 / 3, 2 / 3, 1]);
    for (const server of crowded) await cluster.crowd(server, share);
    for (let count = prng.range(2, 20); count > 0; count -= 1) {
      const failure = await this.#repeat(() => this.#workload.update());
      if (failure === null) continue;
      const isExcused = crowded.some((server) => this.#mustStopWriting(server));
      assert.ok(isExcused, `Needless rejection: ${failure}`);
      if (this.#workload.canAlwaysDelete && !crowded.some(isNearlyFull)) {
        const deletionFailure = await this.#repeat(() => this.#workload.delete());
        assert.ok(deletionFailure === null, `Blocked deletion: ${deletionFailure}`);
      }
      break;
    }
    for (const server of crowded) await cluster.crowd(server, 0);
    await cluster.pause(prng.pick([0, 1_000]));
    if (this.#workload.hasUnknownSize) await this.#deleteIfAdvised();
  }

  /**
   * A node knows only the size of the last snapshot of typed state. If the state has grown since
   * then, the log can take too much space while other files exist. A deletion must repair that.
   */
  async #deleteIfAdvised(): Promise<void> {
    const cluster = this.#cluster;
    const overdrawn = cluster.servers.filter((server) => this.#missingBytes(server) > 0);
    if (overdrawn.length === 0) return;
    for (const server of overdrawn) {
      const hasGrown = this.#workload.neededBytes(server) > this.#snapshotBytes(server);
      assert.ok(hasGrown, `Next snapshot: the log of node ${server.id} has taken its space`);
    }
    this.#note("deleteAsAdvised");
    await this.#require(() => this.#workload.delete());
    await cluster.pause(RETRY_MS_MAX + WAIT_MS_MAX);
  }

  /** True if the disk is nearly full, or would soon lack a snapshot's space without other files. */
  #mustStopWriting(server: Server): boolean {
    const unnoticedDeletion = this.#workload.hasUnknownSize
      ? Math.max(0, this.#snapshotBytes(server) - this.#workload.neededBytes(server))
      : 0;
    return isNearlyFull(server) ||
      this.#missingBytes(server) + unnoticedDeletion + MARGIN_BYTES > 0;
  }

  /** The application keeps writing. If a snapshot no longer fits, the operator follows the advice. */
  async #afterInterruptedShrink(): Promise<void> {
    const [cluster, workload] = [this.#cluster, this.#workload];
    let failure = await this.#repeat(() => workload.update());
    for (let count = cluster.prng.range(0, 20); count > 0 && failure === null; count -= 1) {
      failure = await this.#repeat(() => workload.update());
    }
    await cluster.pause(3_000);
    failure ??= await this.#repeat(() => workload.update());
    const overdrawn = cluster.servers.filter((server) => this.#missingBytes(server) > 0);
    for (const { id, running } of overdrawn) {
      const notes = running!.status().notes.join("; ");
      assert.match(notes, /VACUUM/, `No advice: the notes of node ${id} are "${notes}"`);
    }
    if (failure === null) {
      // The cluster has continued without a minority. Only a larger disk helps such a node.
      const isMinority = 2 * overdrawn.length < cluster.servers.length;
      assert.ok(isMinority, "Overdrawn quorum: the leader still admits every write");
      for (const { host } of overdrawn) host.disk.faults.capacityBytes *= 2;
      workload.repeatShrink = null;
      return;
    }
    assert.match(failure, /VACUUM/, `No advice: ${failure}`);
    this.#note("repeatShrink");
    const shrinkFailure = await this.#besideRejectedWrites(this.#repeat(workload.repeatShrink!));
    assert.ok(shrinkFailure === null, `No way out: ${shrinkFailure}`);
    await cluster.pause(WAIT_MS_MAX);
  }

  /** An application retries its rejected writes while the operator follows the advice. */
  async #besideRejectedWrites<Result>(step: Promise<Result>): Promise<Result> {
    let isDone = false;
    const retry = async () => {
      while (!isDone && await this.#workload.update() !== null) await this.#cluster.pause(1);
    };
    const [result] = await Promise.all([step.finally(() => isDone = true), retry(), retry()]);
    return result;
  }
}

function isNearlyFull({ host: { disk } }: Server): boolean {
  return disk.usedBytes + MARGIN_BYTES > disk.faults.capacityBytes;
}
