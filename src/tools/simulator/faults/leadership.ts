/**
 * Faults that affect leadership and membership: badly timed elections, leadership transfers and
 * membership changes.
 *
 * @module
 */
import type { Role } from "../../../core/consensus/effects.ts";
import { machineName, type SimulatedNode } from "../cluster/simulated_cluster.ts";
import { isExpected } from "../expected_error.ts";
import { calmDisk } from "../world/simulated_disk.ts";
import { calmNetwork } from "../world/simulated_link.ts";
import { armHardStateCrash } from "./crashes.ts";
import {
  crashFor,
  cutUntilMended,
  drawMomentMs,
  drawNode,
  type FaultScene,
  isolate,
  readAt,
  tapUntilMended,
} from "./fault_scene.ts";

/**
 * Requests a leadership transfer, possibly to a node without a vote. Meanwhile sends reads to the
 * old leader, and sometimes isolates it.
 */
export function leadershipTransfer(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const target = prng.pick([null, ...cluster.nodes.map(({ id }) => id)]);
  const { leader } = cluster;
  const running = leader?.running ?? null;
  if (leader === null || running === null) return;
  scene.note(
    `node ${running.nodeId} is asked to transfer leadership to ` +
      `${target ?? "the most up-to-date node"}`,
  );
  running.raft.transferLeadership(target).catch((error) => {
    if (!isExpected(error)) throw error;
  });
  readAt(scene, leader);
  if (prng.chance(0.5)) scene.after(drawMomentMs(prng), () => isolate(scene, leader));
}

export function gracefulStop(scene: FaultScene): void {
  const node = drawNode(scene);
  const { running } = node;
  if (running === null || !node.up) return;
  scene.note(`node ${node.id} is asked to stop`);
  void running.stop({ handOver: true });
}

/** Deposes the leader without its knowledge, while an application in its process keeps reading. */
export function deposedLeader(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const { leader } = cluster;
  if (leader === null || cluster.nodes.length < 2) return;
  readAt(scene, leader);
  const ways = [isolate, freeze, forgetfulVoters, forgetfulVoters];
  prng.pick(ways)(scene, leader);
}

/** After the leader resumes, it may serve a read before it learns that it was deposed. */
function freeze(scene: FaultScene, leader: SimulatedNode): void {
  scene.note(`leader ${leader.id} is paused for ${scene.lastsMs} ms`);
  const frozen = leader.machine.runtime?.process;
  frozen?.pause();
  scene.mend(() => frozen?.resume());
}

/**
 * Cuts one node off from the leader, so that it starts an election, and restarts the other voters.
 * They must still honor their lease promise after the restart.
 */
function forgetfulVoters(scene: FaultScene, leader: SimulatedNode): void {
  const { cluster, prng, world } = scene;
  const [deaf, ...voters] = prng.shuffle(cluster.nodes.filter((node) => node !== leader));
  // Usually cut off the clients too. New writes would make the disconnected node's log too old to
  // win an election.
  const nodes = new Set(cluster.nodes.map(({ id }) => machineName(id)));
  const clients = world.machines.map(({ name }) => name).filter((name) => !nodes.has(name));
  const to = [machineName(deaf!.id), ...(prng.chance(0.7) ? clients : [])];
  const selection = { from: [machineName(leader.id)], to, bothWays: prng.chance(0.5) };
  scene.note(`leader ${leader.id} cannot reach node ${deaf!.id}, and the other nodes restart`);
  cutUntilMended(scene, selection);
  // The node's next election attempt comes after about the same delay as its first. Restart the
  // other voters within that time.
  const sinceMs = world.scheduler.nowMs;
  const tap = {
    roleChanged: (node: SimulatedNode, { role }: { readonly role: Role }): void => {
      if (node !== deaf || role !== "preCandidate") return;
      cluster.taps.delete(tap);
      const patienceMs = world.scheduler.nowMs - sinceMs;
      scene.after(patienceMs * prng.fraction(), () => {
        // Otherwise the restarted voters would receive the leader's heartbeats, and reject the
        // candidate for that reason alone.
        if (prng.chance(0.8)) isolate(scene, leader);
        for (const node of voters) {
          const kind = prng.pick(["kill", "power_loss"] as const);
          crashFor(scene, node, { kind, downMs: prng.range(0, 10) });
        }
      });
    },
  };
  tapUntilMended(scene, tap);
}

