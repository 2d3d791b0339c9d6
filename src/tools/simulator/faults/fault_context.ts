/**
 * The context in which a fault action runs, and helpers that several faults share.
 *
 * @module
 */
import { getUint64 } from "../../../base/bytes.ts";
import { ClientMessage_Which } from "../../../wire/format/generated/tags.ts";
import { ID_OFFSET, TAG_OFFSET } from "../../../wire/format/hot_frame.ts";
import { decodeClientMessage } from "../../../wire/messages/client_codec.ts";
import { encodeKvQuery } from "../../../wire/key_value/kv_codec.ts";
import {
  type ClusterTap,
  machineName,
  type SimulatedCluster,
  type SimulatedNode,
} from "../cluster/simulated_cluster.ts";
import { isExpectedError } from "../expected_error.ts";
import type { Prng } from "../prng.ts";
import type {
  FrameFault,
  FrameVerdict,
  NetworkFaults,
  ObservedFrame,
} from "../world/simulated_link.ts";
import type { SimulatedWorld } from "../world/simulated_runtime.ts";
import type { LinkSelection } from "../world/simulated_network.ts";

/** Each injected fault has its own context. */
export interface FaultContext {
  readonly world: SimulatedWorld;
  readonly cluster: SimulatedCluster;
  readonly frameFaults: FrameFaults;
  /** Using this generator does not affect the random choices of other faults. */
  readonly prng: Prng;
  readonly lastsMs: number;
  /** Adds a line to the timeline, prefixed with the fault's number. */
  addToTimeline(text: string): void;
  /** Runs `action` after `delayMs`, unless fault injection has stopped by then. */
  after(delayMs: number, action: () => void): void;
  /** Registers a cleanup action. It runs after `lastsMs`, or earlier if fault injection stops. */
  onEnd(action: () => void): void;
}

/** Injects one fault, either immediately or when an event that it waits for occurs. */
export type FaultAction = (fault: FaultContext) => void;

/**
 * Returns a random delay of up to 16 ms. The delay is often below one millisecond, so that a fault
 * can land between two close events.
 */
export function drawShortDelayMs(prng: Prng): number {
  const longestMs = prng.pick([0, 0.25, 1, 4, 16]);
  return longestMs * prng.fraction();
}

/** Picks a random node. It prefers the leader, because a fault there has the most impact. */
export function drawNode({ cluster, prng }: FaultContext): SimulatedNode {
  const leader = prng.chance(0.4) ? cluster.leader : null;
  const other = prng.pick(cluster.nodes);
  return leader ?? other;
}

/** Returns a random downtime: either up to 40 ms, or the duration of the fault. */
export function drawDownMs({ prng, lastsMs }: FaultContext): number {
  return prng.chance(0.5) ? prng.range(0, 40) : lastsMs;
}

/** Crashes a node, and restarts it after `downMs`. Does nothing if the node is already down. */
export function crashFor(
  fault: FaultContext,
  node: SimulatedNode,
  crash: { readonly kind: "kill" | "power_loss"; readonly downMs: number },
): void {
  if (!node.up) return;
  fault.addToTimeline(`${crash.kind} of node ${node.id} for ${Math.round(crash.downMs)} ms`);
  fault.cluster.crash(node, crash.kind);
  fault.cluster.startAfter(node, crash.downMs);
}

/** Returns the host names of the other nodes, and with `withClients` also those of the clients. */
export function othersThan(
  { world, cluster }: FaultContext,
  node: SimulatedNode,
  withClients = false,
): string[] {
  const names = withClients
    ? world.machines.map((machine) => machine.name)
    : cluster.nodes.map(({ id }) => machineName(id));
  return names.filter((name) => name !== machineName(node.id));
}

/** Attaches `tap` to the cluster until the fault ends. */
export function observeUntilEnd(fault: FaultContext, tap: ClusterTap): void {
  fault.cluster.taps.add(tap);
  fault.onEnd(() => fault.cluster.taps.delete(tap));
}

/** Cuts the selected network links until the fault ends. */
export function cutUntilEnd(fault: FaultContext, selection: LinkSelection): void {
  fault.world.network.cut(selection);
  fault.onEnd(() => fault.world.network.mend(selection));
}

/** Cuts a node off from the other nodes, in one or both directions, until the fault ends. */
export function isolate(fault: FaultContext, node: SimulatedNode): void {
  const { prng } = fault;
  const others = othersThan(fault, node, prng.chance(0.25));
  if (others.length === 0) return;
  const alone = [machineName(node.id)];
  const way = prng.pick(["both", "both", "out", "in"]);
  const selection = way === "in"
    ? { from: others, to: alone, bothWays: false }
    : { from: alone, to: others, bothWays: way === "both" };
  fault.addToTimeline(
    `node ${node.id} is cut off (${way === "both" ? "both ways" : `${way}going`})`,
  );
  cutUntilEnd(fault, selection);
}

const DELIVER: FrameVerdict = { kind: "deliver" };
const DROP: FrameVerdict = { kind: "drop" };

