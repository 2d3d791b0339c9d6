/**
 * Clusters of real nodes on loopback ports, in a temporary folder, cleaned up whatever happens.
 *
 * @example
 * ```ts ignore
 * describeCluster({ name: "a cluster", nodeCount: 3 }, (clusterIt) => {
 *   clusterIt("answers", async (cluster) => {
 *     assertExit(await cluster.run(["put", "key", "value"]), 0);
 *   });
 * });
 * ```
 *
 * @module
 */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, before, describe, it } from "node:test";
import { detectRuntime, KeyValueClient, RaftClient } from "../../../mod.ts";
import { eventually, PATIENCE_MS, TEST_TIMEOUT_MS } from "./eventually.ts";
import { findFreePorts } from "./free_ports.ts";
import { PeerProxies } from "./peer_proxies.ts";
import {
  type Answer,
  documentOf,
  type Json,
  patientVariables,
  raftCommand,
  runRaft,
} from "./run_raft.ts";
import { TestNode } from "./test_node.ts";
import { plainVariables, tlsOption } from "./tls_everywhere.ts";

const LOG_LINES_SHOWN_MAX = 30;

/** How long one of several questions after the same may take. */
const ASK_MS = 30_000;

/** Nodes of tests: at rest, heartbeats are what they take of the processor. */
const calmVariables = { RAFT_HEARTBEAT: "300ms" };

/** How a cluster is made. */
export interface ClusterOptions {
  /** 3 unless told. */
  readonly nodeCount?: number;
  /** More flags of every `raft start`. */
  readonly flags?: readonly string[];
  /** Variables of every node. */
  readonly variables?: Readonly<Record<string, string>>;
  /** What the command line of every node begins with. */
  readonly prefix?: readonly string[];
  /**
   * Whether the nodes reach each other by proxies, see `isolate`. They read who dials, so such a
   * cluster is plain.
   */
  readonly isProxied?: boolean;
  /** Whether it speaks plainly also where all tests use TLS: the test looks at the bytes. */
  readonly isPlain?: boolean;
}

/** The library's client, and its store. */
interface TestClient {
  readonly raft: RaftClient;
  readonly store: KeyValueClient;
}

/** A cluster of processes. */
export class TestCluster {
  /** The folder with the nodes' files; a test may put its own there. */
  readonly folder: string;
  readonly nodes: readonly TestNode[];
  readonly #proxies: PeerProxies | null;
  readonly #isPlain: boolean;
  readonly #clients: RaftClient[] = [];

  private constructor(
    folder: string,
    { nodes, proxies, isPlain }: {
      readonly nodes: readonly TestNode[];
      readonly proxies: PeerProxies | null;
      readonly isPlain: boolean;
    },
  ) {
    this.folder = folder;
    this.nodes = nodes;
    this.#proxies = proxies;
    this.#isPlain = isPlain;
  }

  /** Makes a cluster of which no node runs. */
  static async create(options: ClusterOptions = {}): Promise<TestCluster> {
    const { nodeCount = 3, flags = [], variables, prefix = [], isProxied = false } = options;
    const isPlain = options.isPlain ?? isProxied;
    const folder = mkdtempSync(join(tmpdir(), "raft-e2e-"));
    const ports = await findFreePorts(nodeCount);
    const proxyPorts = isProxied ? await findFreePorts(nodeCount) : ports;
    const peers = proxyPorts.map((port, position) => `${position + 1}=127.0.0.1:${port}`);
    const nodes = ports.map((port, position) =>
      new TestNode({
        id: position + 1,
        address: `127.0.0.1:${port}`,
        folder,
        prefix,
        variables: { ...variables, ...(isPlain ? plainVariables : {}) },
        flags: ["--peers", peers.join(","), "--cluster", "e2e", ...flags],
      })
    );
    const targets = ports.map((port, position) => ({
      id: position + 1,
      proxyPort: proxyPorts[position]!,
      port,
    }));
    const proxies = isProxied ? await PeerProxies.start(targets) : null;
    return new TestCluster(folder, { nodes, proxies, isPlain });
  }

  /** What a command needs besides, to be understood by the nodes. */
  get variables(): Readonly<Record<string, string>> {
    return this.#isPlain ? plainVariables : {};
  }

