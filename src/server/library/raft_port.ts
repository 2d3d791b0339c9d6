/**
 * The public API for sharing one port between several nodes in a process. See port/shared_port.ts
 * for how a connection is routed to its node.
 *
 * @module
 */
import { checkObject, invalidArgument } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { type Logger, loggerWithFields, withAdaptedLogger } from "../../base/logger.ts";
import { detectRuntime } from "../../adapters/detect.ts";
import type { Address } from "../../base/types.ts";
import { SharedPort } from "../node/port/shared_port.ts";
import { checkNodeOptions, resolveListen } from "../node/options/check_options.ts";
import { checkOpenPorts } from "../node/options/open_ports.ts";
import type { NodeOptions, StartOptions } from "../node/options/node_options.ts";

/** The options of {@linkcode RaftPort.open}. They apply to all nodes on the port. */
export interface RaftPortOptions extends
  Pick<
    StartOptions,
    | "runtime"
    | "nodeId"
    | "advertise"
    | "tls"
    | "tlsOptional"
    | "insecure"
    | "connectionsMax"
    | "connectionsPerAddress"
    | "logger"
  > {
  /**
   * The address to listen on, as `HOST:PORT` or as an object with `host` and `port`. With port 0,
   * the operating system chooses a free port.
   */
  readonly listen: Address | NodeOptions["listen"];
}

/** The options of `Raft.start` for a node on a shared {@linkcode RaftPort}. */
export interface GroupOptions extends Omit<NodeOptions, keyof RaftPortOptions> {
  /** The shared port to listen on. Each node on the port needs a different `clusterName`. */
  readonly port: RaftPort;
  /**
   * The logger for this node. Default: the port's logger, with the cluster name added to each
   * message as the field `cluster`.
   */
  readonly logger?: Logger;
}

/** Options that are set on the port and cannot be set per node. */
const SHARED = [
  ...["runtime", "nodeId", "listen", "advertise", "tls", "tlsOptional", "insecure"],
  ...["connectionsMax", "connectionsPerAddress"],
];

function findSetOption(options: object, matches: (name: string) => boolean): string | undefined {
  return Object.entries(options).find(([name, value]) => value !== undefined && matches(name))?.[0];
}

export let sharedPortOf: (port: RaftPort) => SharedPort;

/**
 * A port that is shared by several nodes in one process. Each node belongs to a different cluster.
 *
 * The nodes share the address, node id, certificate, event loop, and the limits on connections and
 * client memory. Half of the client connections are reserved in equal parts, so that the clients of
 * one cluster cannot lock out the others. Everything else is separate, including the ports of the
 * HTTP and etcd APIs. A node can stop and start again without affecting the others.
 *
 * A client without a `clusterName` reaches the unnamed cluster, if there is one.
 *
 * Each cluster has these costs:
 *
 * - Its own connections and heartbeats. To reduce the idle load, raise `heartbeatMs` and
 *   `electionTimeoutMs` together. Failover then takes longer.
 * - A flight recorder that grows up to `blackBoxBytes` (4 MiB).
 * - Log files that start at 1 MiB, and double up to `segmentBytes` (16 MiB). To use less disk
 *   space, lower `segmentBytes` and `trailingBytes`.
 *
 * @example
 * ```ts
 * import { KeyValueClient, Raft, RaftPort } from "raft";
 *
 * const port = await RaftPort.open({ nodeId: 1, listen: "127.0.0.1:0" });
 * const start = (clusterName: string) =>
 *   Raft.start({
 *     port,
 *     clusterName,
 *     dataPath: `data/${clusterName}`,
 *     formation: { kind: "bootstrap" },
 *   });
 * const [users, orders] = await Promise.all([start("users"), start("orders")]);
 * await new KeyValueClient(users).put("alice", "1");
 * await new KeyValueClient(orders).put("4711", "alice");
 * await port.stop();
 * ```
 */
export class RaftPort {
  readonly #sharedPort: SharedPort;

  static {
    sharedPortOf = (port) => port.#sharedPort;
  }

  private constructor(shared: SharedPort) {
    this.#sharedPort = shared;
  }

  /**
   * Starts listening. A connection for a cluster whose node has not started yet gets a response to
   * retry later.
   *
   * @throws {InvalidRequestError} If an option is invalid.
   * @throws {DeniedError} If the certificate does not belong to this node.
   * @throws {NetworkError} If the port cannot listen on the address.
   */
  static async open(options: RaftPortOptions): Promise<RaftPort> {
    checkObject("the options", options);
    const other = findSetOption(options, (name) => name !== "logger" && !SHARED.includes(name));
    if (other !== undefined) {
      throw new InvalidRequestError(`Cannot use ${other} in RaftPort.open: pass it to Raft.start`);
    }
    const { runtime, ...given } = withAdaptedLogger(options);
    // Placeholders that allow reusing the validation of node options.
    const rest = { dataPath: "data", formation: { kind: "existing" } } as const;
    const { listen } = resolveListen({ ...given, ...rest });
    checkNodeOptions({ ...given, ...rest, listen });
    const system = await (runtime ?? detectRuntime());
    await checkOpenPorts(system, { ...given, listen });
    const shared = new SharedPort(system, { ...given, listen });
    await shared.open();
    return new RaftPort(shared);
  }

  /** The address at which peers and clients connect to this port. */
  get address(): Address {
    return this.#sharedPort.advertisedAddress;
  }

  /** Stops every node on the port, as `Raft.stop` does, and then stops listening. */
  stop(): Promise<void> {
    return this.#sharedPort.stop();
  }

  /** Stops the port and its nodes at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

/** Merges a node's options with those of its shared port. */
export function withPort({ port, ...own }: GroupOptions): NodeOptions {
  if (!(port instanceof RaftPort)) {
    throw invalidArgument("port", port, "the result of await RaftPort.open()");
  }
  const other = findSetOption(own, (name) => SHARED.includes(name));
  if (other !== undefined) {
    throw new InvalidRequestError(`Cannot use ${other} with port: pass it to RaftPort.open`);
  }
  const { logger: common, ...shared } = sharedPortOf(port).options;
  const isAsGiven = own.logger !== undefined || common === undefined;
  const logger = isAsGiven
    ? {}
    : { logger: loggerWithFields(common, { cluster: own.clusterName ?? "" }) };
  return { ...own, ...shared, ...logger };
}
