/**
 * Calls the functions that the examples export. Such a function needs something that its example
 * cannot create, such as a backup or other machines. Each call runs in an empty folder.
 */
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { detectRuntime, KeyValueClient, KeyValueStore, Raft, verifyBackups } from "../../mod.ts";
import { deriveRuntime } from "../../src/base/runtime/derive_runtime.ts";
import { type Network, NetworkError } from "../../src/base/runtime/runtime.ts";
import { newSecret } from "../../src/wire/security/cluster_secret.ts";
import { TestAuthority } from "../e2e/kit/certificates.ts";
import { eventually } from "../e2e/kit/eventually.ts";

// deno-lint-ignore no-explicit-any -- The test stage has checked the types of the example.
export type Exported = (...args: any[]) => Promise<any>;

const NODE = {
  clusterName: "shop",
  nodeId: 1,
  listen: "127.0.0.1:0",
  formation: { kind: "bootstrap" },
} as const;

async function createDataDirectory(dataPath: string): Promise<string> {
  await using raft = await Raft.start({ ...NODE, dataPath });
  await new KeyValueClient(raft).put("greeting", "hello");
  return dataPath;
}

/** Writes a backup into `destination`, and returns the name of its file. */
async function createBackup(destination: string): Promise<string> {
  await mkdir(destination);
  await using raft = await Raft.start({ ...NODE, dataPath: "data", backup: { destination } });
  await eventually({ what: "the first backup", look: () => raft.status().backup?.ageMs ?? null });
  const [backup] = await verifyBackups({ destination });
  return backup!.file;
}

/** Returns a network that listens only on a free loopback port, and reaches no other node. */
function isolate(network: Network): Network {
  const nothing = (): Promise<string[]> => Promise.resolve([]);
  return {
    listen: (options) => network.listen({ ...options, host: "127.0.0.1", port: 0 }),
    connect: () => Promise.reject(new NetworkError("ECONNREFUSED", "The example runs alone")),
    examineTls: (tls) => network.examineTls!(tls),
    routes: { lookUp: nothing, lookUpOwn: nothing, sourceFor: () => Promise.resolve(null) },
  };
}

/**
 * Runs a start on an isolated network, with its absolute paths inside the current folder. The start
 * must return a node, or begin to wait for other nodes.
 */
async function startAlone(start: () => Promise<Raft>): Promise<void> {
  await Promise.all(["etc/shop", "mnt/backups"].map((path) => mkdir(path, { recursive: true })));
  await writeFile("etc/shop/secret", newSecret(), { mode: 0o600 });
  const system = await detectRuntime();
  const runtime = deriveRuntime(system, { network: isolate(system.network) });
  const waiting = new AbortController();
  const onWait = (reason: string | null): void => void (reason !== null && waiting.abort());
  const realStart = Raft.start;
  Raft.start = (options) => {
    const local = JSON.parse(JSON.stringify(options).replaceAll('"/', '"'));
    return realStart({ ...local, runtime, onWait, signal: waiting.signal });
  };
  try {
    await (await start()).stop();
  } catch (error) {
    if (!waiting.signal.aborted) throw error;
  } finally {
    Raft.start = realStart;
  }
}

/** The call for each exported name. */
export const calls: Readonly<Record<string, (exported: Exported) => Promise<unknown>>> = {
  start: (start) => startAlone(() => start(1)),
  async startSecured(start) {
    await (await TestAuthority.create()).node("tls/node-1", 1);
    await startAlone(() => start(1));
  },
  startWithDiscovery: startAlone,
  startNode: startAlone,
  async read(read) {
    await using raft = await Raft.start({ ...NODE, dataPath: "data" });
    assert.ok((await read(raft.client, new Request("http://localhost"))).ok);
  },
  async checkLatest(check) {
    await createBackup("backups");
    await check("backups");
  },
  async startFrom(start) {
    const raft = await start("backups", await createBackup("backups"));
    await raft.stop();
  },
  recover: async (recover) => await recover([await createDataDirectory("data")]),
  async check(check) {
    await createDataDirectory("copy-of-production");
    await check(() => new KeyValueStore(), () => new KeyValueStore());
  },
};
