/**
 * Faults that crash or pause processes. They happen at a random time, during replication, during an
 * election, or at a critical disk operation.
 *
 * @module
 */
import type { Role } from "../../../core/consensus/effects.ts";
import type { SimulatedNode } from "../cluster/simulated_cluster.ts";
import type { DiskCall, DiskVerdict } from "../world/simulated_disk.ts";
import {
  crashFor,
  drawDownMs,
  drawNode,
  drawShortDelayMs,
  type FaultContext,
  isolate,
  keepReadingOn,
  observeUntilEnd,
  readStaleAfterPause,
} from "./fault_context.ts";

/** Kills a node's process, and restarts it later. The host stays up, so unsynced writes survive. */
export function kill(fault: FaultContext): void {
  crashFor(fault, drawNode(fault), { kind: "kill", downMs: drawDownMs(fault) });
}

/** Cuts the power to a node, and restarts it later. Unsynced writes can be lost. */
export function powerLoss(fault: FaultContext): void {
  crashFor(fault, drawNode(fault), { kind: "power_loss", downMs: drawDownMs(fault) });
}

export function powerLossOfAll(fault: FaultContext): void {
  const downMs = drawDownMs(fault);
  for (const node of fault.cluster.nodes) crashFor(fault, node, { kind: "power_loss", downMs });
}

/** Crashes and restarts one node or all nodes several times in quick succession. */
export function crashLoop(fault: FaultContext): void {
  const { cluster, prng } = fault;
  const victims = prng.chance(0.5) ? cluster.nodes : [drawNode(fault)];
  const rounds = prng.range(2, 6);
  const pauseMs = Math.max(20, Math.round(fault.lastsMs / rounds));
  const round = (left: number): void => {
    if (left === 0) return;
    const kind = prng.pick(["kill", "power_loss"] as const);
    for (const node of victims) crashFor(fault, node, { kind, downMs: prng.range(0, 40) });
    fault.after(prng.range(1, pauseMs), () => round(left - 1));
  };
  round(rounds);
}

/**
 * The first pause of a process also interrupts a handler, if the store has any. A second one could
 * hit the same entry, which rightly leaves the node stuck.
 */
const interrupted = new WeakSet<object>();

/** Pauses a node's process until the fault ends. */
export function pause(fault: FaultContext): void {
  const node = drawNode(fault);
  const paused = node.machine.runtime?.process;
  if (paused === undefined) return;
  fault.addToTimeline(`pause of node ${node.id} for ${fault.lastsMs} ms`);
  if (node === fault.cluster.leader) keepReadingOn(fault, node);
  paused.pause();
  fault.onEnd(() => {
    if (node.machine.runtime?.process === paused && !interrupted.has(paused)) {
      interrupted.add(paused);
      node.machine.clock.interruptionCpuMs = 0;
    }
    paused.resume();
    readStaleAfterPause(fault, node);
  });
}

/**
 * Crashes or isolates the leader while it replicates a batch, so that only some followers may have
 * the batch.
 */
export function leaderCrashInBatch(fault: FaultContext): void {
  const { cluster, prng } = fault;
  const skipped = prng.range(0, 8);
  let seen = 0;
  const tap = {
    appended: (node: SimulatedNode): void => {
      if (node !== cluster.leader || seen++ !== skipped) return;
      cluster.taps.delete(tap);
      fault.after(drawShortDelayMs(prng), () => {
        if (prng.chance(0.3)) isolate(fault, node);
        else {
          const kind = prng.pick(["kill", "power_loss"] as const);
          crashFor(fault, node, { kind, downMs: drawDownMs(fault) });
        }
      });
    },
  };
  observeUntilEnd(fault, tap);
}

/**
 * Isolates the leader. It keeps acting as the leader for a while, and the others elect a new one.
 */
export function leaderIsolation(fault: FaultContext): void {
  const { leader } = fault.cluster;
  if (leader === null) return;
  isolate(fault, leader);
  keepReadingOn(fault, leader);
}

/**
 * Isolates the leader. Shortly after a new leader is elected, crashes or isolates the new leader
 * and reconnects the old one. This tests how their conflicting logs are resolved.
 */
export function leaderSwap(fault: FaultContext): void {
  const { cluster, prng } = fault;
  const first = cluster.leader;
  if (first === null) return;
  const undos: (() => void)[] = [];
  isolate({ ...fault, onEnd: (action) => undos.push(action) }, first);
  keepReadingOn(fault, first);
  const reconnect = (): void => undos.splice(0).forEach((action) => action());
  fault.onEnd(reconnect);
  const leadsMs = prng.pick([0, 1, 5, 50, 300]) * prng.fraction();
  const tap = {
    roleChanged: (node: SimulatedNode, { role }: { readonly role: string }): void => {
      if (role !== "leader" || node === first) return;
      cluster.taps.delete(tap);
      fault.after(leadsMs, () => {
        if (prng.chance(0.5)) isolate(fault, node);
        else crashFor(fault, node, { kind: "power_loss", downMs: fault.lastsMs });
        fault.addToTimeline(`node ${first.id} is back`);
        reconnect();
      });
    },
  };
  observeUntilEnd(fault, tap);
}

