/**
 * Disk faults that do not crash the host by themselves: slow disks, full disks, I/O errors and
 * corruption.
 *
 * @module
 */
import { RefusedError, StorageError } from "../../../base/errors.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { RejoinUnneededError } from "../../../server/repair/rejoin_directory.ts";
import { isFileMissing } from "../../../core/storage/storage_errors.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import {
  type Corruption,
  isDownFromCorruption,
  type SimulatedNode,
} from "../cluster/simulated_cluster.ts";
import { healthyDisk } from "../world/simulated_disk.ts";
import { SimulatedCrashError } from "../world/simulated_process.ts";
import { crashFor, drawDownMs, drawNode, type FaultContext } from "./fault_context.ts";

export function slowDisk(fault: FaultContext): void {
  const node = drawNode(fault);
  const { faults } = node.machine.disk;
  const typicalMs = fault.prng.pick([5, 30, 150]);
  fault.addToTimeline(`slow disk of node ${node.id}, ${typicalMs} ms per sync`);
  faults.syncLatency = { minMs: typicalMs / 4, typicalMs, tailChance: 0.1, tailMs: 10 * typicalMs };
  fault.onEnd(() => faults.syncLatency = healthyDisk().syncLatency);
}

export function diskStall(fault: FaultContext): void {
  const node = drawNode(fault);
  fault.addToTimeline(`disk of node ${node.id} stalls for ${fault.lastsMs} ms`);
  node.machine.disk.stall(fault.lastsMs);
}

/**
 * Makes a node's next fsync fail. The writes that the failed fsync should have made durable may be
 * lost.
 */
export function syncError(fault: FaultContext): void {
  const node = drawNode(fault);
  fault.addToTimeline(`the next sync of node ${node.id} fails`);
  node.machine.disk.failNextSync();
}

/**
 * Makes random reads or writes of a node's disk fail. A failed write can leave part of its bytes
 * written.
 */
export function diskErrors(fault: FaultContext): void {
  const node = drawNode(fault);
  const { faults } = node.machine.disk;
  const kind = fault.prng.pick(["writeErrorChance", "readErrorChance"] as const);
  fault.addToTimeline(
    `${kind === "writeErrorChance" ? "writes" : "reads"} of node ${node.id} fail`,
  );
  faults[kind] = fault.prng.pick([0.01, 0.1]);
  fault.onEnd(() => faults[kind] = 0);
}

/**
 * Fills the disks of one or more nodes for a while. The free space can be negative, as if another
 * process took every freed byte. Deleting files then does not help the node.
 */
export function diskFull(fault: FaultContext): void {
  const { prng, cluster } = fault;
  const count = prng.pick([1, 1, 2, cluster.nodes.length]);
  const nodes = count === 1 ? [drawNode(fault)] : prng.shuffle([...cluster.nodes]).slice(0, count);
  const leftBytes = prng.pick([-200_000, -200_000, 0, 4_096, 65_536, 200_000]);
  const lastsMs = prng.pick([fault.lastsMs, 5_000, 20_000]);
  // A full witness cannot cover for a server with corrupt data.
  const isAnyDamaged = cluster.servers.some(({ corruption }) => corruption !== null);
  if (isAnyDamaged && nodes.some((node) => node === cluster.witness)) return;
  const ids = nodes.map(({ id }) => id).join(", ");
  fault.addToTimeline(`disks of nodes ${ids} are full for ${lastsMs} ms, ${leftBytes} bytes left`);
  for (const { machine: { disk } } of nodes) {
    disk.faults.capacityBytes = disk.usedBytes + leftBytes;
    fault.after(lastsMs, () => disk.faults.capacityBytes = Infinity);
  }
}

/**
 * Makes the kernel flush unsynced writes early and in any order, so that the next power loss leaves
 * torn writes.
 */
export function earlyWriteBack(fault: FaultContext): void {
  fault.addToTimeline("kernels write back early");
  for (const { machine } of fault.cluster.nodes) machine.disk.faults.writeBackChance = 0.9;
  fault.onEnd(() => {
    for (const { machine } of fault.cluster.nodes) {
      machine.disk.faults.writeBackChance = healthyDisk().writeBackChance;
    }
  });
}

/**
 * Flips one bit in a node's log or hard state, and usually restarts the node. The node must either
 * repair the byte from a second copy and report the repair, or refuse to start. The fault never
 * corrupts more nodes than the quorum can tolerate.
 */
