/**
 * Faults of messages, and of the wires between machines.
 *
 * @module
 */
import { machineName } from "../cluster/simulated_cluster.ts";
import { calmNetwork, type FrameVerdict, type ObservedFrame } from "../world/simulated_link.ts";
import type { LinkSelection } from "../world/simulated_network.ts";
import { cutUntilMended, drawNode, type FaultScene, othersThan } from "./fault_scene.ts";

/** Whole messages disappear from connections that stand. */
export function frameLoss(scene: FaultScene): void {
  disturb(scene, "frames are lost", () => ({ kind: "drop" }));
}

/** Whole messages are overtaken by later ones. */
export function frameReorder(scene: FaultScene): void {
  const { prng } = scene;
  const delayMsMax = prng.pick([2, 30, 300, 2_000]);
  disturb(scene, `frames are delayed by up to ${delayMsMax} ms`, () => ({
    kind: "delay",
    delayMs: prng.range(1, delayMsMax),
  }));
}

/**
 * Whole messages arrive twice. Not requests of clients: a stream brings each once, and "not
 * applied" is said of the one that it answers, so nobody could say it if another came later.
 */
export function frameDuplication(scene: FaultScene): void {
  disturb(
    scene,
    "frames arrive twice",
    ({ from }) => ({ kind: isNode(from) ? "duplicate" : "deliver" }),
  );
}

/** Everything takes long. */
export function slowNetwork(scene: FaultScene): void {
  const { faults } = scene.world.network;
  const typicalMs = scene.prng.range(5, 80);
  scene.note(`slow network, ${typicalMs} ms`);
  faults.latency = { minMs: typicalMs / 8, typicalMs, tailChance: 0.1, tailMs: 10 * typicalMs };
  scene.mend(() => {
    faults.latency = calmNetwork().latency;
  });
}

function isNode(host: string): boolean {
  return host.startsWith("node-");
}

function disturb(
  scene: FaultScene,
  what: string,
  verdict: (frame: ObservedFrame) => FrameVerdict,
): void {
  const { prng, frames } = scene;
  const chance = prng.pick([0.02, 0.1, 0.3]);
  const betweenNodes = prng.chance(0.7);
  scene.note(`${what} (${chance * 100} %${betweenNodes ? ", between nodes" : ""})`);
  scene.mend(frames.add((frame) => {
    const { from, to } = frame;
    if (betweenNodes && !(isNode(from) && isNode(to))) return { kind: "deliver" };
    return prng.chance(chance) ? verdict(frame) : { kind: "deliver" };
  }));
}

/** The nodes fall into two parts, clients on either side. */
export function partition(scene: FaultScene): void {
  const selection = divide(scene, true);
  scene.note(`partition of ${describe(selection)}`);
  cutUntilMended(scene, selection);
}

/** One part hears the other and is not heard. */
export function oneWayPartition(scene: FaultScene): void {
  const selection = divide(scene, false);
  scene.note(`one-way partition of ${describe(selection)}`);
  cutUntilMended(scene, selection);
}

/** A wire that is cut and mended again and again. */
export function flappingPartition(scene: FaultScene): void {
  const { prng, world } = scene;
  const selection = divide(scene, prng.chance(0.7));
  const pauseMs = prng.pick([10, 50, 300]);
  scene.note(`flapping partition of ${describe(selection)}`);
  let isOver = false;
  const flap = (): void => {
    if (isOver) return;
    world.network.cut(selection);
    scene.after(prng.range(1, 4 * pauseMs), () => {
      world.network.mend(selection);
      scene.after(prng.range(1, pauseMs), flap);
    });
  };
  flap();
  scene.mend(() => {
    isOver = true;
    world.network.mend(selection);
  });
}

