/**
 * Faults that start before the health verdict is computed, and stay active while the replays test
 * that verdict (see run_health.ts).
 */
import { WITNESS_LOOK_MS, WITNESS_PROBE_MS, WITNESS_PROBE_STALL_MS } from "../../../base/limits.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import type { FleetMachine } from "../fleet/fleet_machine.ts";
import { calmDisk, type DiskCallKind } from "../world/simulated_disk.ts";
import type { HealthScene } from "./health_scene.ts";

/** Five election timeouts. A node closes a connection after three without a keepalive. */
export const DETECTION_MS = 7_500;

const FOREVER_MS = 3_600_000;

/** Two values of this size fill a log segment, so that the node needs more disk space. */
const LARGE_VALUE_BYTES = 40_000;

const WRITING_CALLS: readonly DiskCallKind[] = ["open", "write", "truncate", "reserve", "rename"];

export interface LastingFault {
  readonly name: string;
  readonly isHiddenFromLeader: boolean;
  readonly fits: (scene: HealthScene) => boolean;
  /**
   * Starts the fault and waits until the nodes can have detected it. Resolves with a function that
   * undoes the fault, or with null if it cannot be undone.
   */
  readonly begin: (scene: HealthScene) => Promise<(() => void) | null>;
}

const hasVoter = ({ voters }: HealthScene): boolean => voters.length > 0;

/** Slows every fsync, but not enough to count as a stalled disk. Returns an undo function. */
export function slowDown(scene: HealthScene, { name, machine }: FleetMachine): () => void {
  const typicalMs = scene.prng.pick([100, 400, 1_200]);
  scene.note(`a sync on ${name} takes up to ${typicalMs} ms`);
  const { faults } = machine.disk;
  faults.syncLatency = { minMs: typicalMs / 2, typicalMs, tailChance: 0, tailMs: 0 };
  return () => faults.syncLatency = calmDisk().syncLatency;
}

async function cut(
  scene: HealthScene,
  [from, to]: readonly [readonly FleetMachine[], readonly FleetMachine[]],
): Promise<() => void> {
  const { network } = scene.fleet.world;
  const links = { from: from.map(({ host }) => host), to: to.map(({ host }) => host) };
  const bothWays = scene.prng.chance(0.8);
  scene.note(`no packets from ${links.from} to ${links.to}${bothWays ? " or back" : ""}`);
  network.cut({ ...links, bothWays });
  await scene.pass(DETECTION_MS);
  return () => network.mend(links);
}

function followersOf({ voters, leader }: HealthScene): FleetMachine[] {
  return voters.filter((one) => one !== leader);
}

function witnessOf({ voters }: HealthScene): FleetMachine | undefined {
  return voters.find(({ identity }) => identity?.isWitness === true);
}

export const lastingFaults: readonly LastingFault[] = [
  {
    name: "node_down",
    isHiddenFromLeader: false,
    fits: hasVoter,
    async begin(scene) {
      const victim = scene.prng.pick(scene.voters);
      const kind = scene.prng.pick(["kill", "power_loss"] as const);
      scene.crash(victim, kind);
      // Peers detect a killed process immediately, because their connections close.
      if (kind === "power_loss") await scene.pass(DETECTION_MS);
      return () => victim.start();
    },
  },
  {
    name: "node_paused",
    isHiddenFromLeader: false,
    fits: hasVoter,
    async begin(scene) {
      const { name, machine } = scene.prng.pick(scene.voters);
      const runtime = machine.runtime!;
      scene.note(`${name} is paused`);
      runtime.process.pause();
      await scene.pass(DETECTION_MS);
      return () => runtime.process.resume();
    },
  },
  {
    name: "partition",
    isHiddenFromLeader: false,
    fits: hasVoter,
    begin(scene) {
      const machines = scene.prng.shuffle([...scene.fleet.machines]);
      const minority = machines.splice(0, scene.prng.range(1, machines.length >> 1));
      scene.partitions.push(minority.map(({ host }) => host));
      return cut(scene, [minority, machines]);
    },
  },
  {
    name: "follower_link_cut",
    isHiddenFromLeader: true,
    fits: (scene) => followersOf(scene).length >= 2,
    begin(scene) {
      const [one, ...others] = scene.prng.shuffle(followersOf(scene));
      return cut(scene, [[one!], others.slice(0, scene.prng.range(1, others.length))]);
    },
  },
  {
    name: "leader_link_cut",
    isHiddenFromLeader: true,
    fits: (scene) => scene.leader !== undefined && followersOf(scene).length > 0,
    begin: (scene) => cut(scene, [[scene.leader!], [scene.prng.pick(followersOf(scene))]]),
  },
  {
    name: "disk_slow",
    isHiddenFromLeader: false,
    fits: hasVoter,
    begin: (scene) => Promise.resolve(slowDown(scene, scene.prng.pick(scene.voters))),
  },
  {
    name: "disk_stalled",
    isHiddenFromLeader: true,
    fits: hasVoter,
    async begin(scene) {
      const victim = scene.prng.pick(scene.voters);
      scene.note(`the disk of ${victim.name} stalls`);
      victim.machine.disk.stall(FOREVER_MS);
      const isWitness = victim === witnessOf(scene);
      await scene.pass(DETECTION_MS + (isWitness ? WITNESS_PROBE_STALL_MS : 0));
      return null;
    },
  },
  {
    name: "disk_full",
    isHiddenFromLeader: true,
    fits: hasVoter,
    async begin(scene) {
      const victim = scene.prng.pick(scene.voters);
      const { faults } = victim.machine.disk;
      const writer = scene.writer!;
      scene.note(`the disk of ${victim.name} is full`);
      faults.capacityBytes = 0;
      const { valueBytes, acknowledgedCount } = writer;
      writer.valueBytes = LARGE_VALUE_BYTES;
      await scene.waitFor(() => writer.acknowledgedCount > acknowledgedCount + 4, 2 * DETECTION_MS);
      writer.valueBytes = valueBytes;
      if (victim === witnessOf(scene)) await scene.pass(WITNESS_LOOK_MS);
      return () => faults.capacityBytes = Infinity;
    },
  },
  {
    name: "witness_read_only",
    isHiddenFromLeader: true,
    fits: (scene) => witnessOf(scene) !== undefined,
    async begin(scene) {
      const { name, machine: { disk: { faults } } } = witnessOf(scene)!;
      const { onCall } = faults;
      scene.note(`the file system of ${name} is read-only`);
      faults.onCall = ({ kind, path }) =>
        WRITING_CALLS.includes(kind) ? new FileError("EROFS", path, "Read-only file system") : "ok";
      await scene.pass(2 * WITNESS_PROBE_MS);
      return () => faults.onCall = onCall;
    },
  },
];
