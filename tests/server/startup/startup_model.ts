/**
 * A model of bootstrap and restore, for an exhaustive search over the real startup decision.
 *
 * A step is one round of one machine: it probes all machines atomically, decides, and changes its
 * state. Creating a cluster is a separate step, so other machines run while a restore is in
 * progress. The environment may restart a machine, wipe its disk, heal the partition, correct the
 * host names, or let `--restore-after` expire. The delay before a commitment is not modelled, so any order can occur.
 */
import { toDrillId } from "../../../src/base/drill_id.ts";
import { discoveredClusterId } from "../../../src/server/startup/cluster_id.ts";
import { decideStartup } from "../../../src/server/startup/decide_startup.ts";
import type { StartupDecision } from "../../../src/server/startup/startup_decision.ts";
import {
  type BackupFacts,
  type Probe,
  type ProbeResult,
  recordedClusters,
} from "../../../src/server/startup/startup_facts.ts";
import type { BootstrapState } from "../../../src/wire/messages/bootstrap_state.ts";
import {
  addressOf,
  memberOf,
  probe,
  RESTORE_AFTER_MS,
  stateOf,
  UNREACHABLE,
} from "./startup_kit.ts";

/** The cluster that existed before the disaster. */
const OLD = "old";

/** The machines of the old cluster if it keeps running next to a second installation. */
const ORIGINAL = [101, 102];

const FLAGS = {
  "--restore latest --new": {},
  "--restore-after 0s": { restoreAfterMs: 0 },
  "--new": { restoreLatest: false },
  "--restore-from": { allowNew: false, restoreFrom: "original" },
} satisfies Record<string, Partial<BackupFacts>>;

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
  /**
   * Where host names lead until they are corrected. Either the names of machines 1 and 2 are
   * swapped, or the name of machine 1 leads to its old process, which has the old cluster's data.
   */
  readonly names?: "swapped" | "old process";
  /**
   * If set, the machines are a second installation with these flags and a copy of the backups. The
   * old cluster runs on other machines. It has removed a member that had the address of machine 1.
   */
  readonly secondWith?: keyof typeof FLAGS;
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
  readonly names: Scenario["names"];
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
  const compute = (): Machine => ({
    ...machine,
    creates: discoveredClusterId("c", machine.own.founders),
  });
  return cached(changes, `bootstrapping ${machine.number}`, compute);
}

function keyOf({ machines, isCut, isExpired, names, faultsLeft }: World): string {
  let key = `${isCut} ${isExpired} ${names} ${faultsLeft}`;
  for (const { number } of machines) key += ` ${number}`;
  return key;
}

