/**
 * Starts the clusters and runs the commands of one cell, and removes everything afterwards.
 *
 * @module
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RaftClient } from "../../../mod.ts";
import { findFreePorts } from "../../../tests/e2e/kit/free_ports.ts";
import { cleanEnvironment } from "../../../tests/e2e/kit/run_raft.ts";
import { etcdSystem } from "../against/etcd_system.ts";
import { createCluster } from "../against/raft_system.ts";
import type { Cluster, ClusterOptions } from "../cluster.ts";
import { etcdCertificates, secretFile } from "../credentials.ts";

const TIMEOUT_SECONDS = 120;
const PAGE_TOKEN = "the-token-of-the-benchmark";

/** A running cluster of raft or etcd. All clients connect to its leader. */
export interface Target {
  readonly name: "raft" | "etcd";
  readonly cluster: Cluster;
  /** The address of the etcd API, or of the port that `RaftOptions.port` names. */
  readonly address: string;
  /** Runs `raft` or `etcdctl`. */
  command(...args: readonly string[]): Promise<void>;
}

export interface RaftTarget extends Target {
  readonly client: RaftClient;
  /** Reads a route of the web page. */
  readPage(path: string): Promise<unknown>;
}

interface RaftOptions {
  /** The flag of the port at `Target.address`. Default: `--etcd`. */
  readonly port?: "--etcd" | "--api";
  readonly flags?: readonly string[];
  readonly hasPage?: boolean;
  readonly isSecured?: boolean;
}

export class Testbed {
  readonly #folder: string;
  readonly #binary: string;
  readonly #cleanups: (() => unknown)[] = [];

  constructor(folder: string, binary: string) {
    this.#folder = folder;
    this.#binary = binary;
    mkdirSync(folder);
  }

  /** Registers a step of `dispose`. The steps run in reverse order. */
  defer(cleanup: () => unknown): void {
    this.#cleanups.unshift(cleanup);
  }

  async dispose(): Promise<void> {
    for (const cleanup of this.#cleanups) await cleanup();
    rmSync(this.#folder, { recursive: true });
  }

  /** Writes a file for a command, and returns its path. */
  writeFile(name: string, text: string): string {
    const path = join(this.#folder, name);
    writeFileSync(path, text);
    return path;
  }

  /** Runs a command to its end. Its output goes to a file, so that no reader slows it down. */
  async run([program, ...args]: readonly string[]): Promise<void> {
    const output = openSync(join(this.#folder, "output"), "w");
    const child = spawn(program!, args, {
      cwd: this.#folder,
      env: cleanEnvironment(),
      stdio: ["ignore", output, "pipe"],
      timeout: 1_000 * TIMEOUT_SECONDS,
    });
    closeSync(output);
    const errors: Uint8Array[] = [];
    child.stderr!.on("data", (chunk) => errors.push(chunk));
    const [code] = await once(child, "close");
    assert(
      code === 0,
      `${program} ${args.join(" ")} exited with ${code}: ${Buffer.concat(errors)}`,
    );
  }

  async startRaft(options: RaftOptions = {}): Promise<RaftTarget> {
    const { port = "--etcd", flags = [], hasPage = false, isSecured = false } = options;
    const addresses = (await findFreePorts(6)).map((port) => `127.0.0.1:${port}`);
    const [gateways, pages] = [addresses.slice(0, 3), addresses.slice(3)];
    const tokenFile = this.writeFile("token", PAGE_TOKEN);
    const startFlags = (at: number): string[] => [
      ...[port, gateways[at]!, ...flags],
      ...hasPage ? ["--http", pages[at]!, "--http-token", tokenFile, "--http-data"] : [],
    ];
    const clusterOptions = this.#clusterOptions("raft", isSecured);
    const cluster = await createCluster(clusterOptions, [this.#binary], { startFlags });
    this.defer(() => cluster.dispose());
    const leader = await cluster.start();
    const position = cluster.nodes.indexOf(leader);
    const program = [
      ...[this.#binary, "--endpoints", leader.address, "--timeout", `${TIMEOUT_SECONDS}s`],
      ...isSecured ? ["--secret-file", secretFile()] : [],
    ];
    await this.run([...program, "wait", "healthy", "--voters", "3"]);
    const client = new RaftClient({
      endpoints: [leader.address],
      timeoutMs: 1_000 * TIMEOUT_SECONDS,
      ...isSecured && { tls: { secretFile: secretFile() } },
    });
    this.defer(() => client.close());
    const headers = { authorization: `Bearer ${PAGE_TOKEN}` };
    return {
      name: "raft",
      cluster,
      client,
      address: gateways[position]!,
      command: (...args) => this.run([...program, ...args]),
      readPage: (path) => fetchJson(`http://${pages[position]}${path}`, { headers }),
    };
  }

  async startEtcd({ isSecured = false } = {}): Promise<Target> {
    assert.equal(etcdSystem.missing(), null);
    const cluster = await etcdSystem.create(this.#clusterOptions("etcd", isSecured));
    this.defer(() => cluster.dispose());
    const { address } = await cluster.start();
    const program = ["etcdctl", "--endpoints", address, `--command-timeout=${TIMEOUT_SECONDS}s`];
    if (isSecured) {
      const directory = await etcdCertificates();
      program.push("--cacert", join(directory, "ca.crt"));
      program.push("--cert", join(directory, "client.crt"), "--key", join(directory, "client.key"));
    }
    const command = (...args: readonly string[]) => this.run([...program, ...args]);
    return { name: "etcd", cluster, address, command };
  }

  startBoth(options: { readonly isSecured?: boolean } = {}): Promise<[RaftTarget, Target]> {
    return Promise.all([this.startRaft(options), this.startEtcd(options)]);
  }

  #clusterOptions(name: string, isSecured: boolean): ClusterOptions {
    // The long election timeout keeps the leader in place while a cell writes its data.
    const timing = { heartbeatMs: 100, electionTimeoutMs: 3_000 };
    return { folder: join(this.#folder, name), ...timing, compaction: true, isSecured };
  }
}

export async function fetchJson(url: string, init: RequestInit): Promise<unknown> {
  const response = await fetch(url, init);
  const text = await response.text();
  assert(response.ok, `${url} responded with ${response.status}: ${text}`);
  return JSON.parse(text);
}
