/**
 * A port for several nodes of one process, as programs have it; see port/shared_port.ts for how it
 * finds the one that is meant.
 *
 * @module
 */
import { checkObject, invalid } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { type Logger, loggerWith } from "../../core/observability/logger.ts";
import { detectRuntime } from "../../base/runtime/detect.ts";
import type { Address } from "../../base/types.ts";
import { SharedPort } from "../node/port/shared_port.ts";
import { checkNodeOptions, withListen } from "../node/options/check_options.ts";
import type { NodeOptions, StartOptions } from "../node/options/node_options.ts";

/** What all nodes on a port have in common: the options of {@linkcode RaftPort.open}. */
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
  /** Where to listen, as `HOST:PORT` or in its two parts; port 0 is one that the system chooses. */
  readonly listen: Address | NodeOptions["listen"];
}

/** The options of `Raft.start` for one of several nodes on a {@linkcode RaftPort}. */
export interface GroupOptions extends Omit<NodeOptions, keyof RaftPortOptions> {
  /** What it listens on, with nodes of other clusters; each has another `clusterName`. */
  readonly port: RaftPort;
  /** Takes log lines; that of the port unless given, with the name as `cluster` in each line. */
  readonly logger?: Logger;
}

/** What a node may not say otherwise than its port. */
const SHARED = [
  ...["runtime", "nodeId", "listen", "advertise", "tls", "tlsOptional", "insecure"],
  ...["connectionsMax", "connectionsPerAddress"],
];

/** The first option that was given and is one of these. */
function givenOption(options: object, isOne: (name: string) => boolean): string | undefined {
  return Object.entries(options).find(([name, value]) => value !== undefined && isOne(name))?.[0];
}

/** What is behind the port of a program. */
export let sharedPortOf: (port: RaftPort) => SharedPort;

/**
 * A port on which several nodes of one process listen, each of another cluster.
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
  readonly #shared: SharedPort;

  static {
    sharedPortOf = (port) => port.#shared;
  }

  private constructor(shared: SharedPort) {
    this.#shared = shared;
  }

  /**
   * Listens. Whoever comes for a cluster that is not there yet is told to come again.
   *
   * @throws {InvalidRequestError} If an option cannot be meant.
   * @throws {DeniedError} If the certificate is not that of this node.
   * @throws {NetworkError} If the address cannot be listened on.
   */
  static async open(options: RaftPortOptions): Promise<RaftPort> {
    checkObject("the options", options);
    const other = givenOption(options, (name) => name !== "logger" && !SHARED.includes(name));
    if (other !== undefined) {
      throw new InvalidRequestError(`Cannot use ${other} in RaftPort.open: pass it to Raft.start`);
    }
    const { runtime, ...given } = options;
    // What a node has besides is not decided yet.
    const rest = { dataPath: "data", formation: { kind: "existing" } } as const;
    const { listen } = withListen({ ...given, ...rest });
    checkNodeOptions({ ...given, ...rest, listen });
    const shared = new SharedPort(await (runtime ?? detectRuntime()), { ...given, listen });
    await shared.open();
    return new RaftPort(shared);
  }

  /** Where others reach it. */
  get address(): Address {
    return this.#shared.reachedAt;
  }

  /** Stops every node on it, as `Raft.stop` does, and then listens no more. */
  stop(): Promise<void> {
    return this.#shared.stop();
  }

  /** Stops, at the end of the block that holds the port by `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

/**
 * The options of a node with those of the port that it shares.
 *
 * @throws {InvalidRequestError} If it is no port, or the node wants something else than that.
 */
export function withPort({ port, ...own }: GroupOptions): NodeOptions {
  if (!(port instanceof RaftPort)) {
    throw invalid("port", port, "the result of await RaftPort.open()");
  }
  const other = givenOption(own, (name) => SHARED.includes(name));
  if (other !== undefined) {
    throw new InvalidRequestError(`Cannot use ${other} with port: pass it to RaftPort.open`);
  }
  const { logger: common, ...shared } = sharedPortOf(port).options;
  const isAsGiven = own.logger !== undefined || common === undefined;
  const logger = isAsGiven
    ? {}
    : { logger: loggerWith(common, { cluster: own.clusterName ?? "" }) };
  return { ...own, ...shared, ...logger };
}
