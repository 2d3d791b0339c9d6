/**
 * Three nodes in the test's process, each with its live page.
 *
 * @module
 */
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Raft, RaftMonitor, type StateMachine } from "../../../../mod.ts";
import { FORMAT_MAX } from "../../../../src/base/types.ts";
import { TestAuthority } from "../../../e2e/kit/certificates.ts";
import { eventually } from "../../../e2e/kit/eventually.ts";
import { findFreePorts } from "../../../e2e/kit/free_ports.ts";

export const TOKEN = "a-token-of-many-characters";

interface ClusterSetup {
  readonly machine: () => StateMachine;
  readonly root: string;
  readonly peers: readonly { readonly id: number; readonly address: string }[];
  readonly hasBackups: boolean;
}

export class PageCluster {
  readonly nodes: Raft[] = [];
  /** The third node's token may not read data. */
  readonly origins: string[] = [];
  readonly #monitors: RaftMonitor[] = [];
  readonly #credentials: (Awaited<ReturnType<TestAuthority["issue"]>> | undefined)[] = [];
  readonly #cleanups: (() => unknown)[] = [];
  readonly #setup: ClusterSetup;
  #authority: TestAuthority | undefined;

  private constructor(setup: ClusterSetup) {
    this.#setup = setup;
  }

  static async start(
    machine: () => StateMachine,
    { usesTls = false, hasBackups = false } = {},
  ): Promise<PageCluster> {
    const root = mkdtempSync(join(tmpdir(), "raft-page-"));
    mkdirSync(join(root, "backups"));
    const peers = (await findFreePorts(3)).map((port, at) => ({
      id: at + 1,
      address: `127.0.0.1:${port}`,
    }));
    const cluster = new PageCluster({ machine, root, peers, hasBackups });
    cluster.#cleanups.push(() => rmSync(root, { recursive: true }));
    if (usesTls) cluster.#authority = await TestAuthority.create();
    const pagePorts = await findFreePorts(3);
    await Promise.all(peers.map(async ({ id }, at) => {
      cluster.#credentials[at] = await cluster.#authority?.issue({
        name: `node-${id}`,
        organization: "shop",
        isForServers: true,
      });
      cluster.origins[at] = `${usesTls ? "https" : "http"}://127.0.0.1:${pagePorts[at]}`;
      await cluster.startPage(at);
      await cluster.startNode(at);
      cluster.#cleanups.push(() => cluster.stop(at));
      await cluster.nodes[at]!.ready("leader");
    }));
    const isComplete = (node: Raft): boolean => {
      const { members, joint, format, appliedIndex } = node.status();
      return members.filter(({ voter }) => voter).length === 3 && !joint && format === FORMAT_MAX &&
        appliedIndex > 0;
    };
    await eventually({
      what: "three voters",
      look: () => Promise.resolve(cluster.nodes.every(isComplete) || null),
    });
    // The first node then forwards its calls.
    await cluster.nodes[0]!.client.transferLeadership({ target: 2 });
    return cluster;
  }

  /** Serves the page of the node at position `at`. As in `raft start`, this precedes the node. */
  async startPage(at: number): Promise<void> {
    this.#monitors[at] = await RaftMonitor.open({
      listen: new URL(this.origins[at]!).host,
      token: TOKEN,
      tls: this.#credentials[at],
      ...(at < 2 && { data: true }),
    });
  }

  async startNode(at: number): Promise<void> {
    const { machine, root, peers, hasBackups } = this.#setup;
    const { id, address } = peers[at]!;
    this.nodes[at] = await Raft.start({
      nodeId: id,
      clusterName: "shop",
      dataPath: join(root, `${id}`),
      listen: address,
      formation: { kind: "peers", peers },
      stateMachine: machine(),
      // The nodes share one event loop, and a stall must not start an election.
      electionTimeoutMs: 2_000,
      heartbeatMs: 100,
      ...(hasBackups && { backup: { destination: join(root, "backups") } }),
      monitor: this.#monitors[at],
      tls: this.#credentials[at],
    });
  }

  /** Stops a node and its page. */
  async stop(at: number): Promise<void> {
    await this.nodes[at]!.stop({ handOver: false });
    await this.#monitors[at]!.close();
  }

  /** Returns the origin of a proxy that presents a certificate, which a headless browser cannot choose. */
  async originAs(name: string | null, units: readonly string[] = [], at = 0): Promise<string> {
    const { ca, certificate: cert, key } = await this.#authority!.issue({
      name: name ?? "unused",
      organization: "shop",
      units,
    });
    const tls = name === null ? { ca } : { ca, cert, key };
    const proxy = createServer(({ url, headers }, response) => {
      const init = { headers: { "raft-token": headers["raft-token"] ?? "" }, tls } as RequestInit;
      fetch(`${this.origins[at]}${url}`, init).then(async (from) => {
        response.writeHead(from.status, { "content-type": from.headers.get("content-type")! });
        response.end(await from.text());
      }).catch(() => response.destroy());
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    this.#cleanups.push(() => proxy.close(), () => proxy.closeAllConnections());
    return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const cleanup of this.#cleanups.reverse()) await cleanup();
  }
}
