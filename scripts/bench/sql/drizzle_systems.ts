/**
 * Starts each system of the Drizzle benchmark: three nodes, and programs/drizzle_application.mjs.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { RaftClient } from "../../../mod.ts";
import { findFreePorts } from "../../../tests/e2e/kit/free_ports.ts";
import { createCluster } from "../against/raft_system.ts";
import type { ClusterNode } from "../cluster.ts";
import { type HttpCredentials, httpCredentials, secretFile } from "../credentials.ts";
import { LoadProcess } from "../load_process.ts";
import { startPostgres } from "./sql_systems.ts";
import type { Contender } from "./warm_rounds.ts";

/** PostgreSQL runs every load on its primary, with its default consistency. */
export interface Route {
  readonly isAtFollower?: boolean;
  readonly consistency?: "lease" | "stale";
}

export interface DrizzleLoad {
  readonly query: "read" | "join" | "insert";
  readonly inFlight: number;
  readonly seconds: number;
  /** The same application inserts rows at this rate. They do not count as operations. */
  readonly writesPerSecond?: number;
}

interface Order {
  readonly connection: { readonly url: string; readonly consistency?: Route["consistency"] };
  readonly load: DrizzleLoad | null;
}

export interface DrizzleSystem extends Pick<Contender, "pids" | "applicationPid"> {
  /** Returns the operations and their duration in seconds. A load of null creates the tables. */
  run(load: DrizzleLoad | null, route: Route): Promise<number[]>;
  stop(): Promise<unknown>;
}

export interface Setup {
  /** The programs must be installed here. */
  readonly folder: string;
  /** The executable that runs the applications. */
  readonly runtime: string;
  /** The size of PostgreSQL's pool, and the libSQL client's limit on requests in flight. */
  readonly concurrency: number;
  /** If true, the nodes have a cluster secret. PostgreSQL never uses TLS. */
  readonly isSecured: boolean;
}

interface ApplicationOptions extends Partial<HttpCredentials> {
  readonly isPostgres?: boolean;
  readonly embedded?: { readonly packageUrl: URL; readonly options: object };
}

function startApplication(
  { folder, runtime, concurrency }: Setup,
  { caFile, ...options }: ApplicationOptions,
): Promise<LoadProcess<Order>> {
  const script = pathToFileURL(join(folder, "drizzle_application.mjs"));
  const variables = caFile === undefined ? {} : { NODE_EXTRA_CA_CERTS: caFile };
  return LoadProcess.start(script, { ...options, concurrency }, runtime, variables);
}

/** `tarball` is a file from `npm pack`. */
export async function startEmbedded(setup: Setup, tarball: string): Promise<DrizzleSystem> {
  const folder = mkdtempSync(join(setup.folder, "embedded-"));
  execFileSync("tar", ["-xzf", tarball, "-C", folder]);
  const packageUrl = pathToFileURL(join(folder, "package"));
  const endpoints = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const peers = endpoints.map((address, at) => ({ id: at + 1, address }));
  const security = setup.isSecured ? { tls: { secretFile: secretFile() } } : {};
  const applications = await Promise.all(peers.map(({ id, address }) => {
    const options = {
      nodeId: id,
      listen: address,
      dataPath: join(folder, `${id}`),
      formation: { kind: "peers", peers },
      leaseReads: true,
      ...security,
    };
    return startApplication(setup, { embedded: { packageUrl, options } });
  }));
  const client = new RaftClient({ endpoints, timeoutMs: 60_000, ...security });
  const leaderFirst = async (): Promise<LoadProcess<Order>[]> => {
    const leader = applications[(await client.leader()).id - 1]!;
    return [leader, ...applications.filter((one) => one !== leader)];
  };
  return {
    pids: async () => (await leaderFirst()).map(({ pid }) => pid),
    run: async (load, { isAtFollower, consistency }) => {
      const application = (await leaderFirst())[isAtFollower ? 1 : 0]!;
      return await application.request({ connection: { url: "http://raft", consistency }, load });
    },
    stop: () => {
      client.close();
      return Promise.all(applications.map((application) => application.stop()));
    },
  };
}

export async function startOverHttp(setup: Setup, binary: string): Promise<DrizzleSystem> {
  const { isSecured } = setup;
  const addresses = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
  const folder = mkdtempSync(join(setup.folder, "http-"));
  const cluster = await createCluster(
    { folder, heartbeatMs: 100, electionTimeoutMs: 1_000, compaction: true, isSecured },
    [binary],
    { startFlags: (at) => ["--store", "sql", "--lease-reads", "--api", addresses[at]!] },
  );
  await cluster.start();
  const access = isSecured ? httpCredentials() : undefined;
  const application = await startApplication(setup, { ...access });
  const leaderFirst = async (): Promise<ClusterNode[]> => {
    const leader = await cluster.leader();
    return [leader, ...cluster.nodes.filter((node) => node !== leader)];
  };
  return {
    applicationPid: application.pid,
    pids: async () => (await leaderFirst()).map(({ pid }) => pid),
    run: async (load, { isAtFollower, consistency }) => {
      const node = (await leaderFirst())[isAtFollower ? 1 : 0]!;
      const origin = `${isSecured ? "https" : "http"}://${addresses[cluster.nodes.indexOf(node)]}`;
      const url = origin + (consistency ? `/${consistency}/` : "");
      return await application.request({ connection: { url }, load });
    },
    stop: () => application.stop().then(() => cluster.dispose()),
  };
}

export async function startNodePostgres(setup: Setup): Promise<DrizzleSystem> {
  const { url, pids, stop } = await startPostgres(mkdtempSync(join(setup.folder, "postgres-")));
  const application = await startApplication(setup, { isPostgres: true });
  return {
    applicationPid: application.pid,
    pids,
    run: (load) => application.request({ connection: { url }, load }),
    stop: () => application.stop().then(stop),
  };
}
