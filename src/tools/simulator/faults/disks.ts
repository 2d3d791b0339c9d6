/**
 * Faults of disks that do not end the machine by themselves: late, full, failing and rotten ones.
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

/** Syncs take long. */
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

/** No sync and no read is answered for a while. */
export function diskStall(scene: FaultScene): void {
  const node = drawNode(scene);
  scene.note(`disk of node ${node.id} stalls for ${scene.lastsMs} ms`);
  node.machine.disk.stall(scene.lastsMs);
}

/** The next sync fails: what it was to make durable may be lost. */
export function syncError(scene: FaultScene): void {
  const node = drawNode(scene);
  scene.note(`the next sync of node ${node.id} fails`);
  node.machine.disk.failNextSync();
}

/** Some writes fail with part of their bytes written, some reads fail. */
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
 * Disks are full for a while, perhaps a long one: one node's, some nodes', or all. Whoever filled
 * them may have more than what is free: then what a node removes gives it no room.
 */
export function diskFull(scene: FaultScene): void {
  const { prng, cluster } = scene;
  const count = prng.pick([1, 1, 2, cluster.nodes.length]);
  const nodes = count === 1 ? [drawNode(scene)] : prng.shuffle([...cluster.nodes]).slice(0, count);
  const leftBytes = prng.pick([-200_000, -200_000, 0, 4_096, 65_536, 200_000]);
  const lastsMs = prng.pick([scene.lastsMs, 5_000, 20_000]);
  // A full witness might leave a server as the only voter whose data are damaged.
  const isAnyDamaged = cluster.servers.some(({ rot }) => rot !== null);
  if (isAnyDamaged && nodes.some((node) => node === cluster.witness)) return;
  const ids = nodes.map(({ id }) => id).join(", ");
  scene.note(`disks of nodes ${ids} are full for ${lastsMs} ms, ${leftBytes} bytes left`);
  for (const { machine: { disk } } of nodes) {
    disk.faults.capacityBytes = disk.usedBytes + leftBytes;
    scene.after(lastsMs, () => disk.faults.capacityBytes = Infinity);
  }
}

/** The kernel writes back early and in any order: the next loss of power tears what is written. */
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
 * Flips a bit of the log, or of the hard state, mostly with a restart that will find it.
 *
 * A bit of a file flips at rest. The node has a second copy of the byte, mends it and says so, or
 * refuses to start: it never serves what it cannot trust. There are never more such nodes than a
 * quorum can spare, so the others go on.
 */
export function bitRot(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const node = prng.pick(cluster.nodes);
  const rot = drawRot(scene, node);
  // One that has lost its data and does not vote again yet has its share of trouble.
  if (rot === null || !canSpare(scene) || node.rot !== null || node.lost) return;
  if (cluster.mayBeOnlyCopy(node)) return;
  if (prng.chance(0.8)) crashFor(scene, node, { kind: "kill", downMs: prng.range(10, 100) });
  scene.note(`bit flip on the disk of node ${node.id}: ${rot.path} at ${rot.offset}`);
  node.machine.disk.corrupt(rot);
  node.rot = rot;
  const getsBack = prng.chance(0.5);
  scene.mend(() => {
    // Only where the node has written nothing since: else the byte may be another one by now.
    if (!getsBack || !isRefusing(node) || node.rot !== rot) return;
    scene.note(`the bit flip on node ${node.id} is undone`);
    node.machine.disk.corrupt(rot);
    node.rot = null;
    cluster.start(node);
  });
}

/** Whether a quorum is left with one node fewer. */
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

/** How often the operator looks at the node, and the pause after a try that has failed. */
const LOOK_EVERY_MS = 50;

/** Where the second copy of the hard state starts, and how much of each is in use at least. */
const SECOND_COPY = 4096;
const COPY_BYTES = 32;

/** About the size of the last unit. */
const END_BYTES = 200;

/**
 * Damages a node for good, and mends it from its peers.
 *
 * What a node has promised is lost: bits of its log or of its hard state flip while it is down. It
 * must refuse to start, or start with all that it had. Where it refuses, the operator runs what
 * `raft recover rejoin` runs, as often as it takes, and starts it again: as another instance, which
 * votes and counts for nothing until the others have made it a voter.
 *
 * There is one such member at a time, and no other one is lost before it votes again: then all that
 * was ever committed is in the logs of enough others.
 */
export function damagedRejoin(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const node = drawNode(scene);
  const kind = prng.pick(["kill", "power_loss"] as const);
  const downMs = drawDownMs(scene);
  // Also the operator's command may be cut short.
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

/** Whether a quorum is left without this voter, and nobody else has lost anything. */
function canLose({ cluster }: FaultScene, node: SimulatedNode): boolean {
  const member = node.running?.status().members.find(({ id }) => id === node.id);
  return cluster.hasFormed && cluster.spareCount > 0 && node.up && node.rot === null &&
    member?.voter === true && !cluster.nodes.some(({ lost }) => lost) &&
    !cluster.mayBeOnlyCopy(node);
}

/** A bit of the log, or one in both copies of the hard state; none turns a byte into a zero. */
function drawDamage({ prng }: FaultScene, node: SimulatedNode): Rot[] {
  const { disk } = node.machine;
  const directory = `${node.dataPath}/log`;
  const segments = disk.list(directory).filter((name) => name.endsWith(".segment"));
  const isHardState = segments.length === 0 || prng.chance(0.2);
  // Damage of the last unit, which nothing behind it proves, is the hardest to tell from a crash.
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

/** Whoever looks after a damaged node until it runs again. */
class Operator {
  readonly #scene: FaultScene;
  readonly #node: SimulatedNode;
  /** After how long the next tries of the command are cut short, in milliseconds. */
  readonly #cutsMs: number[];
  #isDue = false;

  constructor(scene: FaultScene, node: SimulatedNode, cutsMs: number[]) {
    this.#scene = scene;
    this.#node = node;
    this.#cutsMs = cutsMs;
    scene.mend(() => void (this.#isDue = true));
  }

  /** Does what is to be done, now or later: also when the time of faults is over. */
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

  /** Runs the command once; where it does not come to its end, it is run again. */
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
      // What rotted was written anew, as the disk was late with it: the node is to start as it is.
      if (isUnneeded) cluster.start(node);
      return;
    }
    if (isOver) return;
    isOver = true;
    // What the command has reported to be done is durable.
    node.machine.crash("power_loss");
    node.inRepair = false;
    cluster.startRejoined(node);
  }
}

/** Whether the same may go well the next time. */
function isPassing(error: unknown): boolean {
  return error instanceof FileError || error instanceof StorageError ||
    error instanceof SimulatedCrashError;
}

function explained(error: unknown, { id }: SimulatedNode): unknown {
  if (!(error instanceof RefusedError)) return error;
  const message = `node ${id} rejects its data and cannot rejoin: ${error.message}`;
  return new PropertyViolation("Recovery", message);
}
