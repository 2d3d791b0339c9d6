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
import { arm, strike } from "./crashes.ts";
import {
  crashFor,
  drawDownMs,
  drawMomentMs,
  type FaultAction,
  type FaultScene,
  isolate,
} from "./fault_scene.ts";
import { memberDemotion, memberRemoval } from "./leadership.ts";

const PATIENCE_MS = 4_000;

/** The cluster has a witness, and its leader is a server. */
interface WitnessScene extends FaultScene {
  readonly witness: SimulatedNode;
  readonly leader: SimulatedNode;
}

/**
 * Activates the witness, and crashes or isolates a node while the witness stores its first entries.
 */
export const witnessCall: FaultAction = withWitness((scene) => {
  sendAway(scene, scene.lastsMs);
  afterAppends(scene, () => strike(scene, scene.prng.pick([scene.witness, scene.leader])));
});

/** Activates the witness, and cuts its power while it stores the base or resets its log. */
export const witnessBase: FaultAction = withWitness((scene) => {
  const { prng, witness } = scene;
  let left = prng.range(0, 20);
  arm(scene, witness, {
    name: "around a base",
    matches: () => left-- === 0,
    verdict: prng.pick(["crash-before", "crash-after"] as const),
    downMs: drawDownMs(scene),
  });
  sendAway(scene, scene.lastsMs);
});

/**
 * Makes servers unavailable again just as the leader makes the witness idle. The witness's last
 * responses may also be lost.
 */
export const witnessRest: FaultAction = withWitness((scene) => {
  const { prng, witness, leader, world } = scene;
  const bringBack = sendAway(scene, scene.lastsMs);
  const unheard = {
    from: [machineName(witness.id)],
    to: [machineName(leader.id)],
    bothWays: false,
  };
  afterAppends(scene, () => {
    bringBack();
    const isUnheard = prng.chance(0.5);
    if (isUnheard) world.network.cut(unheard);
    const hear = (): void => void (isUnheard && world.network.mend(unheard));
    scene.after(PATIENCE_MS, hear);
    const isResting = (node: SimulatedNode) =>
      node === leader && node.running?.status().witness?.isCalled === false;
    when(scene, isResting, () => {
      scene.note(`witness ${witness.id} is made idle`);
      sendAway(scene, drawDownMs(scene));
      scene.after(prng.range(0, 300), hear);
    });
  });
});

/**
 * Removes or demotes a member, which later returns. Crashes or isolates a node during one of the
 * resulting configuration changes, which alter the witness's vote.
 */
export const witnessPromotion: FaultAction = withWitness((scene) => {
  strikeInChange(scene);
  scene.prng.pick([memberDemotion, memberRemoval])(scene);
});

/**
 * Keeps servers unavailable for long enough that the witness may fill up. If the leader then
 * demotes those servers, crashes or isolates a node during that change.
 */
export const witnessFull: FaultAction = withWitness((scene) => {
  strikeInChange(scene);
  sendAway(scene, scene.prng.range(PATIENCE_MS / 4, PATIENCE_MS));
});

/**
 * Crashes the leader just as the unavailable servers return. They lack entries that the witness
 * has, so the witness can become the leader. Sometimes crashes or isolates a node at that point
 * too.
 */
export const witnessLeads: FaultAction = withWitness((scene) => {
  const { prng, witness, leader } = scene;
  const bringBack = sendAway(scene, PATIENCE_MS);
  afterAppends(scene, () => {
    crashFor(scene, leader, { kind: "power_loss", downMs: prng.range(1_000, PATIENCE_MS) });
    bringBack();
    if (prng.chance(0.4)) return;
    when(scene, (node) => node === witness && node.watch.leadingTerm > 0, () => {
      strike(scene, witness);
    });
  });
});

/** Picks enough servers, excluding the leader, that the others need the witness for a quorum. */
export function drawMissed({ servers, leader }: SimulatedCluster, prng: Prng): SimulatedNode[] {
  return prng.shuffle(servers.filter((node) => node !== leader)).slice(0, servers.length / 2);
}

function withWitness(action: (scene: WitnessScene) => void): FaultAction {
  return (scene) => {
    const { witness, leader } = scene.cluster;
    if (witness === null || leader === null || leader === witness) return;
    action({ ...scene, witness, leader });
  };
}

/**
 * Crashes or isolates enough servers to activate the witness. They return after `downMs`, or when
 * the returned function is called.
 */
function sendAway(scene: WitnessScene, awayMs: number): () => void {
  const { cluster, prng } = scene;
  const mends: (() => void)[] = [];
  for (const node of drawMissed(cluster, prng)) {
    if (prng.chance(0.3)) isolate({ ...scene, mend: (action) => mends.push(action) }, node);
    else {
      crashFor(scene, node, { kind: prng.pick(["kill", "power_loss"] as const), downMs: awayMs });
      mends.push(() => cluster.startAfter(node, 0));
    }
  }
  const bringBack = (): void => mends.splice(0).forEach((action) => action());
  scene.after(awayMs, bringBack);
  return bringBack;
}

function afterAppends(scene: WitnessScene, action: () => void): void {
  let left = scene.prng.range(0, 3);
  when(scene, (node) => node === scene.witness && left-- === 0, action);
}

function strikeInChange(scene: WitnessScene): void {
  const { cluster, prng, witness, leader } = scene;
  let { configurationIndex: seenIndex } = leader.watch;
  let left = prng.range(0, 3);
  const isChange = (node: SimulatedNode): boolean => {
    if (node.watch.configurationIndex <= seenIndex) return false;
    seenIndex = node.watch.configurationIndex;
    return left-- === 0;
  };
  when(scene, isChange, () => {
    scene.note(`the members change at entry ${seenIndex}`);
    strike(scene, prng.pick([witness, cluster.leader ?? leader]));
  });
}

/**
 * Runs `action` shortly after the first append or role change on a node that matches `isTrigger`.
 * Stops waiting after `TIMEOUT_MS`.
 */
function when(
  scene: WitnessScene,
  isMoment: (node: SimulatedNode) => boolean,
  action: () => void,
): void {
  const { taps } = scene.cluster;
  const look = (node: SimulatedNode): void => {
    if (!isMoment(node)) return;
    taps.delete(tap);
    scene.after(drawMomentMs(scene.prng), action);
  };
  const tap: ClusterTap = { appended: look, roleChanged: look };
  taps.add(tap);
  scene.after(PATIENCE_MS, () => taps.delete(tap));
}
