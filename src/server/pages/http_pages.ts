/**
 * Connects the pages of node_pages.ts and browser_pages.ts to the current node, and serves them on
 * an optional port.
 *
 * The pages exist before the node opens its data directory. A node that takes long to load can
 * therefore report that it is starting, and a port conflict is detected before any other work is
 * done.
 *
 * @module
 */
import { hostOf } from "../../base/address.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { parseAddress } from "../../base/text/parse_address.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { NodeReadings } from "../../core/driver/node_readings.ts";
import type { ProcessUsage } from "../../base/runtime/process.ts";
import type { Clock, Network, PeerCertificate } from "../../base/runtime/runtime.ts";
import type { Credentials } from "../../wire/security/credentials.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { WireEvent } from "../../wire/messages/client_messages.ts";
import { NamedListener } from "../node/port/named_listener.ts";
import { BrowserPages } from "./browser_pages.ts";
import type { DataNode } from "./data/data_pages.ts";
import { ClusterWatcher } from "./feeds/cluster_watcher.ts";
import { LoadHistory } from "./feeds/load_history.ts";
import { fetchPage } from "./fetch_handler.ts";
import { NodePages } from "./node_pages.ts";
import { cachedReader, PageGuard } from "./page_guard.ts";
import { type Page, type PageRequest, servePages } from "./page_server.ts";

interface ShownNode extends DataNode {
  readonly nodeId: NodeId;
  readonly address: Address;
  /** The hosts at which the node is reached. */
  readonly hosts: readonly string[];
  readonly client: RaftClient;
  readonly credentials?: Credentials | undefined;
  viewerCertificate?(certificate: PeerCertificate): NonNullable<PageRequest["certificate"]>;
  readings(): NodeReadings;
  eventsSince(after: number, waitMs: number): Promise<readonly WireEvent[]>;
}

export interface HttpPages {
  /** Null if the pages are not served on a port. */
  readonly address: Address | null;
  readonly usage: () => ProcessUsage;
  readonly tls?: Credentials | undefined;
  /**
   * Sets the reason why no node is running. Pass null when a node begins to start. With
   * `isUninitialized`, `/readyz` reports ready during the wait.
   */
  detach(reason: string | null, options?: { readonly isUninitialized?: boolean }): void;
  attach(node: ShownNode): void;
  /** Makes the probes fail, because the node has stopped and does not restart. */
  markStopped(): void;
  fetch(request: Request): Promise<Response>;
  close(): Promise<void>;
}

export interface HttpPagesOptions {
  readonly listen: Address | undefined;
  readonly basePath: string;
  readonly readToken: (() => Promise<Uint8Array>) | null;
  /** See `RaftMonitorOptions.allowedHosts`. */
  readonly allowedHosts: readonly string[];
  /** See `RaftMonitorOptions.data`. */
  readonly data: boolean;
  /** The name of the token in error messages. */
  readonly tokenName: string;
  /** Without credentials, the server uses plain HTTP. */
  readonly tls?: Credentials | undefined;
  /** Called with each node that the pages show. */
  readonly onAttach?: (node: ShownNode) => void;
  readonly network: Network;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly usage: () => ProcessUsage;
}

/** How long `/live` caches the token. A replaced token stays valid for up to this long. */
const TOKEN_MS = 1_000;

const STOPPED = "the node has stopped";

/**
 * Opens the node's pages for metrics, health, status and browsers.
 *
 * @throws {NetworkError} If the server cannot listen on the address.
 */
export async function openHttpPages(options: HttpPagesOptions): Promise<HttpPages> {
  const { listen, basePath, readToken, tls, network, clock, logger, usage } = options;
  // Read the TLS files here, so that a bad file fails at startup and not on the first request.
  await tls?.read();
  const guard = new PageGuard(readToken, options);
  const fault = await guard.tokenProblem();
  if (fault !== null) throw new InvalidRequestError(`Cannot use ${options.tokenName}: ${fault}`);
  let node: ShownNode | null = null;
  let waiting: string | null = null;
  let [hasStopped, isUninitialized, isFollowed] = [false, false, false];
  const pages = new NodePages({
    mayHaveRules: () => browserPages.mayHaveRules(),
    waitReason: () => waiting,
    guard,
    hasStopped: () => hasStopped,
    isUninitialized: () => isUninitialized,
    events: async () => await node?.eventsSince(0, 0) ?? [],
    readings: () => node?.readings() ?? null,
    usage,
  });
  let watcher: ClusterWatcher | null = null;
  const history = new LoadHistory(clock);
  const browserPages = new BrowserPages({
    waitReason: () => waiting,
    hasStopped: () => hasStopped,
    // Cache the token, because each open browser tab sends several requests per second.
    guard: new PageGuard(readToken && cachedReader(TOKEN_MS, { read: readToken, clock }), options),
    clock,
    async view(isTrusted, seen) {
      const view = await watcher?.view(isTrusted, seen);
      // If the node was detached during the wait, the view is empty.
      return watcher === null ? null : view ?? null;
    },
    loadHistory: () => history.read(),
    client: () => node?.client ?? null,
    node: () => node,
  });
  const members = (): Address[] => node?.readings().status.members.map((one) => one.address) ?? [];
  const knownHosts =
    (): string[] => [...options.allowedHosts, ...[listen!, ...members()].map(hostOf)];
  const respond = async (path: string, received: PageRequest): Promise<Page> => {
    const request = withAdmittedCertificate(received, node);
    return await browserPages.respond(path, request) ?? await pages.respond(path, request);
  };
  let stopFollowingList = (): void => {};
  const server = listen === undefined ? null : await NamedListener.open(parseAddress(listen), {
    routes: network.routes,
    clock,
    logger,
    open: (at) => servePages(at, { network, clock, respond, tls, knownHosts }),
  });
  const scheme = tls === undefined ? "http" : "https";
  if (server !== null) {
    logger.info("HTTP server listening", { event: "http_listening", [scheme]: server.address });
  }
  const detach: HttpPages["detach"] = (reason, details) => {
    [waiting, node, hasStopped] = [reason, null, false];
    isUninitialized = details?.isUninitialized ?? false;
    watcher?.close();
    watcher = null;
    history.pause();
  };
  return {
    address: server?.address ?? null,
    usage,
    tls,
    detach,
    attach(started) {
      node = started;
      options.onAttach?.(started);
      const { client, nodeId } = started;
      watcher = new ClusterWatcher({ client, clock, servedBy: nodeId });
      history.follow(client);
      stopFollowingList();
      if (tls && started.credentials) stopFollowingList = started.credentials.shareRevocations(tls);
      if (!isFollowed) void server?.follow({ own: started.address, all: members });
      isFollowed = true;
    },
    markStopped() {
      detach(STOPPED);
      hasStopped = true;
    },
    fetch: (request) => fetchPage(request, { respond, basePath }),
    async close() {
      stopFollowingList();
      watcher?.close();
      history.pause();
      await server?.close();
    },
  };
}

/** Without a node, the pages show no data, so the certificate stays as it is. */
function withAdmittedCertificate(request: PageRequest, node: ShownNode | null): PageRequest {
  const { certificate } = request;
  if (certificate === undefined || "reason" in certificate) return request;
  return { ...request, certificate: node?.viewerCertificate?.(certificate) ?? certificate };
}
