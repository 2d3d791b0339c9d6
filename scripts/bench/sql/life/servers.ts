/**
 * The SQL servers of a database's life, with a secret and default settings. Servers are lost and replaced.
 *
 * @module
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { RaftClient } from "../../../../mod.ts";
import { findFreePorts } from "../../../../tests/e2e/kit/free_ports.ts";
import { assertExit, resultOf, startRaft } from "../../../../tests/e2e/kit/run_raft.ts";
import { TestNode } from "../../../../tests/e2e/kit/test_node.ts";
import { CLUSTER_NAME, httpCredentials, secretFile } from "../../credentials.ts";
import type { HttpApi } from "./run_batch.ts";
import { Usage } from "./usage.ts";

const WAIT_MAX_MS = 3_600_000;
const POLL_MS = 100;
const LOG_LINES_SHOWN = 30;

function clusterVariables(): Record<string, string> {
  return { RAFT_CLUSTER: CLUSTER_NAME, RAFT_SECRET_FILE: secretFile() };
}

export class Servers {
  readonly usage: Usage = new Usage();
  readonly #binary: string;
  readonly #folder: string;
  readonly #apis = new Map<TestNode, HttpApi>();
  readonly #credentials = httpCredentials();
  /** The nodes that should be running. */
  readonly #started = new Set<TestNode>();
  #client: RaftClient | null = null;

  constructor(binary: string, folder: string) {
    this.#binary = binary;
    this.#folder = folder;
  }

  get running(): TestNode[] {
    return [...this.#started];
  }

  get endpoints(): string[] {
    return this.running.map(({ address }) => address);
  }

  get client(): RaftClient {
    return this.#client ??= new RaftClient({
      endpoints: this.endpoints,
      timeoutMs: 60_000,
      tls: { secretFile: secretFile() },
    });
  }

  apiOf(node: TestNode): HttpApi {
    return this.#apis.get(node)!;
  }

  /** Prepares a server with a new id, without starting it. */
  async create(): Promise<TestNode> {
    const [address, api] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
    const node = new TestNode({
      id: this.#apis.size + 1,
      address: address!,
      folder: this.#folder,
      // The test kit would replace the default election timeout.
      flags: ["--store", "sql", "--api", api!, "--election-timeout", "1s", "--log-format", "json"],
      variables: clusterVariables(),
    });
    node.command = [this.#binary];
    this.#apis.set(node, { url: `https://${api}`, ...this.#credentials });
    this.usage.nodes.push(node);
    return node;
  }

  /** Does not wait until the node is ready. */
  start(node: TestNode, flags: readonly string[] = []): void {
    node.spawn(flags);
    this.#started.add(node);
  }

  async kill(node: TestNode): Promise<void> {
    this.#started.delete(node);
    await this.usage.killNode(node);
  }

  /** Kills the nodes, and deletes their data. */
  async destroy(nodes: readonly TestNode[]): Promise<void> {
    this.#client?.close();
    this.#client = null;
    for (const node of nodes) await this.kill(node);
    for (const { dataPath } of nodes) {
      rmSync(dataPath, { recursive: true, force: true, maxRetries: 3 });
    }
  }

  /** The nodes that have ever logged a damaged page. Clients do not notice such a report. */
  get withDamage(): TestNode[] {
    return [...this.#apis.keys()].filter(({ log }) => /sql_page_damaged|state_damaged/.test(log));
  }

  /** Returns the running nodes, with the leader first. */
  async byRole(): Promise<[TestNode, ...TestNode[]]> {
    const { id } = await this.client.leader();
    const leader = this.running.find((node) => node.id === id)!;
    return [leader, ...this.running.filter((node) => node !== leader)];
  }

  /** Runs any program, which must succeed. */
  async run(program: string, ...args: string[]): Promise<void> {
    const endpoints = this.#started.size > 0 ? { RAFT_ENDPOINTS: this.endpoints.join() } : {};
    const environment = { ...clusterVariables(), ...endpoints };
    const child = startRaft(args, { command: [program], environment });
    this.usage.commands.push(child);
    child.endInput();
    assertExit(await resultOf(child, args), 0);
  }

  raft(...args: string[]): Promise<void> {
    return this.run(this.#binary, ...args);
  }

  /** Polls a condition, also after its errors. Fails at once if a node has exited. */
  async until(what: string, isMet: () => Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + WAIT_MAX_MS;
    while (!await isMet().catch(() => false)) {
      for (const { id, isRunning } of this.#started) assert(isRunning, `Node ${id} has exited`);
      assert(performance.now() < deadlineMs, `Waited ${WAIT_MAX_MS} ms for ${what}`);
      await sleep(POLL_MS);
    }
  }

  async commitIndex(): Promise<number> {
    const { address } = await this.client.leader();
    return (await this.client.status({ endpoint: address })).commitIndex;
  }

  /** Waits until every node has applied the entries that are committed now. */
  async caughtUp(): Promise<void> {
    const index = await this.commitIndex();
    for (const endpoint of this.endpoints) {
      const hasApplied = async (): Promise<boolean> =>
        (await this.client.status({ endpoint })).appliedIndex >= index;
      await this.until(`${endpoint} to catch up`, hasApplied);
    }
  }

  async threeHealthyVoters(): Promise<void> {
    await this.caughtUp();
    await this.raft("wait", "healthy", "--voters", "3", "--timeout", "10m");
  }

  showLogs(): void {
    for (const { id, log } of this.#apis.keys()) {
      const lines = log.trimEnd().split("\n").slice(-LOG_LINES_SHOWN);
      console.error(lines.map((line) => `node ${id}: ${line}`).join("\n"));
    }
  }
}
