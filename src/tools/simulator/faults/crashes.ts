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
  drawMomentMs,
  drawNode,
  type FaultScene,
  isolate,
  readAt,
  readStaleAfterPause,
  tapUntilMended,
} from "./fault_scene.ts";

/** The host stays up, so unsynced writes survive. */
export function kill(scene: FaultScene): void {
  crashFor(scene, drawNode(scene), { kind: "kill", downMs: drawDownMs(scene) });
}

/** Unsynced writes can be lost. */
export function powerLoss(scene: FaultScene): void {
  crashFor(scene, drawNode(scene), { kind: "power_loss", downMs: drawDownMs(scene) });
}

export function powerLossOfAll(scene: FaultScene): void {
  const downMs = drawDownMs(scene);
  for (const node of scene.cluster.nodes) crashFor(scene, node, { kind: "power_loss", downMs });
}

export function crashLoop(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const victims = prng.chance(0.5) ? cluster.nodes : [drawNode(scene)];
  const rounds = prng.range(2, 6);
  const pauseMs = Math.max(20, Math.round(scene.lastsMs / rounds));
  const round = (left: number): void => {
    if (left === 0) return;
    const kind = prng.pick(["kill", "power_loss"] as const);
    for (const node of victims) crashFor(scene, node, { kind, downMs: prng.range(0, 40) });
    scene.after(prng.range(1, pauseMs), () => round(left - 1));
  };
  round(rounds);
}

export function pause(scene: FaultScene): void {
  const node = drawNode(scene);
  const paused = node.machine.runtime?.process;
  if (paused === undefined) return;
  scene.note(`pause of node ${node.id} for ${scene.lastsMs} ms`);
  if (node === scene.cluster.leader) readAt(scene, node);
  paused.pause();
  scene.mend(() => {
    paused.resume();
    readStaleAfterPause(scene, node);
  });
}

/**
 * Crashes or isolates the leader while it replicates a batch, so that only some followers may have
 * the batch.
 */
export function leaderCrashInBatch(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const skipped = prng.range(0, 8);
  let seen = 0;
  const tap = {
    appended: (node: SimulatedNode): void => {
      if (node !== cluster.leader || seen++ !== skipped) return;
      cluster.taps.delete(tap);
      scene.after(drawMomentMs(prng), () => {
        if (prng.chance(0.3)) isolate(scene, node);
        else {
          const kind = prng.pick(["kill", "power_loss"] as const);
          crashFor(scene, node, { kind, downMs: drawDownMs(scene) });
        }
      });
    },
  };
  tapUntilMended(scene, tap);
}

/** The isolated node keeps acting as the leader for a while, and the others elect a new one. */
export function leaderIsolation(scene: FaultScene): void {
  const { leader } = scene.cluster;
  if (leader === null) return;
  isolate(scene, leader);
  readAt(scene, leader);
}

/**
 * Isolates the leader. Shortly after a new leader is elected, crashes or isolates the new leader
 * and reconnects the old one. This tests how their conflicting logs are resolved.
 */
export function leaderSwap(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const first = cluster.leader;
  if (first === null) return;
  const mends: (() => void)[] = [];
  isolate({ ...scene, mend: (action) => mends.push(action) }, first);
  readAt(scene, first);
  const bringBack = (): void => mends.splice(0).forEach((action) => action());
  scene.mend(bringBack);
  const reignMs = prng.pick([0, 1, 5, 50, 300]) * prng.fraction();
  const tap = {
    roleChanged: (node: SimulatedNode, { role }: { readonly role: string }): void => {
      if (role !== "leader" || node === first) return;
      cluster.taps.delete(tap);
      scene.after(reignMs, () => {
        if (prng.chance(0.5)) isolate(scene, node);
        else crashFor(scene, node, { kind: "power_loss", downMs: scene.lastsMs });
        scene.note(`node ${first.id} is back`);
        bringBack();
      });
    },
  };
  tapUntilMended(scene, tap);
}

/** Crashes or isolates a node that campaigns or wins, or a node that may have voted for it. */
export function electionCrash(scene: FaultScene): void {
  const { prng } = scene;
  const awaited = prng.pick<Role>(["preCandidate", "candidate", "candidate", "leader", "leader"]);
  let left = prng.range(1, 3);
  scene.note(`waits for a ${awaited}`);
  tapUntilMended(scene, {
    roleChanged: (node: SimulatedNode, { role }: { readonly role: Role }): void => {
      if (role !== awaited || left === 0) return;
      left -= 1;
      scene.after(drawMomentMs(prng), () => strike(scene, node));
    },
  });
}

