/**
 * The HTTP server of `raft start --http`. The pages are in node_pages.ts and browser_pages.ts.
 * Without the flag, those modules are not loaded and no port is opened.
 *
 * The server starts before the node opens its data directory. A node that takes long to load can
 * therefore report that it is starting, and a port conflict is detected before any other work is
 * done.
 *
 * @module
 */
import { PLAIN_TOKEN_FIX } from "./page_advice.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { isLoopback, parseAddress } from "../../core/config/address.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import type { Logger } from "../../core/observability/logger.ts";
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import type { HostProcess } from "../../base/runtime/process.ts";
import type { Clock, Network, PeerCertificate } from "../../base/runtime/runtime.ts";
import type { Credentials } from "../../core/transport/credentials.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { WireEvent } from "../../core/wire/messages/client_messages.ts";
import { NamedListener } from "../node/port/named_listener.ts";
import type { ClusterWatcher } from "./feeds/cluster_watcher.ts";
import type { Page, PageRequest } from "./page_server.ts";

interface ShownNode {
  readonly nodeId: NodeId;
  readonly address: Address;
  readonly stopped: Promise<unknown>;
  readonly client: RaftClient;
  readings(): NodeReadings;
  eventsSince(after: number): Promise<readonly WireEvent[]>;
  mayReadEverything(certificate: PeerCertificate): boolean;
}

export interface HttpPages {
  /** Null if the HTTP server is disabled. */
  readonly address: Address | null;
  /**
   * Sets the reason why no node is running. Pass null when a node begins to start. With
   * `isUninitialized`, `/readyz` reports ready during the wait.
   */
  detach(reason: string | null, options?: { readonly isUninitialized?: boolean }): void;
  attach(node: ShownNode): void;
  close(): Promise<void>;
}

export interface HttpPagesOptions {
  readonly listen: Address | undefined;
  readonly tokenPath?: string | undefined;
  /** Without credentials, the server uses plain HTTP. */
  readonly tls?: Credentials | undefined;
  /** True to suppress the warning that the token is sent unencrypted. */
  readonly insecure: boolean;
  readonly network: Network;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How long `/live` caches the token file. A replaced token stays valid for up to this long. */
const TOKEN_MS = 1_000;

const disabled: HttpPages = {
  address: null,
  detach: () => {},
  attach: () => {},
  close: () => Promise.resolve(),
};

/**
 * Starts the HTTP server. Returns a no-op object if `listen` is undefined.
 *
 * @throws {NetworkError} If the server cannot listen on the address.
 */
export async function openHttpPages(
  host: HostProcess,
  { listen, tokenPath, tls, insecure, network, clock, logger }: HttpPagesOptions,
): Promise<HttpPages> {
  if (listen === undefined) return disabled;
  const isSecret = tls !== undefined || insecure || isLoopback(listen);
  if (tokenPath !== undefined && !isSecret) {
    logger.warn("The HTTP access token is sent over the network unencrypted", {
      fix: PLAIN_TOKEN_FIX,
    });
  }
  // Read the TLS files here, so that a bad file fails at startup and not on the first request.
  await tls?.read();
  const { NodePages } = await import("./node_pages.ts");
  const { BrowserPages } = await import("./browser_pages.ts");
  const { ClusterWatcher } = await import("./feeds/cluster_watcher.ts");
  const { PageGuard, cacheFor: rememberFor } = await import("./page_guard.ts");
  const { servePages } = await import("./page_server.ts");
  const readToken = tokenPath === undefined ? null : () => host.files.read(tokenPath);
  const guard = new PageGuard(readToken);
  const fault = await guard.fault();
  if (fault !== null) throw new InvalidRequestError(`Cannot use "${tokenPath}": ${fault}`);
  let node: ShownNode | null = null;
  let waiting: string | null = null;
  let [hasStopped, isUninitialized, isFollowed] = [false, false, false];
  const pages = new NodePages({
    waiting: () => waiting,
    guard,
    hasStopped: () => hasStopped,
    isUninitialized: () => isUninitialized,
    events: async () => await node?.eventsSince(0) ?? [],
    readings: () => node?.readings() ?? null,
    usage: () => host.usage(),
  });
  let watcher: ClusterWatcher | null = null;
  const browserPages = new BrowserPages({
    waiting: () => waiting,
    // Cache the token, because each open browser tab sends several requests per second.
    guard: new PageGuard(readToken && rememberFor(TOKEN_MS, { read: readToken, clock })),
    clock,
    view: async (isTrusted, seen) => await watcher?.view(isTrusted, seen) ?? null,
    mayReadEverything: (certificate) => node?.mayReadEverything(certificate) === true,
  });
  const respond = async (path: string, request: PageRequest): Promise<Page> =>
    await browserPages.respond(path, request) ?? await pages.respond(path, request);
  const server = await NamedListener.open(parseAddress(listen), {
    routes: network.routes,
    clock,
    logger,
    open: (at) => servePages(at, { network, clock, answer: respond, tls }),
  });
  const { address } = server;
  const scheme = tls === undefined ? "http" : "https";
  logger.info("HTTP server listening", { [scheme]: address });
  return {
    address,
    detach(reason, options) {
      // A new node may be started in place of the stopped one.
      [waiting, node, hasStopped, isUninitialized] = [
        reason,
        null,
        false,
        options?.isUninitialized ?? false,
      ];
      watcher?.close();
      watcher = null;
    },
    attach(started) {
      node = started;
      void started.stopped.then(() => hasStopped ||= node === started);
      const { client, nodeId } = started;
      watcher = new ClusterWatcher({ client, clock, servedBy: nodeId });
      const all = (): Address[] => node?.readings().status.members.map((one) => one.address) ?? [];
      if (!isFollowed) void server.follow({ own: started.address, all });
      isFollowed = true;
    },
    async close() {
      watcher?.close();
      await server.close();
    },
  };
}
