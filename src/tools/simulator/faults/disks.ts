/**
 * Disk faults that do not crash the host by themselves: slow disks, full disks, I/O errors and
 * corruption.
 *
 * @module
 */
import { RefusedError, StorageError } from "../../../base/errors.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { RejoinUnneededError } from "../../../core/storage/repair/rejoin_directory.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { isRefusing, type Rot, type SimulatedNode } from "../cluster/simulated_cluster.ts";
import { calmDisk } from "../world/simulated_disk.ts";
import { SimulatedCrashError } from "../world/simulated_process.ts";
import { crashFor, drawDownMs, drawNode, type FaultScene } from "./fault_scene.ts";

/** Makes a node's fsyncs slow. */
export function slowDisk(scene: FaultScene): void {
  const node = drawNode(scene);
  const { faults } = node.machine.disk;
  const typicalMs = scene.prng.pick([5, 30, 150]);
  scene.note(`slow disk of node ${node.id}, ${typicalMs} ms per sync`);
  faults.syncLatency = { minMs: typicalMs / 4, typicalMs, tailChance: 0.1, tailMs: 10 * typicalMs };
  scene.mend(() => {
    faults.syncLatency = calmDisk().syncLatency;
  });
}

/** Blocks all fsyncs and reads on a node's disk for the duration of the fault. */
export function diskStall(scene: FaultScene): void {
  const node = drawNode(scene);
  scene.note(`disk of node ${node.id} stalls for ${scene.lastsMs} ms`);
  node.machine.disk.stall(scene.lastsMs);
}

/** Makes a node's next fsync fail. The writes that it should have made durable may be lost. */
export function syncError(scene: FaultScene): void {
  const node = drawNode(scene);
  scene.note(`the next sync of node ${node.id} fails`);
  node.machine.disk.failNextSync();
}

/**
 * Makes some of a node's reads or writes fail. A failed write can leave part of its bytes written.
 */
export function diskErrors(scene: FaultScene): void {
  const node = drawNode(scene);
  const { faults } = node.machine.disk;
  const kind = scene.prng.pick(["writeErrorChance", "readErrorChance"] as const);
  scene.note(`${kind === "writeErrorChance" ? "writes" : "reads"} of node ${node.id} fail`);
  faults[kind] = scene.prng.pick([0.01, 0.1]);
  scene.mend(() => {
    faults[kind] = 0;
  });
}

/**
 * Fills the disks of one, two or all nodes, sometimes for a long time. The free space can be
 * negative, as if another process took every freed byte. Deleting files then does not help the
 * node.
 */
export function diskFull(scene: FaultScene): void {
  const { prng, cluster } = scene;
  const count = prng.pick([1, 1, 2, cluster.nodes.length]);
  const nodes = count === 1 ? [drawNode(scene)] : prng.shuffle([...cluster.nodes]).slice(0, count);
  const leftBytes = prng.pick([-200_000, -200_000, 0, 4_096, 65_536, 200_000]);
  const lastsMs = prng.pick([scene.lastsMs, 5_000, 20_000]);
  // Do not fill the witness's disk while a server has corrupt data. A full witness could leave that
  // server as the only voter.
  const isAnyDamaged = cluster.servers.some(({ rot }) => rot !== null);
  if (isAnyDamaged && nodes.some((node) => node === cluster.witness)) return;
  const ids = nodes.map(({ id }) => id).join(", ");
  scene.note(`disks of nodes ${ids} are full for ${lastsMs} ms, ${leftBytes} bytes left`);
  for (const { machine: { disk } } of nodes) {
    disk.faults.capacityBytes = disk.usedBytes + leftBytes;
    scene.after(lastsMs, () => disk.faults.capacityBytes = Infinity);
  }
}

/**
 * Makes the kernel flush unsynced writes early and in any order, so that the next power loss leaves
 * torn writes.
 */
export function earlyWriteBack(scene: FaultScene): void {
  scene.note("kernels write back early");
  for (const { machine } of scene.cluster.nodes) machine.disk.faults.writeBackChance = 0.9;
  scene.mend(() => {
    for (const { machine } of scene.cluster.nodes) {
      machine.disk.faults.writeBackChance = calmDisk().writeBackChance;
    }
  });
}

