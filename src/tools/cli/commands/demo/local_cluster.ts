/**
 * A local cluster: nodes of this same program as processes on this machine, and the actions on
 * them. Whatever happens to this process, they end: by signal, by their pid when it exits, and by
 * the pipe that it holds when it is killed; demo_guard.ts sees to those that are paused then.
 *
 * @module
 */
import { joinAddress } from "../../../../base/address.ts";
import { assert } from "../../../../base/assert.ts";
import type { ChildProcess, HostProcess } from "../../../../base/runtime/process.ts";
import { listenError, NetworkError, type Runtime } from "../../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../../base/types.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { nodeCertificates } from "./demo_certificates.ts";
import { cutWords } from "./parent_line.ts";

/** The name of the cluster. */
export const DEMO_CLUSTER = "demo";

/** How long a node may take to stop in good order before it is killed, in milliseconds. */
const STOP_TIMEOUT_MS = 3_000;

/** How much of a log is shown when a node fails. */
const LOG_LINES_SHOWN_MAX = 5;

/** Variables that would make the executable do something else than run a node. */
const SCRUBBED_VARIABLES = ["BUN_BE_BUN", "BUN_OPTIONS", "NODE_OPTIONS"];

/** A node of the cluster. */
export interface LocalNode {
  readonly id: NodeId;
  readonly address: Address;
  readonly dataPath: string;
  readonly logPath: string;
  /** The flags that say how it comes to the cluster. */
  readonly formation: readonly string[];
}

/** What a process does that belongs to a node. */
export type NodeState = "running" | "paused" | "dead";

/** What a cluster is made of. */
export interface LocalClusterOptions {
  readonly host: HostProcess;
  readonly runtime: Runtime;
  readonly directory: string;
  /** Where the nodes are that found the cluster. */
  readonly addresses: readonly Address[];
  /** Whether the last of them is a witness, which joins the others; none is unless given. */
  readonly hasWitness?: boolean;
  /** Where the certificates of the nodes are; they speak plainly unless given. */
  readonly certificates?: string | undefined;
  /** Called with the process of each node whenever one has started. */
  readonly onStart?: (pids: readonly number[]) => void;
}

/** The environment of a node: nothing that changes what it is. */
function nodeEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
): Record<string, string | undefined> {
  const kept = Object.entries(environment).filter(([name]) =>
    !SCRUBBED_VARIABLES.includes(name) && !name.startsWith("RAFT_")
  );
  return Object.fromEntries(kept);
}

/** Starts, kills and restarts nodes. */
export class LocalCluster {
  /** Resolves when a node has ended that nobody stopped, killed or removed. */
  readonly endedByItself: Promise<NodeId>;
  readonly #options: LocalClusterOptions;
  readonly #children = new Map<NodeId, ChildProcess>();
  readonly #nodes: LocalNode[];
  readonly #paused = new Set<NodeId>();
  /** Nodes reach each other where they are on one side; 0 unless they are cut off. */
  readonly #sides = new Map<NodeId, number>();
  #lastSide = 0;
  readonly #releaseExit: () => void;
  #reportEnd: (id: NodeId) => void = () => {};
  #isStopped = false;

