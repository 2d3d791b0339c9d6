/**
 * A model of bootstrap and restore, for an exhaustive search over the real startup decision.
 *
 * A step is one round of one machine: it probes all machines atomically, decides, and changes its
 * state. Creating a cluster is a separate step, so other machines run while a restore is in
 * progress. The environment may restart a machine, wipe its disk, heal the partition, or let
 * `--restore-after` expire. The delay before a commitment is not modelled, so any order can occur.
 */
import { clusterIdOf } from "../../../src/server/startup/cluster_id.ts";
import { decideStartup } from "../../../src/server/startup/decide_startup.ts";
import type { StartupDecision } from "../../../src/server/startup/startup_decision.ts";
import type { Probe, ProbeResult } from "../../../src/server/startup/startup_facts.ts";
import type { BootstrapState } from "../../../src/core/wire/messages/bootstrap_state.ts";
import { addressOf, probe, RESTORE_AFTER_MS, stateOf, UNREACHABLE } from "./startup_kit.ts";

/** The cluster that existed before the disaster. */
const OLD = "old";

export interface Scenario {
  readonly formation: "find" | "peers";
  readonly machines: number;
  /** The machines that still have the old cluster's data. */
  readonly survivors: readonly number[];
  /** Whether the destination has a backup and a record of all machines. */
  readonly hasBackup: boolean;
  /** The machines that are cut off from the others until the partition heals. */
  readonly cutOff: readonly number[];
  /** Whether the partition can outlast `--restore-after`. */
  readonly mayExpire: boolean;
  /** Whether the survivors write backups more often than `--restore-after`. */
  readonly keepsBackingUp?: boolean;
  /** Whether DNS leaves out the machines behind the partition. */
  readonly hasPartialDns: boolean;
  /** How often an empty machine may restart or lose its disk. */
  readonly faults: number;
}

interface Machine {
  readonly own: BootstrapState;
  /** The cluster whose data it has. */
  readonly clusterId: string | null;
  /** The cluster that it has decided to create, and has not started yet. */
  readonly creates: string | null;
}

/** An interned machine state. Cache keys use its number, so they stay short. */
interface NumberedMachine extends Machine {
  readonly number: number;
}

interface World {
  readonly machines: readonly NumberedMachine[];
  readonly isCut: boolean;
  readonly isExpired: boolean;
  readonly faultsLeft: number;
}

/** Every machine state seen so far, by its JSON text. */
const numbered = new Map<string, NumberedMachine>();

/** The result of each round seen so far, by its inputs. Scenarios share most of their rounds. */
const rounds = new Map<string, NumberedMachine>();

/** The results of `started`, `restarted` and `bootstrapping`, by their inputs. */
const changes = new Map<string, NumberedMachine>();

/** Frees the caches. Test files share one process. */
export function clearCaches(): void {
  for (const cache of [numbered, rounds, changes]) cache.clear();
}

function cached(
  cache: Map<string, NumberedMachine>,
  key: string,
  compute: () => Machine,
): NumberedMachine {
  const known = cache.get(key);
  if (known !== undefined) return known;
  const { own, clusterId, creates } = compute();
  const text = JSON.stringify([own, clusterId, creates]);
  const machine = numbered.get(text) ?? { own, clusterId, creates, number: numbered.size };
  numbered.set(text, machine);
  cache.set(key, machine);
  return machine;
}

/** Machine `id` as a member of `clusterId`, or as an empty node if that is null. */
function started(id: number, clusterId: string | null): NumberedMachine {
  const compute = (): Machine => ({ own: stateOf(id), clusterId, creates: null });
  return cached(changes, `started ${id} ${clusterId}`, compute);
}

/** An empty machine after a restart that keeps its commitment. */
function restarted({ own, number }: NumberedMachine): NumberedMachine {
  const compute = (): Machine => ({ own: withoutProposal(own), clusterId: null, creates: null });
  return cached(changes, `restarted ${number}`, compute);
}

/** A machine that has decided to create the cluster that it is committed to. */
function bootstrapping(machine: NumberedMachine): NumberedMachine {
  const compute = (): Machine => ({ ...machine, creates: clusterIdOf("c", machine.own.founders) });
  return cached(changes, `bootstrapping ${machine.number}`, compute);
}

function keyOf({ machines, isCut, isExpired, faultsLeft }: World): string {
  let key = `${isCut} ${isExpired} ${faultsLeft}`;
  for (const { number } of machines) key += ` ${number}`;
  return key;
}

/** Visits every reachable state. */
export function explore(
  scenario: Scenario,
): Record<"forks" | "startsEmpty" | "converges", boolean> {
  const machines = Array.from(
    { length: scenario.machines },
    (_, at) => started(at + 1, scenario.survivors.includes(at + 1) ? OLD : null),
  );
  const isCut = scenario.cutOff.length > 0;
  const pending: World[] = [{ machines, isCut, isExpired: false, faultsLeft: scenario.faults }];
  const seen = new Set([keyOf(pending[0]!)]);
  const found = { forks: false, startsEmpty: false, converges: false };
  for (let world = pending.pop(); world !== undefined; world = pending.pop()) {
    const ids = world.machines.map(({ clusterId }) => clusterId);
    const clusters = new Set(ids.filter((id) => id !== null));
    found.forks ||= clusters.size > 1;
    found.startsEmpty ||= [...clusters].some((id) => id !== OLD && !id.startsWith("restored"));
    found.converges ||= clusters.size === 1 && !ids.includes(null);
    if (clusters.size > 1) continue;
    for (const next of successors(world, scenario)) {
      const key = keyOf(next);
      if (seen.has(key)) continue;
      seen.add(key);
      pending.push(next);
    }
  }
  return found;
}

