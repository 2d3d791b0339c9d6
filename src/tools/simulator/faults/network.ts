/**
 * Network faults that affect single messages, connections, or the links between hosts.
 *
 * @module
 */
import { machineName } from "../cluster/simulated_cluster.ts";
import { type FrameVerdict, healthyNetwork, type ObservedFrame } from "../world/simulated_link.ts";
import type { LinkSelection } from "../world/simulated_network.ts";
import { cutUntilEnd, drawNode, type FaultContext, othersThan } from "./fault_context.ts";

/** Drops random messages while their connections stay open. */
export function frameLoss(fault: FaultContext): void {
  injectFrameFault(fault, "frames are lost", () => ({ kind: "drop" }));
}

/** Delays random messages, so that later messages overtake them. */
export function frameReorder(fault: FaultContext): void {
  const { prng } = fault;
  const delayMsMax = prng.pick([2, 30, 300, 2_000]);
  injectFrameFault(fault, `frames are delayed by up to ${delayMsMax} ms`, () => ({
    kind: "delay",
    delayMs: prng.range(1, delayMsMax),
  }));
}

/**
 * Delivers some of the nodes' messages twice. Client requests are never duplicated, because the
 * protocol relies on the stream to deliver each request once. A duplicate could be applied after a
 * "not applied" response.
 */
export function frameDuplication(fault: FaultContext): void {
  injectFrameFault(
    fault,
    "frames arrive twice",
    ({ from }) => ({ kind: isNodeHost(from) ? "duplicate" : "deliver" }),
  );
}

export function slowNetwork(fault: FaultContext): void {
  const { faults } = fault.world.network;
  const typicalMs = fault.prng.range(5, 80);
  fault.addToTimeline(`slow network, ${typicalMs} ms`);
  faults.latency = { minMs: typicalMs / 8, typicalMs, tailChance: 0.1, tailMs: 10 * typicalMs };
  fault.onEnd(() => faults.latency = healthyNetwork().latency);
}

function isNodeHost(host: string): boolean {
  return host.startsWith("node-");
}

function injectFrameFault(
  fault: FaultContext,
  what: string,
  verdict: (frame: ObservedFrame) => FrameVerdict,
): void {
  const { prng, frameFaults } = fault;
  const chance = prng.pick([0.02, 0.1, 0.3]);
  const betweenNodes = prng.chance(0.7);
  fault.addToTimeline(`${what} (${chance * 100} %${betweenNodes ? ", between nodes" : ""})`);
  fault.onEnd(frameFaults.add((frame) => {
    const { from, to } = frame;
    if (betweenNodes && !(isNodeHost(from) && isNodeHost(to))) return { kind: "deliver" };
    return prng.chance(chance) ? verdict(frame) : { kind: "deliver" };
  }));
}

/** Splits the nodes into two groups that cannot reach each other. Clients may be split too. */
export function partition(fault: FaultContext): void {
  const selection = drawPartition(fault, true);
  fault.addToTimeline(`partition of ${describePartition(selection)}`);
  cutUntilEnd(fault, selection);
}

export function oneWayPartition(fault: FaultContext): void {
  const selection = drawPartition(fault, false);
  fault.addToTimeline(`one-way partition of ${describePartition(selection)}`);
  cutUntilEnd(fault, selection);
}

export function flappingPartition(fault: FaultContext): void {
  const { prng, world } = fault;
  const selection = drawPartition(fault, prng.chance(0.7));
  const pauseMs = prng.pick([10, 50, 300]);
  fault.addToTimeline(`flapping partition of ${describePartition(selection)}`);
  let isOver = false;
  const flap = (): void => {
    if (isOver) return;
    world.network.cut(selection);
    fault.after(prng.range(1, 4 * pauseMs), () => {
      world.network.mend(selection);
      fault.after(prng.range(1, pauseMs), flap);
    });
  };
  flap();
  fault.onEnd(() => {
    isOver = true;
    world.network.mend(selection);
  });
}