/** Some pairs of nodes do not reach each other, others do: no two nodes see the same cluster. */
export function raggedPartition(scene: FaultScene): void {
  const { cluster, prng, world } = scene;
  const names = cluster.nodes.map(({ id }) => machineName(id));
  const selections = names.flatMap((from) =>
    names.filter((to) => to !== from && prng.chance(0.3)).map((to) => ({
      from: [from],
      to: [to],
      bothWays: false,
    }))
  );
  scene.note(`partial partition: ${selections.map(describe).join(", ") || "nothing cut"}`);
  for (const selection of selections) world.network.cut(selection);
  scene.mend(() => selections.forEach((selection) => world.network.mend(selection)));
}

/** Connections of one machine are reset. */
export function resets(scene: FaultScene): void {
  reset(scene, false);
}

/** Connections of one machine are reset, and one side does not learn of it. */
export function halfOpenResets(scene: FaultScene): void {
  reset(scene, true);
}

/** The network forgets the connections of one machine, or of all, without a word. */
export function forgottenConnections(scene: FaultScene): void {
  const { prng, world } = scene;
  if (prng.chance(0.3)) {
    scene.note("all connections are silently dropped");
    world.network.forget();
    return;
  }
  const node = drawNode(scene);
  scene.note(`the connections of node ${node.id} are silently dropped`);
  world.network.forget({ hosts: [machineName(node.id)] });
}

/** One machine is far away in one direction. */
export function slowLink(scene: FaultScene): void {
  const { prng, world } = scene;
  const node = drawNode(scene);
  const typicalMs = prng.range(5, 200);
  const latency = { minMs: typicalMs / 4, typicalMs, tailChance: 0.1, tailMs: 3 * typicalMs };
  const outgoing = prng.chance(0.5);
  const own = machineName(node.id);
  const links = othersThan(scene, node).map((other) =>
    outgoing ? world.network.link(own, other) : world.network.link(other, own)
  );
  scene.note(`slow ${outgoing ? "out" : "in"}going links of node ${node.id}, ${typicalMs} ms`);
  for (const link of links) link.latency = latency;
  scene.mend(() => {
    for (const link of links) link.latency = null;
  });
}

/** Little passes on the lines of one machine: what is large holds up what comes behind it. */
export function narrowLink(scene: FaultScene): void {
  const { prng, world } = scene;
  const node = drawNode(scene);
  const own = machineName(node.id);
  const links = othersThan(scene, node).flatMap((other) => [
    world.network.link(own, other),
    world.network.link(other, own),
  ]);
  const bytesPerMs = prng.pick([20, 100, 500]);
  scene.note(`bandwidth of node ${node.id} is limited to ${bytesPerMs} bytes per ms`);
  for (const link of links) link.bytesPerMs = bytesPerMs;
  scene.mend(() => {
    for (const link of links) link.bytesPerMs = Infinity;
  });
}

function divide({ cluster, prng, world }: FaultScene, bothWays: boolean): LinkSelection {
  const nodes = prng.shuffle(cluster.nodes.map(({ id }) => machineName(id)));
  const size = prng.range(Math.min(1, nodes.length - 1), Math.max(0, nodes.length - 1));
  const from = nodes.slice(0, size);
  const to = nodes.slice(size);
  // Clients that reach both sides see what a deposed leader says; others see one side alone.
  if (prng.chance(0.5)) {
    for (const { name } of world.machines) {
      if (!nodes.includes(name)) (prng.chance(0.5) ? from : to).push(name);
    }
  }
  return { from, to, bothWays };
}

function describe({ from, to, bothWays }: LinkSelection): string {
  const arrow = bothWays === false ? "→" : "|";
  return `${from.join(" ")} ${arrow} ${to.join(" ")}`;
}

function reset(scene: FaultScene, halfOpen: boolean): void {
  const node = drawNode(scene);
  scene.note(`${halfOpen ? "half-open " : ""}resets of node ${node.id}`);
  scene.world.network.reset({ hosts: [machineName(node.id)], halfOpen });
}