export function flipBit(fault: FaultContext): void {
  const { cluster, prng } = fault;
  const node = prng.pick(cluster.nodes);
  const corruption = drawBitFlip(fault, node);
  if (corruption === null || !toleratesNodeLoss(fault)) return;
  if (node.corruption !== null || node.lost) return;
  if (cluster.mayBeIndispensable(node)) return;
  if (prng.chance(0.8)) crashFor(fault, node, { kind: "kill", downMs: prng.range(10, 100) });
  fault.addToTimeline(
    `bit flip on the disk of node ${node.id}: ${corruption.path} at ${corruption.offset}`,
  );
  node.machine.disk.corrupt(corruption);
  node.corruption = corruption;
  const isUndone = prng.chance(0.5);
  fault.onEnd(() => {
    // Undo the flip only if the node refused to start. A running node may have overwritten the byte
    // since.
    if (!isUndone || !isDownFromCorruption(node) || node.corruption !== corruption) return;
    fault.addToTimeline(`the bit flip on node ${node.id} is undone`);
    node.machine.disk.corrupt(corruption);
    node.corruption = null;
    cluster.start(node);
  });
}

function toleratesNodeLoss({ cluster }: FaultContext): boolean {
  return cluster.hasFormed && cluster.spareCount > 0;
}

/** Returns the names in a node's log directory, which a new member may not have created yet. */
function listLog({ machine, dataPath }: SimulatedNode): string[] {
  try {
    return machine.disk.list(`${dataPath}/log`);
  } catch (error) {
    if (isFileMissing(error)) return [];
    throw error;
  }
}

function drawBitFlip({ prng }: FaultContext, node: SimulatedNode): Corruption | null {
  const { disk } = node.machine;
  const mask = 1 << prng.range(0, 7);
  const isLog = prng.chance(0.85);
  const names = isLog ? listLog(node) : ["../hard_state"];
  const name = names.length === 0 ? "" : prng.pick(names);
  const path = isLog ? `${node.dataPath}/log/${name}` : `${node.dataPath}/hard_state`;
  const content = name === "" ? null : disk.content(path);
  if (content === null) return null;
  let used = content.length;
  while (used > 0 && content[used - 1] === 0) used -= 1;
  if (used === 0) return null;
  const offset = prng.range(0, used - 1);
  return { path, offset, mask, mayHide: content[offset] === mask };
}

const POLL_MS = 50;

/**
 * File offset of the second copy of the hard state, and the minimum number of bytes that each copy
 * uses.
 */
const SECOND_COPY = 4096;
const COPY_BYTES = 32;

/** Approximate size of the last unit (one checksummed write) in a log segment. */
const END_BYTES = 200;

/**
 * Permanently corrupts the log or the hard state of a node while it is down. The node must either
 * start with all its data or refuse to start. If it refuses, a simulated operator runs `raft
 * recover rejoin`, and the node returns as a new instance without a vote.
 *
 * No other member loses data until the node is a voter again, so every committed entry remains on
 * enough members.
 */
export function damagedRejoin(fault: FaultContext): void {
  const { cluster, prng } = fault;
  const node = drawNode(fault);
  const kind = prng.pick(["kill", "power_loss"] as const);
  const downMs = drawDownMs(fault);
  // The times after which a power loss interrupts each attempt to repair the node.
  const cutsMs = Array.from({ length: prng.pick([0, 0, 1, 3]) }, () => 4 * prng.fraction());
  if (!canLoseVoterData(fault, node)) return;
  fault.addToTimeline(`${kind} of node ${node.id}, whose data is corrupted while it is down`);
  cluster.crash(node, kind);
  const damage = drawDamage(fault, node);
  for (const corruption of damage) node.machine.disk.corrupt(corruption);
  node.corruption = damage[0] ?? null;
  node.lost = node.corruption !== null;
  cluster.startAfter(node, downMs);
  if (node.lost) new RepairOperator(fault, node, cutsMs).poll();
}

/** Returns true if a quorum remains without this voter, and no other node has lost data. */
function canLoseVoterData({ cluster }: FaultContext, node: SimulatedNode): boolean {
  const member = node.running?.status().members.find(({ id }) => id === node.id);
  return cluster.hasFormed && cluster.spareCount > 0 && node.up && node.corruption === null &&
    member?.voter === true && !cluster.nodes.some(({ lost }) => lost) &&
    !cluster.mayBeIndispensable(node);
}