  /** Every address. */
  get endpoints(): string[] {
    return this.nodes.map(({ address }) => address);
  }

  /** The node with this id. */
  node(id: number): TestNode {
    const node = this.nodes.find((candidate) => candidate.id === id);
    assert(node !== undefined, `there is no node ${id}`);
    return node;
  }

  /** Every node but this one. */
  others(node: TestNode): TestNode[] {
    return this.nodes.filter(({ id }) => id !== node.id);
  }

  /** Starts every node that does not run, and waits until one leads. */
  async start(): Promise<void> {
    const down = this.nodes.filter((node) => !node.isRunning);
    await Promise.all(down.map((node) => node.start()));
    await this.leader();
  }

  /** Runs a command line against all nodes, or those that are named. */
  run(words: readonly string[], endpoints = this.endpoints): Promise<Answer> {
    return runRaft([...words, "--endpoints", endpoints.join(",")], {
      environment: this.variables,
    });
  }

  /** Runs a command line against all nodes that reads `input`. */
  feed(input: string | Uint8Array, words: readonly string[]): Promise<Answer> {
    return runRaft([...words, "--endpoints", this.endpoints.join(",")], {
      input,
      environment: this.variables,
    });
  }

  /**
   * Runs a script of bash in which `raft` is the program under test and asks this cluster.
   *
   * @param script Its standard input is empty.
   * @param folder Where it runs; that of the tests unless told.
   */
  shell(script: string, folder?: string): Promise<Answer> {
    const programs = join(this.folder, "bin");
    if (!existsSync(programs)) {
      mkdirSync(programs);
      const text = `#!/bin/sh\nexec ${raftCommand.join(" ")} "$@"\n`;
      writeFileSync(join(programs, "raft"), text, { mode: 0o755 });
    }
    const environment = {
      PATH: `${programs}:${process.env["PATH"]}`,
      RAFT_ENDPOINTS: this.endpoints.join(","),
      ...patientVariables,
      ...this.variables,
    };
    const place = folder === undefined ? {} : { folder };
    return runRaft(["-c", script], { command: ["bash"], environment, ...place });
  }

  /** The document of a command line that has to succeed. */
  async document(words: readonly string[]): Promise<Json> {
    return documentOf(await this.run([...words, "-o", "json"]));
  }

  /** The document of `raft status`. */
  status(): Promise<Json> {
    return this.document(["status"]);
  }

