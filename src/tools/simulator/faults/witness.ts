/**
 * Faults timed to hit a witness's state transitions: when it becomes active or idle, stores a base
 * (a snapshot without data), gains or loses its vote, runs out of space, or becomes the leader.
 * Each fault triggers its transition by making servers unavailable.
 *
 * @module
 */
import type { Prng } from "../prng.ts";
import {
  type ClusterTap,
  machineName,
  type SimulatedCluster,
  type SimulatedNode,
} from "../cluster/simulated_cluster.ts";
import { armCrashPoint, crashOrIsolate } from "./crashes.ts";
import {
  crashFor,
  drawDownMs,
  drawShortDelayMs,
  type FaultAction,
  type FaultContext,
  isolate,
} from "./fault_context.ts";
import { memberDemotion, memberRemoval } from "./leadership.ts";

const TIMEOUT_MS = 4_000;

/** The cluster has a witness, and its leader is a server. */
interface WitnessContext extends FaultContext {
  readonly witness: SimulatedNode;
  readonly leader: SimulatedNode;
}

/**
 * Activates the witness, and crashes or isolates a node while the witness stores its first entries.
 */
export const witnessCall: FaultAction = withWitness((fault) => {
  takeDownServers(fault, fault.lastsMs);
  afterWitnessAppends(
    fault,
    () => crashOrIsolate(fault, fault.prng.pick([fault.witness, fault.leader])),
  );
});

/** Activates the witness, and cuts its power while it stores the base or resets its log. */
export const witnessBase: FaultAction = withWitness((fault) => {
  const { prng, witness } = fault;
  let left = prng.range(0, 20);
  armCrashPoint(fault, witness, {
    name: "around a base",
    matches: () => left-- === 0,
    verdict: prng.pick(["crash-before", "crash-after"] as const),
    downMs: drawDownMs(fault),
  });
  takeDownServers(fault, fault.lastsMs);
});

/**
 * Makes servers unavailable again just as the leader makes the witness idle. The witness's last
 * responses may also be lost.
 */
export const witnessRest: FaultAction = withWitness((fault) => {
  const { prng, witness, leader, world } = fault;
  const restore = takeDownServers(fault, fault.lastsMs);
  const link = {
    from: [machineName(witness.id)],
    to: [machineName(leader.id)],
    bothWays: false,
  };
  afterWitnessAppends(fault, () => {
    restore();
    const isCut = prng.chance(0.5);
    if (isCut) world.network.cut(link);
    const reconnect = (): void => void (isCut && world.network.mend(link));
    fault.after(TIMEOUT_MS, reconnect);
    const isIdle = (node: SimulatedNode) =>
      node === leader && node.running?.status().witness?.isCalled === false;
    runAfterTrigger(fault, isIdle, () => {
      fault.addToTimeline(`witness ${witness.id} is made idle`);
      takeDownServers(fault, drawDownMs(fault));
      fault.after(prng.range(0, 300), reconnect);
    });
  });
});

/**
 * Removes or demotes a member, which later returns. Crashes or isolates a node during one of the
 * resulting configuration changes, which alter the witness's vote.
 */
export const witnessPromotion: FaultAction = withWitness((fault) => {
  disruptMembershipChange(fault);
  fault.prng.pick([memberDemotion, memberRemoval])(fault);
});

/**
 * Keeps servers unavailable for long enough that the witness may fill up. With two servers, the
 * leader then rejects writes. With more, it demotes the unavailable ones, and the fault crashes or
 * isolates a node during that change.
 */
export const witnessFull: FaultAction = withWitness((fault) => {
  disruptMembershipChange(fault);
  takeDownServers(fault, fault.prng.range(TIMEOUT_MS / 4, TIMEOUT_MS));
});

/**
 * Crashes the leader just as the unavailable servers return. They lack entries that the witness
 * has, so the witness can become the leader. Sometimes crashes or isolates a node at that point
 * too.
 */
export const witnessLeads: FaultAction = withWitness((fault) => {
  const { prng, witness, leader } = fault;
  const restore = takeDownServers(fault, TIMEOUT_MS);
  afterWitnessAppends(fault, () => {
    crashFor(fault, leader, { kind: "power_loss", downMs: prng.range(1_000, TIMEOUT_MS) });
    restore();
    if (prng.chance(0.4)) return;
    runAfterTrigger(fault, (node) => node === witness && node.watch.leadingTerm > 0, () => {
      crashOrIsolate(fault, witness);
    });
  });
});

/** Picks enough servers, excluding the leader, that the others need the witness for a quorum. */
export function drawVictims({ servers, leader }: SimulatedCluster, prng: Prng): SimulatedNode[] {
  return prng.shuffle(servers.filter((node) => node !== leader)).slice(0, servers.length / 2);
}

function withWitness(action: (fault: WitnessContext) => void): FaultAction {
  return (fault) => {
    const { witness, leader } = fault.cluster;
    if (witness === null || leader === null || leader === witness) return;
    action({ ...fault, witness, leader });
  };
}

/**
 * Crashes or isolates enough servers to activate the witness. They return after `downMs`, or when
 * the returned function is called.
 */
function takeDownServers(fault: WitnessContext, downMs: number): () => void {
  const { cluster, prng } = fault;
  const undos: (() => void)[] = [];
  for (const node of drawVictims(cluster, prng)) {
    if (prng.chance(0.3)) isolate({ ...fault, onEnd: (action) => undos.push(action) }, node);
    else {
      crashFor(fault, node, { kind: prng.pick(["kill", "power_loss"] as const), downMs });
      undos.push(() => cluster.startAfter(node, 0));
    }
  }
  const restore = (): void => undos.splice(0).forEach((action) => action());
  fault.after(downMs, restore);
  return restore;
}

function afterWitnessAppends(fault: WitnessContext, action: () => void): void {
  let left = fault.prng.range(0, 3);
  runAfterTrigger(fault, (node) => node === fault.witness && left-- === 0, action);
}

function disruptMembershipChange(fault: WitnessContext): void {
  const { cluster, prng, witness, leader } = fault;
  let { configurationIndex: seenIndex } = leader.watch;
  let left = prng.range(0, 3);
  const isChange = (node: SimulatedNode): boolean => {
    if (node.watch.configurationIndex <= seenIndex) return false;
    seenIndex = node.watch.configurationIndex;
    return left-- === 0;
  };
  runAfterTrigger(fault, isChange, () => {
    fault.addToTimeline(`the members change at entry ${seenIndex}`);
    crashOrIsolate(fault, prng.pick([witness, cluster.leader ?? leader]));
  });
}

/**
 * Runs `action` shortly after the first append or role change on a node that matches `isTrigger`.
 * Stops waiting after `TIMEOUT_MS`.
 */
function runAfterTrigger(
  fault: WitnessContext,
  isTrigger: (node: SimulatedNode) => boolean,
  action: () => void,
): void {
  const { taps } = fault.cluster;
  const check = (node: SimulatedNode): void => {
    if (!isTrigger(node)) return;
    taps.delete(tap);
    fault.after(drawShortDelayMs(fault.prng), action);
  };
  const tap: ClusterTap = { appended: check, roleChanged: check };
  taps.add(tap);
  fault.after(TIMEOUT_MS, () => taps.delete(tap));
}