/**
 * Returns true for client hosts whose messages must arrive in order and without gaps. Nodes and
 * ordinary requests tolerate lost, reordered and duplicated messages, but a watch does not.
 */
function needsOrderedDelivery(machine: string): boolean {
  return /^(?:watcher|holder|subscriber)-/.test(machine);
}

/**
 * Returns true for the last message of a graceful close, which states that the node has responded
 * to every request that it accepted. A peer message with the same tag has a term above 0 in place
 * of the id.
 */
function isFinalNotice(frame: Uint8Array): boolean {
  const isError = frame[TAG_OFFSET] === ClientMessage_Which.ERROR_ANSWER;
  if (!isError || getUint64(frame, ID_OFFSET) !== 0) return false;
  const message = decodeClientMessage(frame);
  return message.type === "errorAnswer" && message.applied === "no";
}

/**
 * The active faults that drop, delay or duplicate whole messages. A connection keeps the callback
 * that was installed when it was opened, so a single callback consults this changing set.
 */
export class FrameFaults {
  readonly #activeFaults = new Set<FrameFault>();
  /** The links on which a message was dropped or delayed, as "FROM TO". */
  readonly #linksWithGaps = new Set<string>();

  /** Affects only connections that are opened after this call. */
  install(network: NetworkFaults): void {
    network.frameFault = (frame) => this.#verdictForFrame(frame);
  }

  /** Returns a function that deactivates the fault. */
  add(fault: FrameFault): () => void {
    this.#activeFaults.add(fault);
    return () => void this.#activeFaults.delete(fault);
  }

  clear(): void {
    this.#activeFaults.clear();
  }

  #verdictForFrame(frame: ObservedFrame): FrameVerdict {
    if (needsOrderedDelivery(frame.to) || needsOrderedDelivery(frame.from)) return DELIVER;
    // The notice would be false after a missing response, and TCP never delivers it past a gap.
    // A frame does not identify its connection, so the rule covers all connections of the link.
    if (isFinalNotice(frame.bytes) && this.#linksWithGaps.has(linkOf(frame))) return DROP;
    for (const fault of this.#activeFaults) {
      const verdict = fault(frame);
      if (verdict.kind === "deliver") continue;
      if (verdict.kind !== "duplicate") this.#linksWithGaps.add(linkOf(frame));
      return verdict;
    }
    return DELIVER;
  }
}

function linkOf({ from, to }: ObservedFrame): string {
  return `${from} ${to}`;
}

const READS_MAX = 150;
const STALE_READS = 25;
const STALE_READS_EVERY_MS = 1;
const QUERY = encodeKvQuery({ type: "get", key: new TextEncoder().encode("local") });

/**
 * Reads repeatedly from inside a node's process until the fault ends. This detects stale reads from
 * a deposed leader, which an external client rarely reaches in time.
 */
export function keepReadingOn(fault: FaultContext, node: SimulatedNode): void {
  const own = node.machine.runtime?.process;
  const { running } = node;
  if (own === undefined || running === null) return;
  const pauseMs = fault.prng.pick([5, 20, 60]);
  const consistency = fault.cluster.leaseReads && fault.prng.chance(0.7) ? "lease" : "linearizable";
  const { checkers, defects } = fault.cluster;
  let left = READS_MAX;
  const read = (): void => {
    if (left === 0) return;
    left -= 1;
    const { committedIndex } = checkers.quorumRule;
    const label = `${consistency} read in the process of node ${node.id}`;
    running.raft.query(QUERY, { consistency, maxAgeMs: 0 }).then(({ index }) => {
      checkers.onRead({ committedIndex, index, servedBy: node.id, label });
    }).catch((error) => {
      if (!isExpectedError(error)) defects.push(error);
    });
    readStale(fault, node, running);
    if (own.alive) own.schedule(read, 2 * pauseMs * fault.prng.fraction());
  };
  own.schedule(read, 0);
  fault.onEnd(() => left = 0);
}

/** Sends stale reads while a resumed node is still processing its backlog. */
export function readStaleAfterPause(fault: FaultContext, node: SimulatedNode): void {
  const own = node.machine.runtime?.process;
  const { running } = node;
  if (own === undefined || running === null || !own.alive) return;
  for (let count = 0; count < STALE_READS; count += 1) {
    own.schedule(() => readStale(fault, node, running), count * STALE_READS_EVERY_MS);
  }
}

function readStale(
  fault: FaultContext,
  node: SimulatedNode,
  running: NonNullable<SimulatedNode["running"]>,
): void {
  const { checkers, defects } = fault.cluster;
  const askedAtMs = fault.world.scheduler.nowMs;
  const { slowestRate: rate } = node.machine.clock;
  running.raft.query(QUERY, { consistency: "stale", maxAgeMs: 0 }).then(({ index, ageMs }) => {
    checkers.staleAge.onStaleRead({ askedAtMs, ageMs, rate, index, servedBy: node.id });
  }).catch((error) => {
    if (!isExpectedError(error)) defects.push(error);
  });
}