  /**
   * The leader, as soon as there is one that a quorum has confirmed.
   *
   * @param former A node that does not count.
   */
  async leader(former?: TestNode): Promise<TestNode> {
    const id = await this.#ask(
      former === undefined ? "a leader" : `a leader other than node ${former.id}`,
      async ({ raft, store }) => {
        const leader = await raft.leader();
        if (leader.id === former?.id) return null;
        // Only a leader that reaches a quorum can answer a read.
        await store.get("no-such-key");
        return leader.id;
      },
    );
    return this.node(id);
  }

  /**
   * Has this node lead. Who leads first is a matter of who formed last, and wherever the machine
   * stands still for an election timeout another one is elected: so a test that needs a certain
   * leader asks for it, again where it must, and has to hold if that one is deposed later.
   */
  async lead(node: TestNode): Promise<void> {
    await this.#ask(`node ${node.id} to lead`, async ({ raft }) => {
      if ((await this.leader()) === node) return true;
      await raft.transferLeadership({ target: node.id, timeoutMs: 5_000 });
      return null;
    });
  }

  /** Resolves when all nodes answer and have everything that is committed. */
  async caughtUp(): Promise<void> {
    await this.#ask("every node to have what is committed", async ({ raft }) => {
      const { address } = await raft.leader();
      const { commitIndex, members } = await raft.status({ endpoint: address });
      return members.every(({ reachable, matchIndex }) => reachable && matchIndex >= commitIndex) ||
        null;
    });
  }

  /**
   * Asks again and again until there is an answer: by a client of this process, for each command
   * line would take more of the processor than the nodes do.
   */
  async #ask<T>(what: string, question: (client: TestClient) => Promise<T | null>): Promise<T> {
    const client = await this.#connect(this.endpoints, ASK_MS);
    try {
      // What a cluster in trouble refuses is asked again.
      return await eventually({ what, look: () => question(client).catch(() => null) });
    } finally {
      client.raft.close();
    }
  }

  /** The library's client in this process; closed with the cluster. */
  async client(endpoints = this.endpoints): Promise<TestClient> {
    const client = await this.#connect(endpoints, PATIENCE_MS);
    this.#clients.push(client.raft);
    return client;
  }

  async #connect(endpoints: readonly string[], timeoutMs: number): Promise<TestClient> {
    const raft = new RaftClient(await detectRuntime(), {
      endpoints,
      timeoutMs,
      ...this.#isPlain ? {} : tlsOption,
    });
    return { raft, store: new KeyValueClient(raft) };
  }

  /** Cuts a node off from the others; only clients that know where it listens reach it. */
  isolate(node: TestNode): void {
    assert(this.#proxies !== null, "the cluster has no proxies");
    this.#proxies.isolate(node.id);
  }

  /** Lets all nodes reach each other again. */
  heal(): void {
    this.#proxies?.heal();
  }

  /** Prints the last lines of every log. */
  showLogs(): void {
    for (const { id, log } of this.nodes) {
      const lines = log.trimEnd().split("\n").slice(-LOG_LINES_SHOWN_MAX);
      console.error(lines.map((line) => `node ${id}: ${line}`).join("\n"));
    }
  }

  /** Ends every process and removes the folder. */
  async dispose(): Promise<void> {
    for (const client of this.#clients) client.close();
    const running = this.nodes.filter((node) => node.isRunning);
    await Promise.all(running.map((node) => node.kill()));
    this.#proxies?.close();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** A test that is given the cluster. */
export type ClusterIt = (name: string, body: (cluster: TestCluster) => Promise<void>) => void;

/**
 * A group of tests that share a running cluster, one after the other. Every test leaves it as it
 * found it: all nodes run. Shows the logs of the nodes where a test fails.
 *
 * @param options The name of the group, and the cluster.
 * @param register Registers the tests.
 */
export function describeCluster(
  options: ClusterOptions & { readonly name: string; readonly skip?: string | false },
  register: (clusterIt: ClusterIt) => void,
): void {
  const { skip = false } = options;
  // The tests are skipped one by one: of a group that is skipped as a whole Bun reports nothing.
  describe(options.name, () => {
    let cluster: TestCluster | null = null;

    before(async () => {
      if (skip !== false) return;
      const created = await TestCluster.create({ variables: calmVariables, ...options });
      try {
        await showingLogs(created, () => created.start());
        // Where it does not start, the tests fail at once.
        cluster = created;
      } finally {
        if (cluster === null) await created.dispose();
      }
    }, { timeout: TEST_TIMEOUT_MS });

    after(async () => {
      await cluster?.dispose();
    }, { timeout: TEST_TIMEOUT_MS });

    register((name, body) => {
      it(name, { timeout: TEST_TIMEOUT_MS, skip }, async () => {
        assert(cluster !== null, "The cluster did not start");
        try {
          await showingLogs(cluster, body);
        } catch (error) {
          // Restart stopped nodes, so that the next test does not wait for a quorum in vain.
          await cluster.start().catch(() => {});
          throw error;
        }
      });
    });
  });
}

/**
 * A test with a cluster of its own, of which no node runs when the test begins.
 *
 * @param options The name of the test, and the cluster.
 * @param body The test.
 */
export function itWithCluster(
  options: ClusterOptions & { readonly name: string; readonly skip?: string | false },
  body: (cluster: TestCluster) => Promise<void>,
): void {
  const { name, skip = false } = options;
  it(name, { timeout: TEST_TIMEOUT_MS, skip }, async () => {
    const cluster = await TestCluster.create({ variables: calmVariables, ...options });
    try {
      await showingLogs(cluster, body);
    } finally {
      await cluster.dispose();
    }
  });
}

/** Runs `body`, and prints the logs of the nodes where it fails. */
async function showingLogs(
  cluster: TestCluster,
  body: (cluster: TestCluster) => Promise<void>,
): Promise<void> {
  try {
    await body(cluster);
  } catch (error) {
    cluster.showLogs();
    throw error;
  }
}