/**
 * Flips one bit in a node's log or hard state on disk. Usually also restarts the node, so that it
 * detects the corruption.
 *
 * The node must either repair the byte from a second copy and report the repair, or refuse to
 * start. It must never serve corrupt data. The fault never corrupts more nodes than the quorum can
 * tolerate, so the cluster stays available.
 */
export function bitRot(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const node = prng.pick(cluster.nodes);
  const rot = drawRot(scene, node);
  // Do not corrupt a node that is already corrupt, or that has lost its data and is not a voter
  // again yet.
  if (rot === null || !canSpare(scene) || node.rot !== null || node.lost) return;
  if (cluster.mayBeOnlyCopy(node)) return;
  if (prng.chance(0.8)) crashFor(scene, node, { kind: "kill", downMs: prng.range(10, 100) });
  scene.note(`bit flip on the disk of node ${node.id}: ${rot.path} at ${rot.offset}`);
  node.machine.disk.corrupt(rot);
  node.rot = rot;
  const getsBack = prng.chance(0.5);
  scene.mend(() => {
    // Undo the flip only if the node refused to start. A running node may have overwritten the byte
    // since.
    if (!getsBack || !isRefusing(node) || node.rot !== rot) return;
    scene.note(`the bit flip on node ${node.id} is undone`);
    node.machine.disk.corrupt(rot);
    node.rot = null;
    cluster.start(node);
  });
}

/** Returns true if the cluster would still have a quorum after losing one more node. */
function canSpare({ cluster }: FaultScene): boolean {
  return cluster.hasFormed && cluster.spareCount > 0;
}

