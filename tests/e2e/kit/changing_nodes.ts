import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findFreePorts } from "./free_ports.ts";
import { documentOf, type Json, runRaft, type RunResult } from "./run_raft.ts";
import { TestNode } from "./test_node.ts";

/** Short heartbeats update followers quickly. run_raft.ts sets the election timeout. */
const TIMING = ["--heartbeat", "50ms"];

export interface ChangingNodesOptions {
  /** The number of initial voters. Their ids start at 1. */
  readonly voters: number;
  /** The number of nodes that join later. They get the next ids. */
  readonly joining: number;
  /** Extra flags for every `raft start`. */
  readonly flags: readonly string[];
}

/** The nodes of a cluster: initial members and nodes that join later. */
export class ChangingNodes {
  readonly folder: string;
  readonly nodes: readonly TestNode[];

  private constructor(folder: string, nodes: readonly TestNode[]) {
    this.folder = folder;
    this.nodes = nodes;
  }

  /** Creates the nodes without starting them. */
  static async create({ voters, joining, flags }: ChangingNodesOptions): Promise<ChangingNodes> {
    const folder = mkdtempSync(join(tmpdir(), "raft-e2e-"));
    const ports = await findFreePorts(voters + joining);
    const addresses = ports.map((port) => `127.0.0.1:${port}`);
    const first = addresses.slice(0, voters);
    const peers = first.map((address, position) => `${position + 1}=${address}`).join(",");
    const nodes = addresses.map((address, position) => {
      const formation = position < voters ? ["--peers", peers] : ["--join", first.join(",")];
      return new TestNode({
        id: position + 1,
        address,
        folder,
        flags: ["--cluster", "e2e", ...TIMING, ...formation, ...flags],
      });
    });
    return new ChangingNodes(folder, nodes);
  }

  /** Includes nodes that are not running. */
  get endpoints(): string[] {
    return this.nodes.map(({ address }) => address);
  }

  node(id: number): TestNode {
    return this.nodes[id - 1]!;
  }

  /** Runs a command against all nodes, with JSON output. */
  run(args: readonly string[]): Promise<RunResult> {
    return runRaft([...args, "--endpoints", this.endpoints.join(","), "-o", "json"]);
  }

  /** Runs a command that must succeed and returns its parsed output. */
  async document(args: readonly string[]): Promise<Json> {
    return documentOf(await this.run(args));
  }

  /** Counts the occurrences of this text in the logs of all nodes. */
  countLines(text: string): number {
    return this.nodes.reduce((sum, { log }) => sum + log.split(text).length - 1, 0);
  }

  copyLogs(path: string): void {
    mkdirSync(path, { recursive: true });
    for (const { id, logPath } of this.nodes) {
      if (existsSync(logPath)) copyFileSync(logPath, join(path, `${id}.log`));
    }
  }

  showLogs(lines = 40): void {
    for (const { id, log } of this.nodes) {
      const last = log.trimEnd().split("\n").slice(-lines);
      console.error(last.map((line) => `node ${id}: ${line}`).join("\n"));
    }
  }

  async dispose(): Promise<void> {
    await Promise.all(this.nodes.filter(({ isRunning }) => isRunning).map((node) => node.kill()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