  /** Creates a cluster of which no node runs. */
  constructor(options: LocalClusterOptions) {
    this.#options = options;
    const { addresses, hasWitness = false } = options;
    const servers = hasWitness ? addresses.slice(0, -1) : addresses;
    const peers = servers.map((address, position) => `${position + 1}=${address}`);
    this.#nodes = addresses.map((address, position) => {
      const formation = position < servers.length
        ? ["--peers", peers.join(",")]
        : ["--witness", "--join", servers.join(",")];
      return this.#describe(position + 1, { address, formation });
    });
    this.endedByItself = new Promise((resolve) => this.#reportEnd = resolve);
    this.#releaseExit = options.host.onExit(() => this.killAll());
  }

  /** Those that belong to the cluster, by ascending id. */
  get nodes(): readonly LocalNode[] {
    return this.#nodes;
  }

  /** The witness; null where there is none, or none any more. */
  get witness(): LocalNode | null {
    return this.#nodes.find(({ formation }) => formation.includes("--witness")) ?? null;
  }

  /** Every address. */
  get endpoints(): readonly Address[] {
    return this.nodes.map(({ address }) => address);
  }

  /** The process of a node that runs, or null. */
  pidOf(id: NodeId): number | null {
    return this.#children.get(id)?.pid ?? null;
  }

  /** The most nodes that work and reach each other. */
  largestSide(): readonly NodeId[] {
    const working = this.running().filter((id) => !this.#paused.has(id));
    const sideOf = (id: NodeId): number => this.#sides.get(id) ?? 0;
    const sides = working.map((id) => working.filter((other) => sideOf(other) === sideOf(id)));
    return sides.sort((a, b) => b.length - a.length)[0] ?? [];
  }

  /** Starts a node; nothing is started any more once the cluster was stopped. */
  start(id: NodeId): void {
    if (this.#isStopped) throw new Error(`Cannot start node ${id}: the cluster was stopped`);
    assert(!this.#children.has(id), () => `node ${id} runs already`);
    const { host, certificates } = this.#options;
    const node = this.#node(id);
    const child = host.spawn({
      command: [
        ...host.ownCommand,
        ...["start", "--id", String(id), "--data", node.dataPath],
        ...["--listen", node.address, ...node.formation, "--cluster", DEMO_CLUSTER],
        ...["--log-format", "text", "--stop-with-input"],
        ...certificates === undefined ? [] : ["--tls-dir", nodeCertificates(certificates, id)],
      ],
      environment: nodeEnvironment(host.environment),
      logPath: node.logPath,
    });
    this.#children.set(id, child);
    this.#tellSides(id);
    this.#options.onStart?.([...this.#children.values()].map(({ pid }) => pid));
    child.ended.then(({ code }) => {
      if (this.#children.get(id) !== child) return;
      this.#forget(id);
      // So ends a node that was removed from the cluster: it is none of its nodes any more.
      if (code === ExitCode.denied) this.#drop(id);
      else this.#reportEnd(id);
    });
  }

  /** What the process of a node does. */
  stateOf(id: NodeId): NodeState {
    if (!this.#children.has(id)) return "dead";
    return this.#paused.has(id) ? "paused" : "running";
  }

  /** Has a node stand still, with all its connections, until it is to go on. */
  pause(id: NodeId): void {
    this.#paused.add(id);
    this.#child(id).kill("SIGSTOP");
  }

  /** Has it go on. */
  resume(id: NodeId): void {
    this.#paused.delete(id);
    this.#child(id).kill("SIGCONT");
  }

  /** Cuts these nodes off from all others; they reach each other, and clients reach them. */
  isolate(ids: readonly NodeId[]): void {
    this.#lastSide += 1;
    for (const id of ids) this.#sides.set(id, this.#lastSide);
    for (const id of this.running()) this.#tellSides(id);
  }

  /** The ids of the nodes that are cut off. */
  isolated(): readonly NodeId[] {
    return [...this.#sides.keys()].sort((a, b) => a - b);
  }

  /** All reach each other again; returns those that did not. */
  heal(): readonly NodeId[] {
    const cutOff = this.isolated();
    this.#sides.clear();
    for (const id of this.running()) this.#tellSides(id);
    return cutOff;
  }

  /** Describes one more node, which is to join the others; `start` starts it. */
  add(address: Address): LocalNode {
    const id = Math.max(...this.#nodes.map((node) => node.id)) + 1;
    const formation = ["--join", this.endpoints.join(",")];
    const node = this.#describe(id, { address, formation });
    // An id that was removed may join again, with nothing of before.
    this.#options.host.files.removeDirectory(node.dataPath);
    this.#nodes.push(node);
    return node;
  }

  /** Resolves when a node has ended that runs now. */
  async ended(id: NodeId): Promise<void> {
    await this.#child(id).ended;
  }

  /** Kills a node as a crash would; resolves when it is dead. */
  async kill(id: NodeId): Promise<void> {
    const child = this.#child(id);
    this.#forget(id);
    child.kill("SIGKILL");
    await child.ended;
  }

  /** Stops a node in good order; resolves when it has ended. */
  async end(id: NodeId): Promise<void> {
    const child = this.#child(id);
    this.#forget(id);
    await this.#end([child]);
  }

  /** The ids of the nodes that run. */
  running(): readonly NodeId[] {
    return [...this.#children.keys()].sort((a, b) => a - b);
  }

  /** The last lines that a node logged. */
  async lastLogLines(id: NodeId): Promise<readonly string[]> {
    try {
      const bytes = await this.#options.host.files.read(this.#node(id).logPath);
      const lines = new TextDecoder().decode(bytes).trimEnd().split("\n");
      return lines.slice(-LOG_LINES_SHOWN_MAX).map((line) => `node ${id}: ${line}`);
    } catch {
      return [`node ${id}: no log`];
    }
  }

  /** Stops every node in good order, and by force what does not. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#end([...this.#children.values()]);
    this.#releaseExit();
  }

  /** Kills every node at once; for the end of this process, so it does not wait. */
  killAll(): void {
    for (const child of this.#children.values()) child.kill("SIGKILL");
  }

  async #end(children: readonly ChildProcess[]): Promise<void> {
    const { clock } = this.#options.runtime;
    for (const child of children) {
      child.kill("SIGTERM");
      // One that is paused hears of it only when it goes on.
      child.kill("SIGCONT");
    }
    const timer = clock.setTimer(
      () => children.forEach((child) => child.kill("SIGKILL")),
      STOP_TIMEOUT_MS,
    );
    await Promise.all(children.map(({ ended }) => ended));
    clock.clearTimer(timer);
  }

  #drop(id: NodeId): void {
    this.#nodes.splice(this.#nodes.findIndex((node) => node.id === id), 1);
    this.#sides.delete(id);
  }

  #forget(id: NodeId): void {
    this.#children.delete(id);
    this.#paused.delete(id);
  }

  /** Tells a node which others are not on its side. */
  #tellSides(id: NodeId): void {
    const side = (of: NodeId): number => this.#sides.get(of) ?? 0;
    const others = this.#nodes.filter((node) => side(node.id) !== side(id));
    this.#child(id).tell(cutWords(others.map(({ address }) => address)));
  }

  #child(id: NodeId): ChildProcess {
    const child = this.#children.get(id);
    assert(child !== undefined, () => `node ${id} does not run`);
    return child;
  }

  #describe(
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

/** Listens for a moment; the port that was used, or null where it is taken. */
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
 * Addresses on this machine that nobody listens on: 7238, 7248 and so on, or any free ports where
 * one of those is taken. A port that was asked for is not replaced.
 *
 * @param runtime Where to try them.
 * @param count How many.
 * @param first The first port; 7238 unless given.
 * @throws {NetworkError} If a port that was asked for, or every port, is taken.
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
