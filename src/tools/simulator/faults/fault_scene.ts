/**
 * The scene of one fault: the things that it has to work with.
 *
 * @module
 */
import { encodeKvQuery } from "../../../core/wire/messages/kv_codec.ts";
import {
  type ClusterTap,
  machineName,
  type SimulatedCluster,
  type SimulatedNode,
} from "../cluster/simulated_cluster.ts";
import { isExpected } from "../expected_error.ts";
import type { Prng } from "../prng.ts";
import type {
  FrameFault,
  FrameVerdict,
  NetworkFaults,
  ObservedFrame,
} from "../world/simulated_link.ts";
import type { SimulatedWorld } from "../world/simulated_runtime.ts";
import type { LinkSelection } from "../world/simulated_network.ts";

/** One fault in one run. */
export interface FaultScene {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  /** What happens to whole messages. */
  readonly frames: FrameFaults;
  /** This fault's own: what it draws shifts nobody else's draws. */
  readonly prng: Prng;
  /** How long the fault lasts, in milliseconds. */
  readonly lastsMs: number;
  /** Writes a line of the timeline, with the number of the fault. */
  note(text: string): void;
  /** Does something later, unless the time of faults is over by then. */
  after(delayMs: number, action: () => void): void;
  /** Undoes something when the fault has lasted, or with the end of all faults. */
  mend(action: () => void): void;
}

/** Does one fault: at once, or when the moment comes that it waits for. */
export type FaultAction = (scene: FaultScene) => void;

/** A fraction of a millisecond as often as a few, so that it falls between what follows at once. */
export function drawMomentMs(prng: Prng): number {
  const longestMs = prng.pick([0, 0.25, 1, 4, 16]);
  return longestMs * prng.fraction();
}

/** One of the nodes: often the leader, on whom most depends. */
export function drawNode({ cluster, prng }: FaultScene): SimulatedNode {
  const leader = prng.chance(0.4) ? cluster.leader : null;
  const other = prng.pick(cluster.nodes);
  return leader ?? other;
}

/** How long a node that a fault has ended stays down: often only for a moment. */
export function drawDownMs({ prng, lastsMs }: FaultScene): number {
  return prng.chance(0.5) ? prng.range(0, 40) : lastsMs;
}

/** Ends a node and starts it again, unless it is down already. */
export function crashFor(
  scene: FaultScene,
  node: SimulatedNode,
  crash: { readonly kind: "kill" | "power_loss"; readonly downMs: number },
): void {
  if (!node.up) return;
  scene.note(`${crash.kind} of node ${node.id} for ${Math.round(crash.downMs)} ms`);
  scene.cluster.crash(node, crash.kind);
  scene.cluster.startAfter(node, crash.downMs);
}

/** The names of all machines but one node's, clients with them where `withClients`. */
export function othersThan(
  { world, cluster }: FaultScene,
  node: SimulatedNode,
  withClients = false,
): string[] {
  const names = withClients
    ? world.machines.map((machine) => machine.name)
    : cluster.nodes.map(({ id }) => machineName(id));
  return names.filter((name) => name !== machineName(node.id));
}

/** Installs `tap` until the fault ends. */
export function tapUntilMended(scene: FaultScene, tap: ClusterTap): void {
  scene.cluster.taps.add(tap);
  scene.mend(() => scene.cluster.taps.delete(tap));
}

/** Cuts the selected links until the fault ends. */
export function cutUntilMended(scene: FaultScene, selection: LinkSelection): void {
  scene.world.network.cut(selection);
  scene.mend(() => scene.world.network.mend(selection));
}

/** Cuts a node off from the others, both ways or one way, until the fault is mended. */
export function isolate(scene: FaultScene, node: SimulatedNode): void {
  const { prng } = scene;
  const others = othersThan(scene, node, prng.chance(0.25));
  if (others.length === 0) return;
  const alone = [machineName(node.id)];
  const way = prng.pick(["both", "both", "out", "in"]);
  const selection = way === "in"
    ? { from: others, to: alone, bothWays: false }
    : { from: alone, to: others, bothWays: way === "both" };
  scene.note(`node ${node.id} is cut off (${way === "both" ? "both ways" : `${way}going`})`);
  cutUntilMended(scene, selection);
}

