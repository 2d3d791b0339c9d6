/**
 * Runs the nodes of `raft demo` as child processes, and injects faults into them.
 *
 * The nodes never outlive the demo process:
 * - On a graceful stop, the demo sends them SIGTERM.
 * - On a forced exit, an exit hook sends them SIGKILL.
 * - If the demo is killed, their standard input closes and they exit. The watchdog in demo_guard.ts
 *   resumes paused nodes so that they can exit too.
 *
 * @module
 */
import { joinAddress } from "../../../base/address.ts";
import { assert } from "../../../base/assert.ts";
import type { ChildProcess, HostProcess } from "../../../base/runtime/process.ts";
import { listenError, NetworkError, type Runtime } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { blockCommand } from "./control_channel.ts";

export const DEMO_CLUSTER = "demo";

const STOP_TIMEOUT_MS = 3_000;

const LOG_LINES_SHOWN_MAX = 5;

/** Environment variables that could make the executable do something other than run a node. */
const SCRUBBED_VARIABLES = ["BUN_BE_BUN", "BUN_OPTIONS", "NODE_OPTIONS"];

export interface LocalNode {
  readonly id: NodeId;
  readonly address: Address;
  readonly dataPath: string;
  readonly logPath: string;
  /** The `raft start` flags with which the node bootstraps or joins the cluster. */
  readonly formation: readonly string[];
}

export type NodeState = "running" | "paused" | "dead";

export interface LocalClusterOptions {
  readonly host: HostProcess;
  readonly runtime: Runtime;
  readonly directory: string;
  readonly addresses: readonly Address[];
  /** True if the last address belongs to a witness. Default: false. */
  readonly hasWitness?: boolean;
  readonly secretFile?: string | undefined;
  /** Called each time a node starts, with the process ids of all running nodes. */
  readonly onStart?: (pids: readonly number[]) => void;
}

function nodeEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
): Record<string, string | undefined> {
  const kept = Object.entries(environment).filter(([name]) =>
    !SCRUBBED_VARIABLES.includes(name) && !name.startsWith("RAFT_")
  );
  return Object.fromEntries(kept);
}

export class LocalCluster {
  /** Resolves with the id of the first node that exits without being stopped, killed or removed. */
  readonly unexpectedExit: Promise<NodeId>;
  readonly #options: LocalClusterOptions;
  readonly #children = new Map<NodeId, ChildProcess>();
  readonly #nodes: LocalNode[];
  readonly #pausedNodeIds = new Set<NodeId>();
  /** The partition number of each isolated node. All other nodes are in partition 0. */
  readonly #partitionByNode = new Map<NodeId, number>();
  #lastPartition = 0;
  readonly #removeExitHandler: () => void;
  #reportNodeExit: (id: NodeId) => void = () => {};
  #isStopped = false;

