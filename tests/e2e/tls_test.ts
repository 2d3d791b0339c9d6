/**
 * Tests mutual TLS: rejections, certificate rotation, and migration to and from TLS. The nodes run
 * in this process. For the binary, see tls_refusals_test.ts.
 */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { KeyValueClient, type Logger, Raft, RaftClient, type StartOptions } from "../../mod.ts";
import type { AutopilotOptions } from "../../src/server/autopilot/autopilot_options.ts";
import { StartupProbes } from "../../src/server/autopilot/startup_probes.ts";
import { detectRuntime } from "../../src/adapters/detect.ts";
import { foreignCertificates } from "../cli/commands/tls/foreign_certificates.ts";
import { needsTool } from "../kit/tools.ts";
import { type CertificateSpec, TestAuthority } from "./kit/certificates.ts";
import { eventually, TEST_TIMEOUT_MS, WAIT_MAX_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { KeyWriter } from "./kit/key_writer.ts";
import { assertExit, runRaft } from "./kit/run_raft.ts";

const IDS = [1, 2, 3];
const SEGMENT_BYTES = 64 * 1024;

type Start = Pick<StartOptions, "tls" | "tlsOptional" | "formation" | "listen" | "dataPath">;

/** Three nodes with certificates from a test CA. */
class SecuredCluster {
  readonly folder = mkdtempSync(join(tmpdir(), "raft-tls-"));
  readonly authority: TestAuthority;
  readonly addresses: readonly string[];
  readonly #nodes = new Map<number, Raft>();
  readonly #clients: RaftClient[] = [];
  log = "";

  private constructor(authority: TestAuthority, ports: readonly number[]) {
    this.authority = authority;
    this.addresses = ports.map((port) => `127.0.0.1:${port}`);
  }

  static async create(): Promise<SecuredCluster> {
    return new SecuredCluster(await TestAuthority.create(), await findFreePorts(IDS.length));
  }

  node(id: number): Raft {
    return this.#nodes.get(id)!;
  }

  /** The defaults suit nodes 1 to 3. Other nodes must override them in `options`. */
  #start(id: number, options: Partial<Start>): Promise<Raft> {
    const note = (message: string, fields = {}): void => {
      this.log += `node ${id}: ${message} ${JSON.stringify(fields).replaceAll('\\"', '"')}\n`;
    };
    const logger: Logger = { debug: () => {}, info: note, warn: note, error: note };
    const peers = this.addresses.map((address, i) => ({ id: i + 1, address }));
    return Raft.start({
      nodeId: id,
      dataPath: join(this.folder, String(id)),
      listen: this.addresses[id - 1]!,
      formation: { kind: "peers", peers },
      // A long timeout keeps a stalled machine from causing an election.
      electionTimeoutMs: 10_000,
      segmentBytes: SEGMENT_BYTES,
      logger,
      ...options,
    });
  }

  /** Starts or restarts one of the three nodes. */
  async start(id: number, options: Partial<Start> = {}): Promise<void> {
    await this.#nodes.get(id)?.stop();
    this.#nodes.set(id, await this.#start(id, options));
  }

  /** Starts a node that must fail, and returns its error message. */
  async failure(id: number, options: Partial<Start>): Promise<string> {
    try {
      await using node = await this.#start(id, options);
      if (!IDS.includes(id)) {
        const isIn = await node.ready("joined").then(() => true, () => false);
        assert.ok(!isIn, `Node ${id} was admitted`);
      }
      const { error } = await node.stopped;
      return error!.message;
    } catch (error) {
      if ((error as { code?: string }).code !== "denied") throw error;
      return (error as Error).message;
    }
  }

  /** Reloads a node's certificate and waits for a log line. The node may reload it first. */
  async reload(id: number, line: string): Promise<void> {
    await this.node(id).renewCertificate().catch(() => {});
    const logged = `node ${id}: ${line}`;
    await eventually({ what: logged, look: () => this.log.includes(logged) || null });
  }

  /** Issues a new certificate for a node. */
  async certificate(
    id: number,
    spec: Partial<CertificateSpec> = {},
  ): Promise<Pick<Start, "tls">> {
    const path = join(this.folder, `node-${id}`);
    const ordered = { organization: "orders", ...spec };
    return { tls: { directory: await this.authority.node(path, id, ordered) } };
  }

  /** Returns a client that uses this TLS directory, or plaintext if none is given. */
  store(directory?: string): KeyValueClient {
    const tls = directory === undefined ? {} : { tls: { directory } };
    const client = new RaftClient({ endpoints: this.addresses, timeoutMs: WAIT_MAX_MS, ...tls });
    this.#clients.push(client);
    return new KeyValueClient(client);
  }

  /** Starts a writer that uses a certificate with this name, or plaintext if none is given. */
  async writer(prefix: string, name?: string): Promise<[KeyWriter, KeyValueClient]> {
    const store = this.store(
      name === undefined ? undefined : await this.authority.client(join(this.folder, name), name),
    );
    await store.put(`first of ${prefix}`, "");
    return [new KeyWriter(store, { prefix, count: 4, pauseMs: 50 }), store];
  }

  async dispose(): Promise<void> {
    for (const client of this.#clients) client.close();
    await Promise.all([...this.#nodes.values()].map((node) => node.stop({ handOver: false })));
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Asserts that every write was applied and is still stored. */
async function assertAllKept(writer: KeyWriter, store: KeyValueClient): Promise<void> {
  await writer.stop();
  assert.deepEqual([writer.refused.size, writer.unknown.size], [0, 0], "every write was applied");
  assert.ok(writer.acknowledged.size > 0);
  await writer.assertKept(store);
}

const timeout = TEST_TIMEOUT_MS;

describe("a cluster with TLS", () => {
  let cluster: SecuredCluster;

  before(async () => {
    cluster = await SecuredCluster.create();
    await Promise.all(IDS.map(async (id) => cluster.start(id, await cluster.certificate(id))));
    await cluster.node(1).ready("leader", { timeoutMs: WAIT_MAX_MS });
  }, { timeout });

  after(() => cluster.dispose(), { timeout });

  /** Returns start options for an extra node with its own port and directory. */
  async function extraNode(id: number) {
    const [port] = await findFreePorts(1);
    const address = `127.0.0.1:${port}`;
    const dataPath = join(cluster.folder, "elsewhere", String(port));
    const peers = [{ id: 1, address: cluster.addresses[0]! }, { id, address }];
    return {
      joining: {
        listen: address,
        dataPath,
        formation: { kind: "join", endpoints: cluster.addresses, learner: false },
      } as const,
      forming: { listen: address, dataPath, formation: { kind: "peers", peers } } as const,
    };
  }

  it("can be discovered by an uninitialized node whose certificate contains its node id", {
    timeout,
  }, async () => {
    const options = {
      ...await cluster.certificate(1),
      runtime: await detectRuntime(),
      signal: new AbortController().signal,
      clusterName: cluster.node(2).status().clusterName,
      named: { nodeId: 1 },
    };
    const startup = new StartupProbes(options as AutopilotOptions);
    const { probes } = await startup.runRound(
      { clusterName: options.clusterName, address: null, instanceId: "ab" },
      { configured: [cluster.addresses[1]!], recorded: [] },
    ).finally(() => startup.close());
    assert.deepEqual(probes.map(({ result }) => result.kind), ["member"]);
  });

  it("refuses to start a node with an unsuitable certificate", { timeout }, async () => {
    const cases: readonly [Partial<CertificateSpec>, RegExp][] = [
      [{ name: "node-2" }, /"node-2" does not belong to node 4/],
      [{ isForServers: false }, /for clients/],
      [{ hosts: ["10.0.0.9"] }, /valid for 10\.0\.0\.9, not for "127\.0\.0\.1"/],
      [{ fromDays: -3, toDays: -1 }, /it expired on/],
      [{ fromDays: 1, toDays: 3 }, /not valid before/],
    ];
    for (const [spec, reason] of cases) {
      const { joining } = await extraNode(4);
      const tls = await cluster.certificate(4, spec);
      assert.match(await cluster.failure(4, { ...joining, ...tls }), reason);
    }
  });

  it("stops a plaintext node that tries to join or bootstrap", { timeout }, async () => {
    const { joining, forming } = await extraNode(4);
    for (const how of [joining, forming]) {
      assert.match(await cluster.failure(4, how), /the remote node requires TLS/);
    }
  });

  it(
    "rejects a node of another cluster, even if both use the same CA",
    { timeout },
    async () => {
      const { joining, forming } = await extraNode(4);
      const tls = await cluster.certificate(4, { organization: "billing" });
      const reason =
        /for cluster "billing", but the certificate of "node-\d" is for cluster "orders"/;
      for (const how of [joining, forming]) {
        assert.match(await cluster.failure(4, { ...how, ...tls }), reason);
      }
      assert.match(cluster.log, /Refused a connection.*billing/);
    },
  );

  it(
    "stops a member that restarts with a certificate from another CA",
    { timeout },
    async () => {
      await cluster.node(3).stop();
      const stranger = await TestAuthority.create();
      const path = join(cluster.folder, "third-of-others");
      const directory = await stranger.node(path, 3, { organization: "orders" });
      const reason = await cluster.failure(3, { tls: { directory } });
      assert.match(reason, /do not trust each other.*none of the trusted authorities/);
      await cluster.start(3, await cluster.certificate(3));
    },
  );

  it(
    "sends nothing to another cluster that reuses a member's address",
    { timeout },
    async () => {
      await cluster.node(3).stop();
      const tls = await cluster.certificate(3, { organization: "billing" });
      const dataPath = join(cluster.folder, "moved");
      await cluster.start(3, { ...tls, dataPath, formation: { kind: "bootstrap" } });
      const reasons = ["orders.*billing", "billing.*orders"].map((names) => new RegExp(names));
      await eventually({
        what: "both sides to say why",
        look: () => reasons.every((reason) => reason.test(cluster.log)) || null,
      });
      await cluster.start(3, await cluster.certificate(3));
    },
  );

  it("reloads certificates while serving, and keeps the old ones if the new are invalid", {
    timeout,
  }, async () => {
    const [writer, store] = await cluster.writer("renewed/", "alice");
    for (const id of IDS) {
      await cluster.certificate(id, { toDays: 30 });
      await cluster.reload(id, "Loaded a new certificate");
      // Install a key that does not match. The node must reject it and keep running.
      const { key } = await cluster.authority.issue({ name: `node-${id}` });
      writeFileSync(join(cluster.folder, `node-${id}`, "node.key"), key);
      await cluster.reload(id, "Cannot use the new certificate");
    }
    // Both new and existing connections must work.
    await cluster.writer("after it/", "bob").then(([another, its]) => assertAllKept(another, its));
    await assertAllKept(writer, store);
  });
});

describe("the connections between nodes", () => {
  it("survive a CA rotation without a failed write, and end if a node is revoked", {
    timeout,
  }, async () => {
    const cluster = await SecuredCluster.create();
    const { folder, authority } = cluster;
    const next = await (await TestAuthority.create({ name: "next" })).intermediate(30);
    const names = [...IDS.map((id) => `node-${id}`), "alice"];
    const put = (name: string, file: string, text: string): void => {
      writeFileSync(join(folder, "new"), text);
      renameSync(join(folder, "new"), join(folder, name, file));
    };
    const reload = () => Promise.all(IDS.map((id) => cluster.node(id).renewCertificate()));
    const reached = (id: number): number[] =>
      cluster.node(id).status().members.filter((one) => one.reachable).map((one) => one.id);
    const awaitLinks = (what: string, wanted: string) =>
      eventually({ what, look: () => IDS.map(reached).join(" ") === wanted || null });
    try {
      await Promise.all(IDS.map(async (id) => cluster.start(id, await cluster.certificate(id))));
      const [writer, store] = await cluster.writer("rotated/", "alice");
      await awaitLinks("all connections", "1,2,3 1,2,3 1,2,3");
      const { term } = cluster.node(1).status();
      for (const name of names) put(name, "ca.crt", `${next.ca}\n${authority.ca}`);
      await reload();
      for (const name of names) {
        const isForServers = name !== "alice";
        const { certificate, key } = await next.issue({
          name,
          isForServers,
          organization: "orders",
        });
        put(name, `${isForServers ? "node" : "client"}.key`, key);
        put(name, `${isForServers ? "node" : "client"}.crt`, certificate);
      }
      await reload();
      assert.doesNotMatch(cluster.log, /connection_distrusted/);
      for (const name of names) put(name, "ca.crt", next.ca);
      await reload();
      assert.match(cluster.log, /connection_distrusted/);
      await store.put("after the rotation", "");
      await assertAllKept(writer, store);
      assert.equal(cluster.node(1).status().term, term);

      // The revoked node itself does not get the list, so its peers must close both directions.
      const victim = IDS.find((id) => cluster.node(id).status().role !== "leader")!;
      const others = IDS.filter((id) => id !== victim);
      for (const id of others) {
        const words = ["tls", "revoke", `node-${victim}`, "--ca", `node-${id}`];
        assertExit(await runRaft(words, { folder }), 0);
      }
      const links = IDS.map((id) => id === victim ? [id] : others).join(" ");
      await awaitLinks("the revoked node to be isolated", links);
      await store.put("after the revocation", "");

      const revokedFile = join(folder, `node-${others[0]}`, "revoked.txt");
      const revoked = readFileSync(revokedFile, "utf8").match(/^key:\w+/gm)!;
      const texts = { ...await next.issue({ name: "bob" }), ca: next.ca, revoked };
      for (const tls of [{ directory: join(folder, "alice"), revokedFile }, texts]) {
        using client = new RaftClient({ endpoints: [cluster.addresses[victim - 1]!], tls });
        await assert.rejects(client.status(), /has been revoked/);
      }
    } finally {
      await cluster.dispose();
    }
  });
});

describe("a plaintext cluster", () => {
  it("migrates to TLS and back, node by node, without a failed write", { timeout }, async () => {
    const cluster = await SecuredCluster.create();
    const restart = async (optionsOf: (id: number) => Promise<Partial<Start>>): Promise<void> => {
      for (const id of IDS) await cluster.start(id, await optionsOf(id));
    };
    const optional = async (id: number) => ({
      ...await cluster.certificate(id),
      tlsOptional: true,
    });
    try {
      await Promise.all(IDS.map((id) => cluster.start(id)));
      const plain = await cluster.writer("plain/");
      await restart(optional);
      const secured = await cluster.writer("secured/", "alice");
      await assertAllKept(...plain);
      await restart((id) => cluster.certificate(id));
      await assert.rejects(plain[1].get("plain/0/0"), /the remote node requires TLS/);
      await restart(optional);
      await assertAllKept(...secured);
      await restart(() => Promise.resolve({}));
      for (const [writer] of [plain, secured]) await writer.assertKept(plain[1]);
    } finally {
      await cluster.dispose();
    }
  });
});

describe("certificates", () => {
  const skip = needsTool("openssl");

  it("from three external CAs and from `raft tls ca` work together in one cluster", {
    skip,
    timeout,
  }, async () => {
    const cluster = await SecuredCluster.create();
    const { folder, addresses } = cluster;
    try {
      const made = foreignCertificates(join(folder, "made"), [1, 2, 3]);
      assertExit(await runRaft(["tls", "ca"], { folder }), 0);
      const roots = made.map(({ root }) => root).join("");
      writeFileSync(join(folder, "tls", "ca.crt"), roots, { flag: "a" });
      assertExit(await runRaft(["tls", "client", "alice", "--role", "operator"], { folder }), 0);
      const client = join(folder, "tls", "alice");
      await Promise.all(made.map(({ certificate, key }, i) => {
        const directory = join(folder, `node-${i + 1}`);
        mkdirSync(directory);
        writeFileSync(join(directory, "tls.crt"), certificate);
        writeFileSync(join(directory, "tls.key"), key, { mode: 0o600 });
        return cluster.start(i + 1, { tls: { directory, caFile: join(client, "ca.crt") } });
      }));
      const store = cluster.store(client);
      await store.put("key", "value");
      for (const endpoint of addresses) assert.ok((await store.get("key", { endpoint })).found);
    } finally {
      await cluster.dispose();
    }
  });
});