const DELIVER: FrameVerdict = { kind: "deliver" };

/**
 * Whether a machine gets what was sent to it, all and in order, or nothing any more. Nodes and
 * requests bear more than TCP does to them; a watch relies on that nothing is missing in between.
 */
function isUnfailing(machine: string): boolean {
  return /^(?:watcher|holder)-/.test(machine);
}

/**
 * What happens to whole messages: any number of faults at the same time, each asked in turn.
 *
 * A connection keeps the fault that it was born with, so one function is installed for the whole
 * run, and what it asks changes.
 */
export class FrameFaults {
  readonly #active = new Set<FrameFault>();

  /** Makes every connection from now on ask these faults. */
  install(network: NetworkFaults): void {
    network.frameFault = (frame) => this.#verdict(frame);
  }

  /** Starts a fault; what it returns ends it. */
  add(fault: FrameFault): () => void {
    this.#active.add(fault);
    return () => void this.#active.delete(fault);
  }

  /** Ends all. */
  clear(): void {
    this.#active.clear();
  }

  #verdict(frame: ObservedFrame): FrameVerdict {
    if (isUnfailing(frame.to) || isUnfailing(frame.from)) return DELIVER;
    for (const fault of this.#active) {
      const verdict = fault(frame);
      if (verdict.kind !== "deliver") return verdict;
    }
    return DELIVER;
  }
}

const READS_MAX = 150;
const STALE_READS = 25;
const STALE_READS_EVERY_MS = 1;
const QUERY = encodeKvQuery({ type: "get", key: new TextEncoder().encode("local") });

/**
 * Reads at a node until the fault is mended, as far as its process lives and runs.
 *
 * An application in the process of a node that reads there again and again: it sees what a node
 * serves that leads no longer and does not know it. A client from outside rarely asks one in time.
 */
export function readAt(scene: FaultScene, node: SimulatedNode): void {
  const own = node.machine.runtime?.process;
  const { running } = node;
  if (own === undefined || running === null) return;
  const pauseMs = scene.prng.pick([5, 20, 60]);
  const consistency = scene.cluster.leaseReads && scene.prng.chance(0.7) ? "lease" : "linearizable";
  const { checkers, defects } = scene.cluster;
  let left = READS_MAX;
  const read = (): void => {
    if (left === 0) return;
    left -= 1;
    const { committedIndex } = checkers.quorumRule;
    const label = `${consistency} read in the process of node ${node.id}`;
    running.raft.query(QUERY, { consistency, maxAgeMs: 0 }).then(({ index }) => {
      checkers.onRead({ committedIndex, index, servedBy: node.id, label });
    }).catch((error) => {
      if (!isExpected(error)) defects.push(error);
    });
    readStale(scene, node, running);
    if (own.alive) own.schedule(read, 2 * pauseMs * scene.prng.fraction());
  };
  own.schedule(read, 0);
  scene.mend(() => {
    left = 0;
  });
}

/** Reads at a node that goes on after a pause, while it works off what has waited for it. */
export function readStaleAfterPause(scene: FaultScene, node: SimulatedNode): void {
  const own = node.machine.runtime?.process;
  const { running } = node;
  if (own === undefined || running === null || !own.alive) return;
  for (let count = 0; count < STALE_READS; count += 1) {
    own.schedule(() => readStale(scene, node, running), count * STALE_READS_EVERY_MS);
  }
}

/** One read of the state as it is: it is no older than is said. */
function readStale(
  scene: FaultScene,
  node: SimulatedNode,
  running: NonNullable<SimulatedNode["running"]>,
): void {
  const { checkers, defects } = scene.cluster;
  const askedAtMs = scene.world.scheduler.nowMs;
  const { slowestRate: rate } = node.machine.clock;
  running.raft.query(QUERY, { consistency: "stale", maxAgeMs: 0 }).then(({ index, ageMs }) => {
    checkers.staleAge.onStaleRead({ askedAtMs, ageMs, rate, index, servedBy: node.id });
  }).catch((error) => {
    if (!isExpected(error)) defects.push(error);
  });
}
