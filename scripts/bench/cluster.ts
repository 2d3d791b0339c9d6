/**
 * The benchmark's interface to a cluster of any system. Nodes are processes on loopback, each with
 * its own directory, and can be killed and restarted.
 *
 * @module
 */
import assert from "node:assert/strict";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { eventually } from "../../tests/e2e/kit/eventually.ts";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import type { LoadPlan } from "./load_plan.ts";
import type { KeyValueConnection } from "./own_load.ts";

const START_LIMIT_MS = 300_000;

export interface ClusterOptions {
  /** The data folder. The cluster deletes it when it is created and when it is disposed. */
  readonly folder: string;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  /** If false, the log keeps every entry. */
  readonly compaction: boolean;
  /** The default is 3. */
  readonly nodeCount?: number;
  /** One-way delay between nodes. Only this project's clusters support it. */
  readonly delayMs?: number;
  /** If true, raft has a cluster secret and etcd uses mutual TLS. No other system supports it. */
  readonly isSecured?: boolean;
}

const NODES_DEFAULT = 3;

export function nodeCountOf({ nodeCount = NODES_DEFAULT }: ClusterOptions): number {
  return nodeCount;
}

/** A system under measurement. */
export interface System {
  /** As in `--against`. */
  readonly name: string;
  /** True if every node serves linearizable gets. */
  readonly readsAtFollowers?: boolean;
  readonly hasWatches?: boolean;
  /** True for this project on any runtime. Its nodes serve stale gets. */
  readonly isOwn?: boolean;
  /** True if the system supports only the scenarios with `isPutsOnly`. */
  readonly isPutsOnly?: boolean;
  /** The names of the scenarios that the system supports. The default is all. */
  readonly scenarios?: readonly string[];
  /** The system's label in the results of a measurement. The default is its name. */
  labelOf?(measurement: string): string;
  /** Describes the system, including its version. */
  describe(): string;
  /** Returns the reason why the system cannot run on this machine, or null. */
  missing(): string | null;
  /** Creates a cluster without starting its nodes. */
  create(options: ClusterOptions): Promise<Cluster>;
}

export interface ClusterNode {
  /** The address for clients. */
  readonly address: string;
  readonly pid: number;
  readonly isRunning: boolean;
  readonly dataPath: string;
}

/** Sends one write at a time and follows leader changes. */
export interface Prober {
  /** Tries one write. Resolves to true if it was acknowledged. */
  put(): Promise<boolean>;
  close(): void;
}

/** Watches keys on one node over one connection, with minimal CPU use. */
export interface WatchConnection {
  /** Starts one watch per key. Resolves when all are established. */
  watch(keys: readonly Uint8Array[]): Promise<void>;
  /** Receives the number of delivered events. A change counts once per watch. */
  onEvents: (count: number) => void;
  close(): void;
}

/** `process` is null if the node was killed or never started. */
class Node implements ClusterNode {
  readonly address: string;
  readonly dataPath: string;
  process: OwnProcess | null = null;

  constructor(address: string, dataPath: string) {
    this.address = address;
    this.dataPath = dataPath;
  }

  get pid(): number {
    return this.process?.pid ?? 0;
  }

  get isRunning(): boolean {
    return this.process?.isRunning ?? false;
  }
}

export abstract class Cluster {
  readonly options: ClusterOptions;
  readonly #nodes: readonly Node[];

  /** `addresses` are the addresses for clients. */
  constructor(options: ClusterOptions, addresses: readonly string[]) {
    this.options = options;
    rmSync(options.folder, { recursive: true, force: true });
    mkdirSync(options.folder, { recursive: true });
    this.#nodes = addresses.map((address, position) =>
      new Node(address, join(options.folder, String(position + 1)))
    );
  }

  /** The command that runs node number `position`, counted from 0. */
  protected abstract nodeCommand(position: number): readonly string[];

  /** The command that runs a load. It prints the same JSON as `raft bench`. */
  abstract loadCommand(plan: LoadPlan): readonly string[];

  /** Resolves to false if the node is unreachable. */
  abstract isLeader(node: ClusterNode): Promise<boolean>;

  /** Resolves to null if the node is unreachable. */
  abstract appliedIndex(node: ClusterNode): Promise<number | null>;

  /** A writer for measurements of failover. */
  abstract prober(): Promise<Prober>;

  watcher(_node: ClusterNode): Promise<WatchConnection> {
    return Promise.reject(new Error("This system has no watches"));
  }

  /** Connects a client that writes the watched keys. */
  writer(_node: ClusterNode): Promise<KeyValueConnection> {
    return Promise.reject(new Error("This system has no such client"));
  }

  get nodes(): readonly ClusterNode[] {
    return this.#nodes;
  }

  /** The environment variables that give a client process its credentials. */
  get clientVariables(): Readonly<Record<string, string>> {
    return {};
  }

  protected environment(): Readonly<Record<string, string | undefined>> {
    return process.env;
  }

  /** Starts one node without waiting until it is ready. */
  spawn(position: number): void {
    const node = this.#nodes[position]!;
    assert(!node.isRunning, `node ${position + 1} runs already`);
    mkdirSync(node.dataPath, { recursive: true });
    node.process = new OwnProcess({
      command: this.nodeCommand(position),
      logPath: `${node.dataPath}.log`,
      environment: this.environment(),
    });
  }

  /** Starts all stopped nodes and waits for a leader. */
  async start(): Promise<ClusterNode> {
    this.#nodes.forEach((node, position) => {
      if (!node.isRunning) this.spawn(position);
    });
    return await this.leader();
  }

  /** Waits for a leader and returns it. */
  leader(): Promise<ClusterNode> {
    return eventually({
      what: "a leader",
      withinMs: START_LIMIT_MS,
      look: async () => {
        for (const [position, node] of this.#nodes.entries()) {
          const ended = node.process !== null && !node.isRunning;
          assert(!ended, `Node ${position + 1} ended by itself: see ${node.dataPath}.log`);
          if (node.isRunning && await this.isLeader(node)) return node;
        }
        return null;
      },
    });
  }

  async kill(position: number): Promise<void> {
    const node = this.#nodes[position]!;
    await node.process?.kill();
    node.process = null;
  }

  /** Simulates a dead machine: the node neither refuses connections nor responds. */
  freeze(position: number): void {
    this.#nodes[position]!.process?.signal("SIGSTOP");
  }

  /** Kills every process and removes the folder. */
  async dispose(): Promise<void> {
    await Promise.all(this.#nodes.map((_, position) => this.kill(position)));
    rmSync(this.options.folder, { recursive: true, force: true });
  }
}