/**
 * Slows the leader's disk reads, later isolates the leader, and reconnects it after a new leader is
 * elected.
 *
 * The old leader is then deposed while it is still reading entries to replicate. The read may
 * return entries that the new leader wrote, and these must not be sent with the old term.
 */
export function lateEntries(scene: FaultScene): void {
  const { cluster, prng } = scene;
  const { leader } = cluster;
  if (leader === null || cluster.nodes.length < 2) return;
  const { faults } = leader.machine.disk;
  const typicalMs = prng.pick([200, 500, 1_000]);
  scene.note(`slow reads of leader ${leader.id}, ${typicalMs} ms each`);
  faults.readLatency = { minMs: typicalMs / 2, typicalMs, tailChance: 0.3, tailMs: 3 * typicalMs };
  const mends: (() => void)[] = [];
  const bringBack = (): void => mends.splice(0).forEach((action) => action());
  scene.mend(() => {
    faults.readLatency = calmDisk().readLatency;
    bringBack();
  });
  const tap = {
    roleChanged: (node: SimulatedNode, { role }: { readonly role: string }): void => {
      if (role !== "leader" || node === leader) return;
      cluster.taps.delete(tap);
      scene.after(typicalMs * prng.fraction() / 4, bringBack);
    },
  };
  scene.mend(() => cluster.taps.delete(tap));
  scene.after(2 * typicalMs * prng.fraction(), () => {
    if (cluster.leader !== leader) return;
    isolate({ ...scene, mend: (action) => mends.push(action) }, leader);
    cluster.taps.add(tap);
  });
}

/**
 * Isolates the leader, and then causes repeated elections until the fault ends.
 *
 * Messages are delayed so that several nodes campaign at the same time. Most winners are isolated
 * immediately, and voters are restarted between two vote requests.
 */
export function electionStorm(scene: FaultScene): void {
  const { cluster, prng, world } = scene;
  if (cluster.nodes.length < 2) return;
  const typicalMs = prng.pick([0.5, 5, 20, 60]);
  world.network.faults.latency = { minMs: 0.25, typicalMs, tailChance: 0.2, tailMs: 5 * typicalMs };
  scene.note(`election storm, messages take about ${typicalMs} ms`);
  const tap = {
    roleChanged: (node: SimulatedNode, { role }: { readonly role: Role }): void => {
      if (role === "candidate") {
        scene.after(drawMomentMs(prng) + typicalMs, () => shake(scene, node));
      }
      if (role === "leader" && prng.chance(0.7)) {
        scene.after(drawMomentMs(prng), () => isolateForAWhile(scene, node));
      }
    },
  };
  cluster.taps.add(tap);
  scene.mend(() => {
    cluster.taps.delete(tap);
    world.network.faults.latency = calmNetwork().latency;
  });
  const { leader } = cluster;
  if (leader !== null) isolateForAWhile(scene, leader);
}

/** Cuts the power to a node that may have just voted. */
function shake(scene: FaultScene, candidate: SimulatedNode): void {
  const { cluster, prng } = scene;
  const voter = prng.pick(cluster.nodes.filter((node) => node !== candidate));
  if (prng.chance(0.4)) armHardStateCrash(scene, voter, prng.range(1, 20));
  else crashFor(scene, voter, { kind: "power_loss", downMs: prng.range(0, 10) });
}

function isolateForAWhile(scene: FaultScene, node: SimulatedNode): void {
  const mends: (() => void)[] = [];
  isolate({ ...scene, mend: (action) => mends.push(action) }, node);
  const mendAll = (): void => mends.forEach((action) => action());
  scene.after(scene.prng.range(100, 2_000), mendAll);
  scene.mend(mendAll);
}

/** Removes one or two members. They later join again with empty data directories. */
export function memberRemoval(scene: FaultScene): void {
  takeOut(scene, "remove");
}

export function memberDemotion(scene: FaultScene): void {
  takeOut(scene, "demote");
}

function takeOut(scene: FaultScene, action: "remove" | "demote"): void {
  const { cluster, prng } = scene;
  const ids = prng.shuffle(cluster.nodes.map(({ id }) => id)).slice(0, prng.pick([1, 1, 2]));
  if (!cluster.hasFormed || ids.length > cluster.spareCount || cluster.leader === null) return;
  scene.note(`${action} node ${ids.join(" and ")}`);
  cluster.members.takeOut(ids, action);
  scene.mend(() => cluster.members.takeBack(ids));
}
