/**
 * The port that serves the HTTP API (`raft start --api`). Without that flag, this code is not
 * loaded. Its clients share the certificates, roles, access rules and limits of the main port.
 *
 * The port is opened before the data directory, so that "address in use" is reported before any
 * work is done. Until the node has started, SQL requests wait, and other requests fail, usually
 * with status 503.
 *
 * @module
 */
import { hostOf } from "../../../base/address.ts";
import { assert } from "../../../base/assert.ts";
import type { ByteStream, Listener } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import { PendingWrites } from "../../../client/pending/pending_writes.ts";
import { RequestIds } from "../../../wire/messages/command_id.ts";
import { Forwarders } from "../../node/clients/forwarder.ts";
import type { Gateway, ServingNode } from "../../node/gateway.ts";
import type { ApiOptions } from "../../node/options/node_options.ts";
import type { NamedListener, NodeAddresses } from "../../node/port/named_listener.ts";
import type { Port } from "../../node/port/port.ts";
import { RetryQueue } from "../retry_queue.ts";
import { ApiConnection, type SharedApiState } from "./api_connection.ts";
import { OpenTransactions } from "./open_transactions.ts";
import { type SqlRoutes, sqlRoutesOf, withOrigin } from "./sql_requests.ts";
import { TokenVerifier } from "./token_verifier.ts";

export class ApiPort implements Gateway {
  readonly calls: Gateway["calls"] = [];
  readonly writes: PendingWrites = new PendingWrites({ hasConnectionSignals: true });
  readonly #port: Port;
  readonly #options: ApiOptions;
  readonly #connections = new Set<ApiConnection>();
  #listener: NamedListener<Listener> | null = null;
  #nodeAddresses: NodeAddresses | null = null;
  #sqlRoutes: SqlRoutes | null = null;
  #transactions: OpenTransactions | null = null;
  /** Null until the node has started. */
  #servedApi: SharedApiState | null = null;
  #unsubscribe: (() => void) | undefined;

  private constructor(port: Port, options: ApiOptions) {
    this.#port = port;
    this.#options = options;
  }

  /** @throws {NetworkError} If listening on the address fails. */
  static async open(port: Port, options: ApiOptions, machine?: object): Promise<ApiPort> {
    const opened = new ApiPort(port, options);
    opened.#sqlRoutes = sqlRoutesOf(machine);
    opened.#listener = await port.openListener({ host: options.host, port: options.port }, {
      protocols: () => ["http/1.1"],
      hearsRefused: true,
      onConnection: (stream) => opened.#accept(stream),
    });
    return opened;
  }

  get address(): Address {
    assert(this.#listener !== null, "the port has no listener");
    return this.#listener.address;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  serve(host: ServingNode): void {
    const { requests, store } = host;
    const sqlRoutes = sqlRoutesOf(host.options.stateMachine);
    this.#transactions = new OpenTransactions(host.clock);
    const clusterId = (): string => host.directory.identity.clusterId;
    const origin = {
      clock: host.clock,
      random: host.runtime.random,
      writes: this.writes,
      clusterId,
    };
    this.#servedApi = {
      host,
      machine: sqlRoutes !== null ? "sql" : store === null ? "custom" : "keyValue",
      sqlRoutes: sqlRoutes && this.#transactions.observe(withOrigin(sqlRoutes, origin)),
      clusterId,
      forwarders: new Forwarders(host.runtime, requests, host.port)
        .withLinger(host.port.certificate),
      commandIds: new RequestIds(host.runtime.random),
      retries: new RetryQueue(host.clock),
      tokens: this.#acceptsTokens ? this.#tokenVerifier(host) : null,
      knownHosts: () => [
        this.#options.host,
        ...this.#options.allowedHosts ?? [],
        ...[host.ownAddress(), ...this.#nodeAddresses?.all() ?? []].map(hostOf),
      ],
    };
    const { tokens } = this.#servedApi;
    this.#unsubscribe = host.port.certificate?.subscribe(() => tokens?.rejectRevoked());
    for (const connection of this.#connections) connection.serve(this.#servedApi);
  }

  async follow(nodes: NodeAddresses): Promise<void> {
    this.#nodeAddresses = nodes;
    await this.#listener?.follow(nodes);
  }

  async awaitTransactions(endMs: number): Promise<void> {
    await this.#transactions?.settled(endMs);
  }

  async drain(): Promise<void> {
    void this.#listener?.close();
    await Promise.all([...this.#connections].map((connection) => connection.drain()));
    await this.#port.linger([...this.#connections].map(({ stream }) => stream));
  }

  stop(): void {
    void this.#listener?.close();
    this.#servedApi?.forwarders.close();
    this.#servedApi?.tokens?.close();
    this.#unsubscribe?.();
    for (const connection of this.#connections) connection.stop();
  }

  get #acceptsTokens(): boolean {
    return this.#options.tokens ?? this.#port.certificate?.isFromSecret ?? false;
  }

  #tokenVerifier({ clock, logger, directory, admission }: ServingNode): TokenVerifier {
    const { certificate } = this.#port;
    return new TokenVerifier({
      onAccepted: (claims) =>
        admission.expiring.record({ ...claims, kind: "token", ids: [claims.id] }),
      clock,
      logger,
      clusterName: () => {
        const { clusterId, clusterName } = directory.identity;
        return clusterId === "" && clusterName === "" ? null : clusterName;
      },
      authorities: () => certificate?.authorities ?? "",
      isRevoked: (id) => certificate?.revokedIds.has(id) ?? true,
    });
  }

  #accept(stream: ByteStream): void {
    const port = this.#port;
    const { clients, connections, memory } = port;
    if (!connections.track(stream, clients)) {
      stream.start({ data: () => {}, closed: () => connections.untrack(stream) });
      return stream.destroy();
    }
    const connection = new ApiConnection(stream, {
      port,
      served: this.#servedApi,
      sqlRoutes: this.#sqlRoutes,
      overLimitReason: connections.exceededLimit(stream),
      acceptsTokens: this.#acceptsTokens,
      onSocketClosed: () => {
        this.#connections.delete(connection);
        memory.delete(connection);
        connections.untrack(stream);
      },
    });
    this.#connections.add(connection);
    memory.add(connection);
  }
}