/**
 * Picks one bit to flip in the log, or one bit in each copy of the hard state. A flip never turns a
 * byte into zero, which could look like unwritten space.
 */
function drawDamage({ prng }: FaultContext, node: SimulatedNode): Corruption[] {
  const { disk } = node.machine;
  const directory = `${node.dataPath}/log`;
  const segments = disk.list(directory).filter((name) => name.endsWith(".segment"));
  const isHardState = segments.length === 0 || prng.chance(0.2);
  // Corruption of the last write in the log is the hardest to distinguish from a torn write.
  const isEnd = prng.chance(0.5);
  const segment = isEnd ? segments.at(-1) : prng.pick(segments);
  const path = isHardState ? `${node.dataPath}/hard_state` : `${directory}/${segment}`;
  const content = disk.content(path) ?? new Uint8Array(0);
  const used = content.findLastIndex((byte) => byte !== 0) + 1;
  if (used === 0) return [];
  const offsets = isHardState
    ? [0, SECOND_COPY].map((start) => start + prng.range(0, COPY_BYTES - 1))
    : [isEnd ? Math.max(0, used - prng.range(1, END_BYTES)) : prng.range(0, used - 1)];
  return offsets.map((offset) => {
    const byte = content[offset]!;
    const masks = Array.from({ length: 8 }, (_, bit) => 1 << bit).filter((mask) => mask !== byte);
    return { path, offset, mask: prng.pick(masks), mayHide: false };
  });
}

/** A simulated operator who repairs a corrupt node until it runs again. */
class RepairOperator {
  readonly #fault: FaultContext;
  readonly #node: SimulatedNode;
  readonly #interruptionDelaysMs: number[];
  #isRejoinDue = false;

  constructor(fault: FaultContext, node: SimulatedNode, cutsMs: number[]) {
    this.#fault = fault;
    this.#node = node;
    this.#interruptionDelaysMs = cutsMs;
    fault.onEnd(() => void (this.#isRejoinDue = true));
  }

  /** Polls the node until its repair is due, even after fault injection has stopped. */
  poll(): void {
    const node = this.#node;
    if (node.up && node.running !== null) {
      this.#fault.addToTimeline(`node ${node.id} is running: the corruption had no effect`);
      node.corruption = null;
      node.lost = false;
    } else if (this.#isRejoinDue && isDownFromCorruption(node)) void this.#rejoin();
    else this.#pollLater();
  }

  #pollLater(): void {
    this.#fault.world.scheduler.schedule(() => this.poll(), POLL_MS);
  }

  /** Runs `raft recover rejoin` once. Schedules a retry if the command fails or is interrupted. */
  async #rejoin(): Promise<void> {
    const { cluster, addToTimeline, world } = this.#fault;
    const node = this.#node;
    addToTimeline(`raft recover rejoin on node ${node.id}`);
    node.inRepair = true;
    const runtime = node.machine.boot();
    let isOver = false;
    const end = (): void => {
      if (!isOver) this.#pollLater();
      isOver = true;
      node.inRepair = false;
    };
    runtime.process.onCrash(end);
    const cutMs = this.#interruptionDelaysMs.pop();
    if (cutMs !== undefined) {
      world.scheduler.schedule(() => runtime.process.crash("power_loss"), cutMs);
    }
    try {
      await cluster.resetDirectory(node, runtime);
    } catch (error) {
      if (!runtime.process.alive || isOver) return;
      const isUnneeded = error instanceof RejoinUnneededError;
      if (!isTransient(error) && !isUnneeded) cluster.defects.push(toDefect(error, node));
      runtime.process.crash("kill");
      // A delayed disk write has overwritten the corrupt byte, so no repair is needed.
      if (isUnneeded) cluster.start(node);
      return;
    }
    if (isOver) return;
    isOver = true;
    // Cut the power to verify that the command's changes are durable when it reports success.
    node.machine.crash("power_loss");
    node.inRepair = false;
    cluster.startRejoined(node);
  }
}

function isTransient(error: unknown): boolean {
  return error instanceof FileError || error instanceof StorageError ||
    error instanceof SimulatedCrashError;
}

function toDefect(error: unknown, { id }: SimulatedNode): unknown {
  if (!(error instanceof RefusedError)) return error;
  const message = `node ${id} rejects its data and cannot rejoin: ${error.message}`;
  return new PropertyViolation("Recovery", message);
}