/** Crashes or isolates `subject`, or sometimes a random other node instead. */
export function strike(scene: FaultScene, subject: SimulatedNode): void {
  const { cluster, prng } = scene;
  const others = cluster.nodes.filter((node) => node !== subject);
  const victim = others.length > 0 && prng.chance(0.4) ? prng.pick(others) : subject;
  switch (prng.range(1, 5)) {
    case 1:
      crashFor(scene, victim, { kind: "kill", downMs: drawDownMs(scene) });
      break;
    case 2:
    case 3:
      crashFor(scene, victim, { kind: "power_loss", downMs: drawDownMs(scene) });
      break;
    default:
      isolate(scene, victim);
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
export function crashBeforeSync(scene: FaultScene): void {
  const verdict = scene.prng.pick(["crash-after", "crash-before"] as const);
  const kind = verdict === "crash-after" ? "write" : "sync";
  armRandom(scene, {
    name: "before a sync of the log",
    matches: (call) => call.kind === kind && call.path.includes(LOG_NAME),
    verdict,
  });
}

/** Cuts the power after log entries are synced but before the node acknowledges them. */
export function crashAfterSync(scene: FaultScene): void {
  armRandom(scene, {
    name: "after a sync of the log",
    matches: (call) => call.kind === "sync" && call.path.includes(LOG_NAME),
    verdict: "crash-after",
  });
}

/** Forces an election, and cuts the power to a node while it writes its term and vote. */
export function crashInHardState(scene: FaultScene): void {
  const { leader, nodes } = scene.cluster;
  armHardStateCrash(scene, scene.prng.pick(nodes), drawDownMs(scene));
  if (leader === null) return;
  if (scene.prng.chance(0.5)) isolate(scene, leader);
  else crashFor(scene, leader, { kind: "kill", downMs: drawDownMs(scene) });
}

export function crashInDirectory(scene: FaultScene): void {
  const kinds = new Set(["open", "rename", "remove", "syncDirectory", "truncate"]);
  armRandom(scene, {
    name: "during a file operation",
    matches: (call) => kinds.has(call.kind),
    verdict: scene.prng.pick(["crash-before", "crash-after"] as const),
  });
}

/** Schedules a power loss during one of the next few writes or fsyncs of the hard state. */
export function armHardStateCrash(scene: FaultScene, node: SimulatedNode, downMs: number): void {
  const skipped = scene.prng.range(0, 3);
  let seen = 0;
  arm(scene, node, {
    name: "during a write of the hard state",
    matches: ({ kind, path }) =>
      (kind === "write" || kind === "sync") && path.includes(HARD_STATE_NAME) &&
      seen++ === skipped,
    verdict: scene.prng.pick(["crash-before", "crash-after"] as const),
    downMs,
  });
}

function armRandom(scene: FaultScene, point: Omit<CrashPoint, "downMs">): void {
  const skipped = scene.prng.range(0, 5);
  let seen = 0;
  arm(scene, drawNode(scene), {
    ...point,
    matches: (call) => point.matches(call) && seen++ === skipped,
    downMs: drawDownMs(scene),
  });
}

/** Schedules a power loss at the first disk call that matches `point`. */
export function arm(scene: FaultScene, node: SimulatedNode, point: CrashPoint): void {
  const { faults } = node.machine.disk;
  const watch = (call: DiskCall): DiskVerdict => {
    if (!point.matches(call)) return "ok";
    disarm();
    scene.note(`power loss of node ${node.id} ${point.name}`);
    // The downtime starts at the actual crash, which "crash-after" delays until the call completes.
    const tap = {
      crashed: (crashed: SimulatedNode): void => {
        if (crashed !== node) return;
        scene.cluster.taps.delete(tap);
        scene.cluster.startAfter(node, point.downMs);
      },
    };
    scene.cluster.taps.add(tap);
    return point.verdict;
  };
  const disarm = (): void => {
    if (faults.onCall === watch) faults.onCall = null;
  };
  faults.onCall = watch;
  scene.mend(disarm);
}