function* successors(world: World, scenario: Scenario): Generator<World> {
  if (world.isCut) yield { ...world, isCut: false, isExpired: false };
  if (world.isCut && scenario.mayExpire) yield { ...world, isExpired: true };
  for (const [at, machine] of world.machines.entries()) {
    if (machine.clusterId !== null) continue;
    const become = (next: NumberedMachine, faults = 0): World => ({
      ...world,
      machines: world.machines.with(at, next),
      faultsLeft: world.faultsLeft - faults,
    });
    const { creates } = machine;
    yield become(creates === null ? runRound(world, { scenario, at }) : started(at + 1, creates));
    if (world.faultsLeft === 0) continue;
    // A wiped disk gets a new instance id.
    yield become(started(10 * world.faultsLeft + at + 1, null), 1);
    // Only a node with discovery keeps its commitment across a restart.
    if (scenario.formation === "find") yield become(restarted(machine), 1);
  }
}

/** The machine that runs a round, by its position. */
interface Round {
  readonly scenario: Scenario;
  readonly at: number;
}

function isUnreachable(world: World, { scenario: { cutOff }, at }: Round, other: number): boolean {
  return world.isCut && cutOff.includes(other + 1) !== cutOff.includes(at + 1);
}

/** The machine's state after one round. The key must name all that `decide` and `follow` read. */
function runRound(world: World, round: Round): NumberedMachine {
  const { scenario, at } = round;
  let key = `${scenario.formation} ${scenario.hasBackup} ${world.isExpired} ${at}`;
  if (scenario.keepsBackingUp) key += " backing up";
  for (const [other, { number }] of world.machines.entries()) {
    if (!isUnreachable(world, round, other)) key += ` ${number}`;
    else key += scenario.hasPartialDns ? " hidden" : " cut";
  }
  return cached(rounds, key, () => follow(decide(world, round), world.machines[at]!, scenario));
}

function decide(world: World, round: Round): StartupDecision {
  const { scenario, at } = round;
  const { formation: kind, hasBackup, hasPartialDns } = scenario;
  const peers = world.machines.map((_, other) => ({
    id: other + 1,
    address: addressOf(other + 1),
  }));
  const { own } = world.machines[at]!;
  const probes = world.machines.flatMap((machine, other): Probe[] => {
    const id = other + 1;
    if (other === at) return [];
    const isCut = isUnreachable(world, round, other);
    const isCommitted = own.isWritten && own.founders.some((one) => one.address === addressOf(id));
    const isHidden = isCut && hasPartialDns && !isCommitted;
    if (isHidden && !hasBackup) return [];
    return [probe(id, isCut ? UNREACHABLE : resultOf(machine, { id, scenario }), {
      source: isHidden ? "recorded" : "configured",
      inconclusiveMs: world.isExpired ? RESTORE_AFTER_MS : 0,
    })];
  });
  const addresses = peers.map(({ address }) => address);
  return decideStartup({
    options: {
      clusterName: "c",
      nodeId: kind === "find" ? 0 : at + 1,
      address: addressOf(at + 1),
      formation: { kind, peers, expect: 3 },
    },
    directory: { kind: "empty", own, formingClusterId: null },
    probes,
    discoveryFailure: null,
    backups: {
      wantsLatest: true,
      mayBeNew: true,
      restoreAfterMs: RESTORE_AFTER_MS,
      ...(scenario.keepsBackingUp && { newBackupAgeMs: RESTORE_AFTER_MS - 1 }),
      listing: {
        kind: "listed",
        latest: hasBackup ? "backup" : "none",
        backupClusterIds: hasBackup ? [OLD] : [],
        clusters: hasBackup ? [{ clusterId: OLD, isCurrent: true, addresses }] : [],
      },
    },
  });
}

function resultOf(
  { own, clusterId }: Machine,
  { id, scenario }: { id: number; scenario: Scenario },
): ProbeResult {
  if (clusterId !== null) return { kind: "member", clusterId };
  const nodeId = scenario.formation === "find" ? 0 : id;
  const state = { ...own, restores: scenario.hasBackup };
  return { kind: "empty", nodeId, address: addressOf(id), state };
}

/** Changes the machine's state as the startup loop does. */
function follow(decision: StartupDecision, machine: NumberedMachine, scenario: Scenario): Machine {
  const { own } = machine;
  const isNamed = scenario.formation === "peers";
  switch (decision.action) {
    case "join":
      return { own: stateOf(0), clusterId: decision.clusterId, creates: null };
    case "restore":
      return { ...machine, creates: `restored by ${own.instanceId}` };
    case "bootstrap":
      return bootstrapping(machine);
    case "propose": {
      const { members: founders, lacking, restores } = decision;
      const isRepeated = JSON.stringify(founders) === JSON.stringify(own.founders);
      const isWritten = isNamed || (isRepeated && lacking.length === 0);
      return { ...machine, own: { ...own, founders, restores, isWritten } };
    }
    default: {
      const isDropped = isNamed || decision.action === "withdraw";
      return {
        ...machine,
        own: withoutProposal({ ...own, isWritten: own.isWritten && !isDropped }),
      };
    }
  }
}

function withoutProposal(own: BootstrapState): BootstrapState {
  return own.isWritten ? own : { ...own, founders: [], restores: false };
}