/** Cuts random one-way links between nodes. */
export function partialPartition(fault: FaultContext): void {
  const { cluster, prng, world } = fault;
  const names = cluster.nodes.map(({ id }) => machineName(id));
  const selections = names.flatMap((from) =>
    names.filter((to) => to !== from && prng.chance(0.3)).map((to) => ({
      from: [from],
      to: [to],
      bothWays: false,
    }))
  );
  fault.addToTimeline(
    `partial partition: ${selections.map(describePartition).join(", ") || "nothing cut"}`,
  );
  for (const selection of selections) world.network.cut(selection);
  fault.onEnd(() => selections.forEach((selection) => world.network.mend(selection)));
}

/** Resets all connections of one node. */
export function resets(fault: FaultContext): void {
  resetConnections(fault, false);
}

/** Resets all connections of one node without notifying one end. */
export function halfOpenResets(fault: FaultContext): void {
  resetConnections(fault, true);
}

/** Drops the connections of one node, or of all hosts, without notifying either end. */
export function droppedConnections(fault: FaultContext): void {
  const { prng, world } = fault;
  if (prng.chance(0.3)) {
    fault.addToTimeline("all connections are silently dropped");
    world.network.forget();
    return;
  }
  const node = drawNode(fault);
  fault.addToTimeline(`the connections of node ${node.id} are silently dropped`);
  world.network.forget({ hosts: [machineName(node.id)] });
}

export function slowLink(fault: FaultContext): void {
  const { prng, world } = fault;
  const node = drawNode(fault);
  const typicalMs = prng.range(5, 200);
  const latency = { minMs: typicalMs / 4, typicalMs, tailChance: 0.1, tailMs: 3 * typicalMs };
  const outgoing = prng.chance(0.5);
  const own = machineName(node.id);
  const links = othersThan(fault, node).map((other) =>
    outgoing ? world.network.link(own, other) : world.network.link(other, own)
  );
  fault.addToTimeline(
    `slow ${outgoing ? "out" : "in"}going links of node ${node.id}, ${typicalMs} ms`,
  );
  for (const link of links) link.latency = latency;
  fault.onEnd(() => {
    for (const link of links) link.latency = null;
  });
}

/**
 * Limits the bandwidth of one node's links, so that a large message delays the messages after it.
 */
export function lowBandwidthLink(fault: FaultContext): void {
  const { prng, world } = fault;
  const node = drawNode(fault);
  const own = machineName(node.id);
  const links = othersThan(fault, node).flatMap((other) => [
    world.network.link(own, other),
    world.network.link(other, own),
  ]);
  const bytesPerMs = prng.pick([20, 100, 500]);
  fault.addToTimeline(`bandwidth of node ${node.id} is limited to ${bytesPerMs} bytes per ms`);
  for (const link of links) link.bytesPerMs = bytesPerMs;
  fault.onEnd(() => {
    for (const link of links) link.bytesPerMs = Infinity;
  });
}

function drawPartition({ cluster, prng, world }: FaultContext, bothWays: boolean): LinkSelection {
  const nodes = prng.shuffle(cluster.nodes.map(({ id }) => machineName(id)));
  const size = prng.range(Math.min(1, nodes.length - 1), Math.max(0, nodes.length - 1));
  const from = nodes.slice(0, size);
  const to = nodes.slice(size);
  // Clients that reach both sides can observe responses from a deposed leader.
  if (prng.chance(0.5)) {
    for (const { name } of world.machines) {
      if (!nodes.includes(name)) (prng.chance(0.5) ? from : to).push(name);
    }
  }
  return { from, to, bothWays };
}

function describePartition({ from, to, bothWays }: LinkSelection): string {
  const arrow = bothWays === false ? "→" : "|";
  return `${from.join(" ")} ${arrow} ${to.join(" ")}`;
}

function resetConnections(fault: FaultContext, halfOpen: boolean): void {
  const node = drawNode(fault);
  fault.addToTimeline(`${halfOpen ? "half-open " : ""}resets of node ${node.id}`);
  fault.world.network.reset({ hosts: [machineName(node.id)], halfOpen });
}