/** Visits every reachable state. */
export function explore(
  scenario: Scenario,
): Record<"forks" | "startsEmpty" | "converges" | "hasOld" | "hasNew", boolean> {
  const machines = Array.from(
    { length: scenario.machines },
    (_, at) => started(at + 1, scenario.survivors.includes(at + 1) ? OLD : null),
  );
  const isCut = scenario.cutOff.length > 0;
  const { names, faults: faultsLeft } = scenario;
  const pending: World[] = [{ machines, isCut, isExpired: false, names, faultsLeft }];
  const seen = new Set([keyOf(pending[0]!)]);
  const found = {
    forks: false,
    startsEmpty: false,
    converges: false,
    hasOld: false,
    hasNew: false,
  };
  for (let world = pending.pop(); world !== undefined; world = pending.pop()) {
    const ids = world.machines.map(({ clusterId }) => clusterId);
    const clusters = new Set(ids.filter((id) => id !== null));
    if (world.names === "old process") clusters.add(OLD);
    found.hasOld ||= clusters.has(OLD);
    found.hasNew ||= [...clusters].some((id) => id !== OLD);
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
  if (world.names !== undefined) yield { ...world, names: undefined };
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
  key += ` ${world.names} ${scenario.secondWith}`;
  if (scenario.keepsBackingUp) key += " backing up";
  for (const [other, { number }] of world.machines.entries()) {
    if (!isUnreachable(world, round, other)) key += ` ${number}`;
    else key += scenario.hasPartialDns ? " hidden" : " cut";
  }
  return cached(rounds, key, () => follow(decide(world, round), world.machines[at]!, scenario));
}

function decide(world: World, round: Round): StartupDecision {
  const { scenario, at } = round;
  const { formation: kind, hasBackup, secondWith } = scenario;
  const ids = world.machines.map((_, other) => other + 1);
  const peers = ids.map((id) => ({ id, address: addressOf(id) }));
  const addresses = (secondWith === undefined ? ids : [1, ...ORIGINAL]).map(addressOf);
  const backups: BackupFacts = {
    restoreLatest: true,
    allowNew: true,
    restoreAfterMs: RESTORE_AFTER_MS,
    ...(scenario.keepsBackingUp && { newBackupAgeMs: RESTORE_AFTER_MS - 1 }),
    ...(secondWith && FLAGS[secondWith]),
    listing: {
      kind: "listed",
      latest: hasBackup ? "backup" : "none",
      backupClusterIds: hasBackup ? [OLD] : [],
      clusters: hasBackup ? [{ clusterId: OLD, isCurrent: true, addresses }] : [],
    },
  };
  const recorded = recordedClusters(backups).flatMap((cluster) => cluster.addresses);
  const probes = ids.flatMap((id) => probeName(world, round, { id, recorded }));
  // The first of these nodes has not received the removal yet.
  const original = [memberOf(OLD, [1, ...ORIGINAL], 1), memberOf(OLD, ORIGINAL, 2)]
    .map((result, index) => probe(ORIGINAL[index]!, result, { source: "recorded" }))
    .filter(({ address }) => recorded.includes(address));
  return decideStartup({
    options: {
      clusterName: "c",
      nodeId: kind === "find" ? 0 : at + 1,
      address: addressOf(at + 1),
      formation: { kind, peers, expect: 3 },
    },
    directory: { kind: "empty", own: world.machines[at]!.own, formingClusterId: null },
    probes: [...probes, ...original],
    discoveryFailure: null,
    backups,
  });
}

/** Probes the address of machine `id`, unless it is neither configured nor recorded. */
function probeName(
  world: World,
  round: Round,
  { id, recorded }: { readonly id: number; readonly recorded: readonly string[] },
): Probe[] {
  const { scenario, at } = round;
  const { own } = world.machines[at]!;
  const other = world.names === "swapped" && id <= 2 ? 2 - id : id - 1;
  const isCut = isUnreachable(world, round, other);
  const isCommitted = own.isWritten && own.founders.some((one) => one.address === addressOf(id));
  const isConfigured = id !== at + 1 && !(isCut && scenario.hasPartialDns && !isCommitted);
  if (!isConfigured && !recorded.includes(addressOf(id))) return [];
  const isOldProcess = world.names === "old process" && id === 1;
  const result: ProbeResult = isCut
    ? UNREACHABLE
    : other === at && !isOldProcess
    ? { kind: "self" }
    : resultOf(isOldProcess ? started(id, OLD) : world.machines[other]!, other + 1, scenario);
  return [probe(id, result, {
    source: isConfigured ? "configured" : "recorded",
    inconclusiveMs: world.isExpired ? RESTORE_AFTER_MS : 0,
  })];
}

function resultOf({ own, clusterId }: Machine, id: number, scenario: Scenario): ProbeResult {
  const { formation, machines, hasBackup, secondWith } = scenario;
  if (clusterId !== null) {
    return memberOf(clusterId, Array.from({ length: machines }, (_, at) => at + 1));
  }
  const state = { ...own, restores: hasBackup && secondWith !== "--new" };
  return { kind: "empty", nodeId: formation === "find" ? 0 : id, address: addressOf(id), state };
}

/** Changes the machine's state as the startup loop does. */
function follow(decision: StartupDecision, machine: NumberedMachine, scenario: Scenario): Machine {
  const { own } = machine;
  const isNamed = scenario.formation === "peers";
  switch (decision.action) {
    case "join":
      return { own: stateOf(0), clusterId: decision.clusterId, creates: null };
    case "restore": {
      const id = `restored by ${own.instanceId} with a random id`;
      return { ...machine, creates: scenario.secondWith === "--restore-from" ? toDrillId(id) : id };
    }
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
