/**
 * Three real nodes with the SQL store, and a minimal Hrana client that never retries.
 *
 * @module
 */
import type { RaftClient } from "../../../mod.ts";
import { eventually, WAIT_MAX_MS } from "./eventually.ts";
import { findFreePorts } from "./free_ports.ts";
import { type Json, raftCommand } from "./run_raft.ts";
import { type ClusterOptions, TestCluster } from "./test_cluster.ts";
import type { TestNode } from "./test_node.ts";

/** An error that the server reported, in contrast to a lost connection. */
export class HranaError extends Error {
  readonly code: string;

  constructor({ code, message }: { readonly code: string; readonly message: string }) {
    super(`${code}: ${message}`);
    this.code = code;
  }
}

export class HranaStream {
  readonly #nextUrl: () => string;
  #baton: string | null = null;
  #request: AbortController | null = null;

  /** Calls `nextUrl` for each request, because a baton is valid on every node. */
  constructor(nextUrl: () => string) {
    this.#nextUrl = nextUrl;
  }

  /** True if the last response showed an open transaction. */
  get isInTransaction(): boolean {
    return this.#baton?.endsWith(".t") ?? false;
  }

  /** Closes the connection of the request in flight, if there is one. */
  disconnect(): void {
    this.#request?.abort();
  }

  /** Returns the rows. Integers are strings, as in the protocol. */
  async execute(sql: string, { closes = false } = {}): Promise<string[][]> {
    const closing = closes ? [{ type: "close" }] : [];
    const [result] = await this.#send([{ type: "execute", stmt: { sql } }, ...closing]);
    if (result.type === "error") throw new HranaError(result.error);
    return result.response.result.rows.map((row: Json[]) => row.map(({ value }) => value));
  }

  /** Rolls back an open transaction. Ignores failures, because the stream expires anyway. */
  async close(): Promise<void> {
    if (this.#baton !== null) await this.#send([{ type: "close" }]).catch(() => {});
  }

  async #send(requests: readonly object[]): Promise<Json[]> {
    this.#request = new AbortController();
    const response = await fetch(`${this.#nextUrl()}/v2/pipeline`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ baton: this.#baton, requests }),
      signal: AbortSignal.any([this.#request.signal, AbortSignal.timeout(WAIT_MAX_MS)]),
    });
    const body = await response.json();
    if (!response.ok) throw new HranaError(body);
    this.#baton = body.baton;
    return body.results;
  }
}

export class SqlCluster {
  readonly base: TestCluster;
  readonly client: RaftClient;
  readonly #apiPorts: readonly number[];

  private constructor(base: TestCluster, client: RaftClient, { ports }: { ports: number[] }) {
    this.base = base;
    this.client = client;
    this.#apiPorts = ports;
  }

  /** Creates a cluster without starting its nodes. */
  static async create(options: ClusterOptions = {}, command = raftCommand): Promise<SqlCluster> {
    const base = await TestCluster.create({ ...options, isPlain: true });
    for (const node of base.nodes) node.command = command;
    const { raft } = await base.client();
    return new SqlCluster(base, raft, { ports: await findFreePorts(base.nodes.length) });
  }

  urlOf(node: TestNode): string {
    return `http://127.0.0.1:${this.#apiPorts[node.id - 1]}`;
  }

  flagsOf(node: TestNode): string[] {
    return ["--store", "sql", "--api", new URL(this.urlOf(node)).host];
  }

  /** Starts all stopped nodes, and waits until they listen. */
  async start(flags: readonly string[] = []): Promise<void> {
    const start = (node: TestNode): Promise<void> => node.start([...this.flagsOf(node), ...flags]);
    await Promise.all(this.base.nodes.filter((node) => !node.isRunning).map(start));
  }

  async leader(): Promise<TestNode> {
    return this.base.node((await this.client.leader()).id);
  }

  async follower(): Promise<TestNode> {
    return this.base.others(await this.leader())[0]!;
  }

  /** Transfers leadership to this node, unless it is the leader already. */
  async lead(node: TestNode): Promise<void> {
    const look = async (): Promise<true | null> => {
      if (await this.leader() === node) return true;
      // A transfer fails if its target is still catching up, so the next look repeats it.
      await this.client.transferLeadership({ target: node.id, timeoutMs: 10_000 }).catch(() => {});
      return null;
    };
    await eventually({ what: `node ${node.id} to lead`, look });
  }

  /** Runs one statement on a stream of its own, through a running node. */
  execute(sql: string): Promise<string[][]> {
    const node = this.base.nodes.find(({ isRunning }) => isRunning)!;
    return new HranaStream(() => this.urlOf(node)).execute(sql, { closes: true });
  }
}