/** Crashes or isolates a node that campaigns or wins, or a node that may have voted for it. */
export function electionCrash(fault: FaultContext): void {
  const { prng } = fault;
  const awaited = prng.pick<Role>(["preCandidate", "candidate", "candidate", "leader", "leader"]);
  let left = prng.range(1, 3);
  fault.addToTimeline(`waits for a ${awaited}`);
  observeUntilEnd(fault, {
    roleChanged: (node: SimulatedNode, { role }: { readonly role: Role }): void => {
      if (role !== awaited || left === 0) return;
      left -= 1;
      fault.after(drawShortDelayMs(prng), () => crashOrIsolate(fault, node));
    },
  });
}

/** Crashes or isolates `subject`, or sometimes a random other node instead. */
export function crashOrIsolate(fault: FaultContext, subject: SimulatedNode): void {
  const { cluster, prng } = fault;
  const others = cluster.nodes.filter((node) => node !== subject);
  const victim = others.length > 0 && prng.chance(0.4) ? prng.pick(others) : subject;
  switch (prng.range(1, 5)) {
    case 1:
      crashFor(fault, victim, { kind: "kill", downMs: drawDownMs(fault) });
      break;
    case 2:
    case 3:
      crashFor(fault, victim, { kind: "power_loss", downMs: drawDownMs(fault) });
      break;
    default:
      isolate(fault, victim);
  }
}

/** A disk call before or after which the host loses power. */
interface CrashPoint {
  readonly name: string;
  readonly matches: (call: DiskCall) => boolean;
  readonly verdict: "crash-before" | "crash-after";
  readonly downMs: number;
}

/** These path fragments match in any data directory. */
const HARD_STATE_NAME = "/hard_state";
const LOG_NAME = "/log/";

/** Cuts the power after log entries are written but before they are synced. */
export function crashBeforeSync(fault: FaultContext): void {
  const verdict = fault.prng.pick(["crash-after", "crash-before"] as const);
  const kind = verdict === "crash-after" ? "write" : "sync";
  armRandomCrashPoint(fault, {
    name: "before a sync of the log",
    matches: (call) => call.kind === kind && call.path.includes(LOG_NAME),
    verdict,
  });
}

/** Cuts the power after log entries are synced but before the node acknowledges them. */
export function crashAfterSync(fault: FaultContext): void {
  armRandomCrashPoint(fault, {
    name: "after a sync of the log",
    matches: (call) => call.kind === "sync" && call.path.includes(LOG_NAME),
    verdict: "crash-after",
  });
}

/** Forces an election, and cuts the power to a node while it writes its term and vote. */
export function crashInHardState(fault: FaultContext): void {
  const { leader, nodes } = fault.cluster;
  armHardStateCrash(fault, fault.prng.pick(nodes), drawDownMs(fault));
  if (leader === null) return;
  if (fault.prng.chance(0.5)) isolate(fault, leader);
  else crashFor(fault, leader, { kind: "kill", downMs: drawDownMs(fault) });
}

/** Schedules a power loss at a file operation such as an open, a rename or a removal. */
export function crashInDirectory(fault: FaultContext): void {
  const kinds = new Set(["open", "rename", "remove", "syncDirectory", "truncate"]);
  armRandomCrashPoint(fault, {
    name: "during a file operation",
    matches: (call) => kinds.has(call.kind),
    verdict: fault.prng.pick(["crash-before", "crash-after"] as const),
  });
}

/** Schedules a power loss during one of the next few writes or fsyncs of the hard state. */
export function armHardStateCrash(fault: FaultContext, node: SimulatedNode, downMs: number): void {
  const skipped = fault.prng.range(0, 3);
  let seen = 0;
  armCrashPoint(fault, node, {
    name: "during a write of the hard state",
    matches: ({ kind, path }) =>
      (kind === "write" || kind === "sync") && path.includes(HARD_STATE_NAME) &&
      seen++ === skipped,
    verdict: fault.prng.pick(["crash-before", "crash-after"] as const),
    downMs,
  });
}

function armRandomCrashPoint(fault: FaultContext, point: Omit<CrashPoint, "downMs">): void {
  const skipped = fault.prng.range(0, 5);
  let seen = 0;
  armCrashPoint(fault, drawNode(fault), {
    ...point,
    matches: (call) => point.matches(call) && seen++ === skipped,
    downMs: drawDownMs(fault),
  });
}

/** Schedules a power loss at the first disk call that matches `point`. */
export function armCrashPoint(fault: FaultContext, node: SimulatedNode, point: CrashPoint): void {
  const { faults } = node.machine.disk;
  const watch = (call: DiskCall): DiskVerdict => {
    if (!point.matches(call)) return "ok";
    disarm();
    fault.addToTimeline(`power loss of node ${node.id} ${point.name}`);
    // The downtime starts at the actual crash, which "crash-after" delays until the call completes.
    const tap = {
      crashed: (crashed: SimulatedNode): void => {
        if (crashed !== node) return;
        fault.cluster.taps.delete(tap);
        fault.cluster.startAfter(node, point.downMs);
      },
    };
    fault.cluster.taps.add(tap);
    return point.verdict;
  };
  const disarm = (): void => {
    if (faults.onCall === watch) faults.onCall = null;
  };
  faults.onCall = watch;
  fault.onEnd(disarm);
}