  /** Does not start any node. */
  constructor(options: LocalClusterOptions) {
    this.#options = options;
    const { addresses, hasWitness = false } = options;
    const servers = hasWitness ? addresses.slice(0, -1) : addresses;
    const peers = servers.map((address, position) => `${position + 1}=${address}`);
    this.#nodes = addresses.map((address, position) => {
      const formation = position < servers.length
        ? ["--peers", peers.join(",")]
        : ["--witness", "--join", servers.join(",")];
      return this.#buildLocalNode(position + 1, { address, formation });
    });
    this.unexpectedExit = new Promise((resolve) => this.#reportNodeExit = resolve);
    this.#removeExitHandler = options.host.onExit(() => this.killAll());
  }

  /** The current members, in ascending order of id. */
  get nodes(): readonly LocalNode[] {
    return this.#nodes;
  }

  get witness(): LocalNode | null {
    return this.#nodes.find(({ formation }) => formation.includes("--witness")) ?? null;
  }

  get endpoints(): readonly Address[] {
    return this.nodes.map(({ address }) => address);
  }

  pidOf(id: NodeId): number | null {
    return this.#children.get(id)?.pid ?? null;
  }

  /** Returns the largest group of running, unpaused nodes that can reach each other. */
  largestPartition(): readonly NodeId[] {
    const working = this.running().filter((id) => !this.#pausedNodeIds.has(id));
    const sideOf = (id: NodeId): number => this.#partitionByNode.get(id) ?? 0;
    const sides = working.map((id) => working.filter((other) => sideOf(other) === sideOf(id)));
    return sides.sort((a, b) => b.length - a.length)[0] ?? [];
  }

  /** Throws if the cluster has been stopped. */
  start(id: NodeId): void {
    if (this.#isStopped) throw new Error(`Cannot start node ${id}: the cluster was stopped`);
    assert(!this.#children.has(id), () => `node ${id} is already running`);
    const { host, secretFile } = this.#options;
    const node = this.#node(id);
    const child = host.spawn({
      command: [
        ...host.selfCommand,
        ...["start", "--id", String(id), "--data", node.dataPath],
        ...["--listen", node.address, ...node.formation, "--cluster", DEMO_CLUSTER],
        ...["--log-format", "text", "--stop-with-input"],
        ...secretFile === undefined ? [] : ["--secret-file", secretFile],
      ],
      environment: nodeEnvironment(host.environment),
      logPath: node.logPath,
    });
    this.#children.set(id, child);
    this.#sendPartition(id);
    this.#options.onStart?.([...this.#children.values()].map(({ pid }) => pid));
    child.ended.then(({ code }) => {
      if (this.#children.get(id) !== child) return;
      this.#forgetProcess(id);
      // A node exits with this code after it is removed from the cluster.
      if (code === ExitCode.denied) this.#removeNode(id);
      else this.#reportNodeExit(id);
    });
  }

  stateOf(id: NodeId): NodeState {
    if (!this.#children.has(id)) return "dead";
    return this.#pausedNodeIds.has(id) ? "paused" : "running";
  }

  pause(id: NodeId): void {
    this.#pausedNodeIds.add(id);
    this.#child(id).kill("SIGSTOP");
  }

  resume(id: NodeId): void {
    this.#pausedNodeIds.delete(id);
    this.#child(id).kill("SIGCONT");
  }

  /** Partitions this group of nodes from the others. Clients can still reach all nodes. */
  isolate(ids: readonly NodeId[]): void {
    this.#lastPartition += 1;
    for (const id of ids) this.#partitionByNode.set(id, this.#lastPartition);
    for (const id of this.running()) this.#sendPartition(id);
  }

  isolated(): readonly NodeId[] {
    return [...this.#partitionByNode.keys()].sort((a, b) => a - b);
  }

  /** Ends all partitions. Returns the ids of the nodes that were isolated. */
  heal(): readonly NodeId[] {
    const cutOff = this.isolated();
    this.#partitionByNode.clear();
    for (const id of this.running()) this.#sendPartition(id);
    return cutOff;
  }

  /** Registers a new node that will join the cluster. Call `start` to run it. */
  async add(address: Address): Promise<LocalNode> {
    const id = Math.max(...this.#nodes.map((node) => node.id)) + 1;
    const formation = ["--join", this.endpoints.join(",")];
    const node = this.#buildLocalNode(id, { address, formation });
    // Only this step needs the storage code, so the demo starts without loading it.
    const { eraseEarlierNode } = await import("./erase_earlier_node.ts");
    const demo = { clusterName: DEMO_CLUSTER, memberPath: this.#nodes[0]!.dataPath };
    await eraseEarlierNode(this.#options.runtime, node.dataPath, demo);
    this.#nodes.push(node);
    return node;
  }

  async awaitExit(id: NodeId): Promise<void> {
    await this.#child(id).ended;
  }

  async kill(id: NodeId): Promise<void> {
    const child = this.#child(id);
    this.#forgetProcess(id);
    child.kill("SIGKILL");
    await child.ended;
  }

  async stopNode(id: NodeId): Promise<void> {
    const child = this.#child(id);
    this.#forgetProcess(id);
    await this.#terminateChildren([child]);
  }

  /** Includes paused nodes. */
  running(): readonly NodeId[] {
    return [...this.#children.keys()].sort((a, b) => a - b);
  }

  async lastLogLines(id: NodeId): Promise<readonly string[]> {
    try {
      const bytes = await this.#options.host.files.read(this.#node(id).logPath);
      const lines = new TextDecoder().decode(bytes).trimEnd().split("\n");
      return lines.slice(-LOG_LINES_SHOWN_MAX).map((line) => `node ${id}: ${line}`);
    } catch {
      return [`node ${id}: no log`];
    }
  }

  /** Stops all nodes gracefully, and kills any that do not exit within `STOP_TIMEOUT_MS`. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#terminateChildren([...this.#children.values()]);
    this.#removeExitHandler();
  }

  /** Does not wait, so that it can run in an exit hook. */
  killAll(): void {
    for (const child of this.#children.values()) child.kill("SIGKILL");
  }

  async #terminateChildren(children: readonly ChildProcess[]): Promise<void> {
    const { clock } = this.#options.runtime;
    for (const child of children) {
      child.kill("SIGTERM");
      // A paused process handles SIGTERM only after it is resumed.
      child.kill("SIGCONT");
    }
    const timer = clock.setTimer(
      () => children.forEach((child) => child.kill("SIGKILL")),
      STOP_TIMEOUT_MS,
    );
    await Promise.all(children.map(({ ended }) => ended));
    clock.clearTimer(timer);
  }

  #removeNode(id: NodeId): void {
    this.#nodes.splice(this.#nodes.findIndex((node) => node.id === id), 1);
    this.#partitionByNode.delete(id);
  }

  #forgetProcess(id: NodeId): void {
    this.#children.delete(id);
    this.#pausedNodeIds.delete(id);
  }

  /** Sends a node the addresses that it must block. */
  #sendPartition(id: NodeId): void {
    const side = (of: NodeId): number => this.#partitionByNode.get(of) ?? 0;
    const others = this.#nodes.filter((node) => side(node.id) !== side(id));
    this.#child(id).send(blockCommand(others.map(({ address }) => address)));
  }

  #child(id: NodeId): ChildProcess {
    const child = this.#children.get(id);
    assert(child !== undefined, () => `node ${id} is not running`);
    return child;
  }

  #buildLocalNode(
    id: NodeId,
    more: { readonly address: Address; readonly formation: readonly string[] },
  ): LocalNode {
    const path = `${this.#options.directory}/${id}`;
    return { id, dataPath: path, logPath: `${path}.log`, ...more };
  }

  #node(id: NodeId): LocalNode {
    const node = this.nodes.find((candidate) => candidate.id === id);
    assert(node !== undefined, () => `there is no node ${id}`);
    return node;
  }
}

const HOST = "127.0.0.1";
const BASE_PORT = 7238;
const PORT_STEP = 10;

/** Returns the bound port, or null if the port is in use. */
async function tryPort(runtime: Runtime, port: number): Promise<number | null> {
  try {
    const listener = await runtime.network.listen({
      host: HOST,
      port,
      onConnection: (stream) => {
        stream.start({ data: () => {}, closed: () => {} });
        stream.destroy();
      },
    });
    const used = listener.port;
    await listener.close();
    return used;
  } catch (error) {
    if (error instanceof NetworkError) return null;
    throw error;
  }
}

/**
 * Returns `count` free loopback addresses, with ports that are 10 apart.
 *
 * @param first The first port. Default: 7238. Only with the default is a port that is in use
 *   replaced by any free port.
 * @throws {NetworkError} If a port is in use and cannot be replaced.
 */
export async function findFreeAddresses(
  runtime: Runtime,
  count: number,
  first?: number,
): Promise<Address[]> {
  const addresses: Address[] = [];
  for (let position = 0; position < count; position += 1) {
    const wanted = (first ?? BASE_PORT) + position * PORT_STEP;
    const port = await tryPort(runtime, wanted) ??
      (first === undefined ? await tryPort(runtime, 0) : null);
    if (port === null) {
      const address = joinAddress({ host: HOST, port: wanted });
      throw listenError("EADDRINUSE", `Cannot listen on ${address}: the address is in use`);
    }
    addresses.push(joinAddress({ host: HOST, port }));
  }
  return addresses;
}