function drawRot({ prng }: FaultScene, node: SimulatedNode): Rot | null {
  const { disk } = node.machine;
  const mask = 1 << prng.range(0, 7);
  const isLog = prng.chance(0.85);
  const names = isLog ? disk.list(`${node.dataPath}/log`) : ["../hard_state"];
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

/**
 * Interval at which the simulated operator checks the node. Also the delay before a failed repair
 * is retried.
 */
const LOOK_EVERY_MS = 50;

/**
 * File offset of the second copy of the hard state, and the minimum number of bytes that each copy
 * uses.
 */
const SECOND_COPY = 4096;
const COPY_BYTES = 32;

/** Approximate size of the last unit (one checksummed write) in a log segment. */
const END_BYTES = 200;

/**
 * Permanently corrupts a node's data, and then repairs the node from its peers.
 *
 * Bits in the log or the hard state flip while the node is down, which can destroy its votes or
 * acknowledged entries. The node must either refuse to start, or start with all its data. If it
 * refuses, a simulated operator runs `raft recover rejoin` until the command succeeds, and then
 * starts the node. The node is then a new instance, which neither votes nor counts towards a quorum
 * until the cluster promotes it.
 *
 * Only one member is in this state at a time, and no other member loses data until it is a voter
 * again. So every committed entry remains in the logs of enough other members.
 */
export function damagedRejoin(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const node = drawNode(scene);
  const kind = prng.pick(["kill", "power_loss"] as const);
  const downMs = drawDownMs(scene);
  // Times after which a power loss interrupts the operator's repair command, one for each
  // interrupted attempt.
  const cutsMs = Array.from({ length: prng.pick([0, 0, 1, 3]) }, () => 4 * prng.fraction());
  if (!canLose(scene, node)) return;
  scene.note(`${kind} of node ${node.id}, whose data is corrupted while it is down`);
  cluster.crash(node, kind);
  const damage = drawDamage(scene, node);
  for (const rot of damage) node.machine.disk.corrupt(rot);
  node.rot = damage[0] ?? null;
  node.lost = node.rot !== null;
  cluster.startAfter(node, downMs);
  if (node.lost) new Operator(scene, node, cutsMs).look();
}

/**
 * Returns true if this voter can safely lose its data: a quorum remains without it, and no other
 * node has lost data.
 */
function canLose({ cluster }: FaultScene, node: SimulatedNode): boolean {
  const member = node.running?.status().members.find(({ id }) => id === node.id);
  return cluster.hasFormed && cluster.spareCount > 0 && node.up && node.rot === null &&
    member?.voter === true && !cluster.nodes.some(({ lost }) => lost) &&
    !cluster.mayBeOnlyCopy(node);
}

/**
 * Picks one bit to flip in the log, or one bit in each copy of the hard state. A flip never turns a
 * byte into zero, which could look like unwritten space.
 */
function drawDamage({ prng }: FaultScene, node: SimulatedNode): Rot[] {
  const { disk } = node.machine;
  const directory = `${node.dataPath}/log`;
  const segments = disk.list(directory).filter((name) => name.endsWith(".segment"));
  const isHardState = segments.length === 0 || prng.chance(0.2);
  // Often corrupt the last write in the log. No later write proves that it was complete, so this
  // corruption is the hardest to distinguish from a torn write.
  const isEnd = prng.chance(0.5);
  const segment = isEnd ? segments.at(-1) : prng.pick(segments);
  const path = isHardState ? `${node.dataPath}/hard_state` : `${directory}/${segment}`;
  const content = disk.content(path) ?? new Uint8Array(0);
  const used = content.findLastIndex((byte) => byte !== 0) + 1;
  if (used === 0) return [];
  const places = isHardState
    ? [0, SECOND_COPY].map((start) => start + prng.range(0, COPY_BYTES - 1))
    : [isEnd ? Math.max(0, used - prng.range(1, END_BYTES)) : prng.range(0, used - 1)];
  return places.map((offset) => {
    const byte = content[offset]!;
    const masks = Array.from({ length: 8 }, (_, bit) => 1 << bit).filter((mask) => mask !== byte);
    return { path, offset, mask: prng.pick(masks), mayHide: false };
  });
}

/** A simulated operator who repairs a corrupt node until it runs again. */
class Operator {
  readonly #scene: FaultScene;
  readonly #node: SimulatedNode;
  /**
   * For each upcoming repair attempt, the time in milliseconds after which a power loss interrupts
   * it.
   */
  readonly #cutsMs: number[];
  #isDue = false;

  constructor(scene: FaultScene, node: SimulatedNode, cutsMs: number[]) {
    this.#scene = scene;
    this.#node = node;
    this.#cutsMs = cutsMs;
    scene.mend(() => void (this.#isDue = true));
  }

  /**
   * Checks the node and starts the repair if it is due. Otherwise checks again later, even after
   * fault injection has stopped.
   */
  look(): void {
    const node = this.#node;
    if (node.up && node.running !== null) {
      this.#scene.note(`node ${node.id} is running: the corruption had no effect`);
      node.rot = null;
      node.lost = false;
    } else if (this.#isDue && isRefusing(node)) void this.#rejoin();
    else this.#lookLater();
  }

  #lookLater(): void {
    this.#scene.world.scheduler.schedule(() => this.look(), LOOK_EVERY_MS);
  }

  /** Runs `raft recover rejoin` once. Schedules a retry if the command fails or is interrupted. */
  async #rejoin(): Promise<void> {
    const { cluster, note, world } = this.#scene;
    const node = this.#node;
    note(`raft recover rejoin on node ${node.id}`);
    node.inRepair = true;
    const runtime = node.machine.boot();
    let isOver = false;
    const end = (): void => {
      if (!isOver) this.#lookLater();
      isOver = true;
      node.inRepair = false;
    };
    runtime.process.onCrash(end);
    const cutMs = this.#cutsMs.pop();
    if (cutMs !== undefined) {
      world.scheduler.schedule(() => runtime.process.crash("power_loss"), cutMs);
    }
    try {
      await cluster.setUpAnew(node, runtime);
    } catch (error) {
      if (!runtime.process.alive || isOver) return;
      const isUnneeded = error instanceof RejoinUnneededError;
      if (!isPassing(error) && !isUnneeded) cluster.defects.push(explained(error, node));
      runtime.process.crash("kill");
      // No repair is needed if a delayed disk write has overwritten the corrupt byte. Start the
      // node with its existing data.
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

/** Returns true if the error is transient, so that a retry may succeed. */
function isPassing(error: unknown): boolean {
  return error instanceof FileError || error instanceof StorageError ||
    error instanceof SimulatedCrashError;
}

function explained(error: unknown, { id }: SimulatedNode): unknown {
  if (!(error instanceof RefusedError)) return error;
  const message = `node ${id} rejects its data and cannot rejoin: ${error.message}`;
  return new PropertyViolation("Recovery", message);
}
