import { spawnSync } from "node:child_process";
import process from "node:process";
import { findFreePorts } from "../../../tests/e2e/kit/free_ports.ts";
import { tlsOption } from "../../../tests/e2e/kit/tls_everywhere.ts";
import {
  Cluster,
  type ClusterNode,
  type ClusterOptions,
  nodeCountOf,
  type Prober,
  type System,
  type WatchConnection,
} from "../cluster.ts";
import { etcdCertificates } from "../credentials.ts";
import type { LoadPlan } from "../load_plan.ts";
import type { KeyValueConnection } from "../own_load.ts";
import { probeInTurn } from "../probe_in_turn.ts";
import { loadProgram } from "../repository.ts";
import { EtcdClient } from "./etcd_client.ts";
import { clientv3Command, clientv3Program, etcdLoadCommand } from "./etcd_load.ts";
import { EtcdWatcher } from "./etcd_watcher.ts";

const STATUS_TIMEOUT_MS = 500;
const QUOTA_BYTES = 8 * 1024 ** 3;
const SNAPSHOT_COUNT_NEVER = 1_000_000_000;

/** A status response of etcd's JSON gateway, which encodes 64-bit numbers as strings. */
interface EtcdStatus {
  readonly header: { readonly "member_id": string };
  readonly leader?: string;
  readonly raftAppliedIndex?: string;
}

/** An etcd cluster. Settings that are not passed here keep their defaults. */
class EtcdCluster extends Cluster {
  readonly #peerPorts: readonly number[];
  /** Plain HTTP ports for status requests, even if clients use TLS. */
  readonly #statusPorts: readonly number[];
  /** The directory of the certificates. Undefined without TLS. */
  readonly #certificates: string | undefined;

  constructor(
    options: ClusterOptions,
    ports: readonly number[],
    certificates: string | undefined = tlsOption.tls?.directory,
  ) {
    const nodes = nodeCountOf(options);
    super(options, ports.slice(0, nodes).map((port) => `127.0.0.1:${port}`));
    this.#peerPorts = ports.slice(nodes, 2 * nodes);
    this.#statusPorts = ports.slice(2 * nodes);
    this.#certificates = certificates;
  }

  override get clientVariables(): Readonly<Record<string, string>> {
    return this.#certificates === undefined ? {} : { RAFT_TLS_DIR: this.#certificates };
  }

  protected override nodeCommand(position: number): readonly string[] {
    const { heartbeatMs, electionTimeoutMs, compaction } = this.options;
    const { address, dataPath } = this.nodes[position]!;
    const certificates = this.#certificates;
    const scheme = certificates === undefined ? "http" : "https";
    const peers = this.#peerPorts.map((port) => `${scheme}://127.0.0.1:${port}`);
    const cluster = peers.map((peer, other) => `n${other + 1}=${peer}`).join(",");
    return [
      ...["etcd", "--name", `n${position + 1}`, "--data-dir", dataPath],
      ...["--listen-peer-urls", peers[position]!],
      ...["--initial-advertise-peer-urls", peers[position]!],
      "--listen-client-urls",
      `${scheme}://${address},http://127.0.0.1:${this.#statusPorts[position]}`,
      ...["--advertise-client-urls", `${scheme}://${address}`],
      ...(certificates === undefined ? [] : tlsFlags(certificates)),
      ...["--initial-cluster", cluster, "--initial-cluster-state", "new"],
      ...["--heartbeat-interval", String(heartbeatMs)],
      ...["--election-timeout", String(electionTimeoutMs)],
      ...["--quota-backend-bytes", String(QUOTA_BYTES), "--logger", "zap", "--log-level", "error"],
      ...(compaction ? [] : ["--snapshot-count", String(SNAPSHOT_COUNT_NEVER)]),
    ];
  }

  protected override environment(): Readonly<Record<string, string | undefined>> {
    return Object.fromEntries(
      Object.entries(process.env).filter(([name]) => !name.startsWith("ETCD_")),
    );
  }

  override loadCommand(plan: LoadPlan): readonly string[] {
    return etcdLoadCommand(plan);
  }

  override async isLeader(node: ClusterNode): Promise<boolean> {
    const status = await this.#status(node);
    return status !== null && status.leader === status.header.member_id;
  }

  override async appliedIndex(node: ClusterNode): Promise<number | null> {
    const status = await this.#status(node);
    return status === null ? null : Number(status.raftAppliedIndex ?? 0);
  }

  async #status(node: ClusterNode): Promise<EtcdStatus | null> {
    const port = this.#statusPorts[this.nodes.indexOf(node)];
    try {
      const response = await fetch(`http://127.0.0.1:${port}/v3/maintenance/status`, {
        method: "POST",
        body: "{}",
        signal: AbortSignal.timeout(STATUS_TIMEOUT_MS),
      });
      return await response.json() as EtcdStatus;
    } catch {
      // The node is down or has no leader.
      return null;
    }
  }

  override async watcher({ address }: ClusterNode): Promise<WatchConnection> {
    return await EtcdWatcher.connect(address);
  }

  override writer({ address }: ClusterNode): Promise<KeyValueConnection> {
    return Promise.resolve(new EtcdClient(address));
  }

  override prober(): Promise<Prober> {
    const connect = (address: string): EtcdClient => new EtcdClient(address, this.#certificates);
    return Promise.resolve(probeInTurn(this.nodes, connect));
  }
}

function tlsFlags(directory: string): string[] {
  const files = {
    "cert-file": "node.crt",
    "key-file": "node.key",
    "trusted-ca-file": "ca.crt",
  };
  return ["", "peer-"].flatMap((prefix) => [
    ...Object.entries(files).map(([flag, file]) => `--${prefix}${flag}=${directory}/${file}`),
    `--${prefix}client-cert-auth=true`,
  ]);
}

class EtcdByClientv3 extends EtcdCluster {
  override loadCommand(plan: LoadPlan): readonly string[] {
    return clientv3Command(plan);
  }
}

class EtcdByJson extends EtcdCluster {
  override loadCommand(plan: LoadPlan): readonly string[] {
    return [...loadProgram, "etcd-json", JSON.stringify(plan)];
  }
}

/** The etcd in PATH, for example from the Debian package etcd-server. */
export const etcdSystem: System = {
  name: "etcd",
  describe: () => {
    const { stdout } = spawnSync("etcd", ["--version"], { encoding: "utf8" });
    return stdout.split("\n", 1)[0]!;
  },
  missing: () => {
    const { error } = spawnSync("etcd", ["--version"]);
    return error === undefined ? null : "there is no etcd in the path: apt-get install etcd-server";
  },
  readsAtFollowers: true,
  hasWatches: true,
  create: async (options) => {
    const certificates = options.isSecured ? await etcdCertificates() : undefined;
    return new EtcdCluster(options, await findFreePorts(3 * nodeCountOf(options)), certificates);
  },
};

export const etcdByJsonSystem: System = {
  name: "etcd-json",
  describe: () => `${etcdSystem.describe()}, through its JSON gateway`,
  missing: () => etcdSystem.missing(),
  create: async (options) => new EtcdByJson(options, await findFreePorts(3 * nodeCountOf(options))),
};

/** etcd under load from its official Go client. */
export const etcdByClientv3System: System = {
  name: "etcd-clientv3",
  describe: () => `${etcdSystem.describe()}, driven by etcd's client for Go`,
  missing: () => etcdSystem.missing() ?? clientv3Program.build(),
  create: async (options) =>
    new EtcdByClientv3(options, await findFreePorts(3 * nodeCountOf(options))),
};
