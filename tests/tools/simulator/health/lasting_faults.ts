/**
 * Faults that start before the health verdict is computed, and stay active while the replays test
 * that verdict (see run_health.ts).
 */
import {
  WITNESS_POLL_MS,
  WITNESS_PROBE_MS,
  WITNESS_PROBE_STALL_MS,
} from "../../../../src/base/limits.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import type { FleetMachine } from "../../../../src/tools/simulator/fleet/fleet_machine.ts";
import {
  type DiskCallKind,
  healthyDisk,
} from "../../../../src/tools/simulator/world/simulated_disk.ts";
import type { HealthContext } from "./health_context.ts";

/** Five election timeouts. A node closes a connection after three without a keepalive. */
export const DETECTION_MS = 7_500;

const FOREVER_MS = 3_600_000;

/** Two values of this size fill a log segment, so that the node needs more disk space. */
const LARGE_VALUE_BYTES = 40_000;

const WRITING_CALLS: readonly DiskCallKind[] = ["open", "write", "truncate", "reserve", "rename"];

export interface LastingFault {
  readonly name: string;
  readonly isHiddenFromLeader: boolean;
  readonly fits: (ctx: HealthContext) => boolean;
  /**
   * Starts the fault and waits until the nodes can have detected it. Resolves with a function that
   * undoes the fault, or with null if it cannot be undone.
   */
  readonly begin: (ctx: HealthContext) => Promise<(() => void) | null>;
}

const hasVoter = ({ voters }: HealthContext): boolean => voters.length > 0;

/** Slows every fsync, but not enough to count as a stalled disk. Returns an undo function. */
export function slowDown(ctx: HealthContext, { name, machine }: FleetMachine): () => void {
  const typicalMs = ctx.prng.pick([100, 400, 1_200]);
  ctx.note(`a sync on ${name} takes up to ${typicalMs} ms`);
  const { faults } = machine.disk;
  faults.syncLatency = { minMs: typicalMs / 2, typicalMs, tailChance: 0, tailMs: 0 };
  return () => faults.syncLatency = healthyDisk().syncLatency;
}

async function cut(
  ctx: HealthContext,
  [from, to]: readonly [readonly FleetMachine[], readonly FleetMachine[]],
): Promise<() => void> {
  const { network } = ctx.fleet.world;
  const links = { from: from.map(({ host }) => host), to: to.map(({ host }) => host) };
  const bothWays = ctx.prng.chance(0.8);
  ctx.note(`no packets from ${links.from} to ${links.to}${bothWays ? " or back" : ""}`);
  network.cut({ ...links, bothWays });
  await ctx.runFor(DETECTION_MS);
  return () => network.mend(links);
}

function followersOf({ voters, leader }: HealthContext): FleetMachine[] {
  return voters.filter((one) => one !== leader);
}

function witnessOf({ voters }: HealthContext): FleetMachine | undefined {
  return voters.find(({ identity }) => identity?.isWitness === true);
}

export const lastingFaults: readonly LastingFault[] = [
  {
    name: "node_down",
    isHiddenFromLeader: false,
    fits: hasVoter,
    async begin(ctx) {
      const victim = ctx.prng.pick(ctx.voters);
      const kind = ctx.prng.pick(["kill", "power_loss"] as const);
      ctx.crash(victim, kind);
      // Peers detect a killed process immediately, because their connections close.
      if (kind === "power_loss") await ctx.runFor(DETECTION_MS);
      return () => victim.start();
    },
  },
  {
    name: "node_paused",
    isHiddenFromLeader: false,
    fits: hasVoter,
    async begin(ctx) {
      const { name, machine } = ctx.prng.pick(ctx.voters);
      const runtime = machine.runtime!;
      ctx.note(`${name} is paused`);
      runtime.process.pause();
      await ctx.runFor(DETECTION_MS);
      return () => runtime.process.resume();
    },
  },
  {
    name: "partition",
    isHiddenFromLeader: false,
    fits: hasVoter,
    begin(ctx) {
      const machines = ctx.prng.shuffle([...ctx.fleet.machines]);
      const minority = machines.splice(0, ctx.prng.range(1, machines.length >> 1));
      ctx.partitions.push(minority.map(({ host }) => host));
      return cut(ctx, [minority, machines]);
    },
  },
  {
    name: "follower_link_cut",
    isHiddenFromLeader: true,
    fits: (ctx) => followersOf(ctx).length >= 2,
    begin(ctx) {
      const [one, ...others] = ctx.prng.shuffle(followersOf(ctx));
      return cut(ctx, [[one!], others.slice(0, ctx.prng.range(1, others.length))]);
    },
  },
  {
    name: "leader_link_cut",
    isHiddenFromLeader: true,
    fits: (ctx) => ctx.leader !== undefined && followersOf(ctx).length > 0,
    begin: (ctx) => cut(ctx, [[ctx.leader!], [ctx.prng.pick(followersOf(ctx))]]),
  },
  {
    name: "disk_slow",
    isHiddenFromLeader: false,
    fits: hasVoter,
    begin: (ctx) => Promise.resolve(slowDown(ctx, ctx.prng.pick(ctx.voters))),
  },
  {
    name: "disk_stalled",
    isHiddenFromLeader: true,
    fits: hasVoter,
    async begin(ctx) {
      const victim = ctx.prng.pick(ctx.voters);
      ctx.note(`the disk of ${victim.name} stalls`);
      victim.machine.disk.stall(FOREVER_MS);
      const isWitness = victim === witnessOf(ctx);
      await ctx.runFor(DETECTION_MS + (isWitness ? WITNESS_PROBE_STALL_MS : 0));
      return null;
    },
  },
  {
    name: "disk_full",
    isHiddenFromLeader: true,
    fits: hasVoter,
    async begin(ctx) {
      const victim = ctx.prng.pick(ctx.voters);
      const { faults } = victim.machine.disk;
      const writer = ctx.writer!;
      ctx.note(`the disk of ${victim.name} is full`);
      faults.capacityBytes = 0;
      const { valueBytes, acknowledgedCount } = writer;
      writer.valueBytes = LARGE_VALUE_BYTES;
      await ctx.waitFor(() => writer.acknowledgedCount > acknowledgedCount + 4, 2 * DETECTION_MS);
      writer.valueBytes = valueBytes;
      if (victim === witnessOf(ctx)) await ctx.runFor(WITNESS_POLL_MS);
      return () => faults.capacityBytes = Infinity;
    },
  },
  {
    name: "witness_read_only",
    isHiddenFromLeader: true,
    fits: (ctx) => witnessOf(ctx) !== undefined,
    async begin(ctx) {
      const { name, machine: { disk: { faults } } } = witnessOf(ctx)!;
      const { onCall } = faults;
      ctx.note(`the file system of ${name} is read-only`);
      faults.onCall = ({ kind, path }) =>
        WRITING_CALLS.includes(kind) ? new FileError("EROFS", path, "Read-only file system") : "ok";
      await ctx.runFor(2 * WITNESS_PROBE_MS);
      return () => faults.onCall = onCall;
    },
  },
];
