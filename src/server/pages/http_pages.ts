/**
 * The port of `raft start --http`; its pages are in node_pages.ts and browser_pages.ts. Without the
 * flag nothing is loaded and nobody listens. With it they are there before the node opens its data:
 * one that reads for long says that it starts, and a port that is taken is told before anything is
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
import type { ToldEvent } from "../../core/wire/messages/client_messages.ts";
import { NamedListener } from "../node/port/named_listener.ts";
import type { ClusterWatcher } from "./feeds/cluster_watcher.ts";
import type { Page, PageRequest } from "./page_server.ts";

/** What the pages are of. */
interface ShownNode {
  readonly nodeId: NodeId;
  readonly address: Address;
  readonly stopped: Promise<unknown>;
  /** Asks the cluster. */
  readonly client: RaftClient;
  readings(): NodeReadings;
  eventsSince(after: number): Promise<readonly ToldEvent[]>;
  mayReadEverything(certificate: PeerCertificate): boolean;
}

/** The pages of a node, which may have to start yet. */
export interface HttpPages {
  /** Where they are; null for nowhere. */
  readonly address: Address | null;
  /** Why no node runs yet, or again; null once one starts. A newcomer is ready meanwhile. */
  waits(reason: string | null, options?: { readonly isNewcomer?: boolean }): void;
  /** From now on they show this node. */
  shows(node: ShownNode): void;
  /** Listens no more. */
  close(): Promise<void>;
}

/** Where the pages are, and for whom. */
export interface HttpPagesOptions {
  readonly listen: Address | undefined;
  /** The file with the token for the pages that are not for everybody. */
  readonly tokenPath?: string | undefined;
  /** What to encrypt them with. */
  readonly tls?: Credentials | undefined;
  /** Whether a token may be seen on its way. */
  readonly insecure: boolean;
  readonly network: Network;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** For how long `/live` may go by a token that was replaced, in milliseconds. */
const TOKEN_MS = 1_000;

const nowhere: HttpPages = {
  address: null,
  waits: () => {},
  shows: () => {},
  close: () => Promise.resolve(),
};

/**
 * Listens for requests of the pages, where it is told to.
 *
 * @throws {NetworkError} If the address cannot be listened on.
 */
export async function openHttpPages(
  host: HostProcess,
  { listen, tokenPath, tls, insecure, network, clock, logger }: HttpPagesOptions,
): Promise<HttpPages> {
  if (listen === undefined) return nowhere;
  const isSecret = tls !== undefined || insecure || isLoopback(listen);
  if (tokenPath !== undefined && !isSecret) {
    logger.warn("The HTTP access token is sent over the network unencrypted", {
      fix: PLAIN_TOKEN_FIX,
    });
  }
  // Files that cannot be used are told now, and not to whoever asks first.
  await tls?.read();
  const { NodePages } = await import("./node_pages.ts");
  const { BrowserPages } = await import("./browser_pages.ts");
  const { ClusterWatcher } = await import("./feeds/cluster_watcher.ts");
  const { PageGuard, rememberFor } = await import("./page_guard.ts");
  const { servePages } = await import("./page_server.ts");
  const readToken = tokenPath === undefined ? null : () => host.files.read(tokenPath);
  const guard = new PageGuard(readToken);
  const fault = await guard.fault();
  if (fault !== null) throw new InvalidRequestError(`Cannot use "${tokenPath}": ${fault}`);
  let node: ShownNode | null = null;
  let waiting: string | null = null;
  let [hasStopped, isNewcomer, isFollowed] = [false, false, false];
  const pages = new NodePages({
    waiting: () => waiting,
    guard,
    hasStopped: () => hasStopped,
    isNewcomer: () => isNewcomer,
    events: async () => await node?.eventsSince(0) ?? [],
    readings: () => node?.readings() ?? null,
    usage: () => host.usage(),
  });
  let watcher: ClusterWatcher | null = null;
  const browserPages = new BrowserPages({
    waiting: () => waiting,
    // Each page that somebody looks at asks several times a second.
    guard: new PageGuard(readToken && rememberFor(TOKEN_MS, { read: readToken, clock })),
    clock,
    view: async (isTrusted, seen) => await watcher?.view(isTrusted, seen) ?? null,
    mayReadEverything: (certificate) => node?.mayReadEverything(certificate) === true,
  });
  const answer = async (path: string, request: PageRequest): Promise<Page> =>
    await browserPages.answer(path, request) ?? await pages.answer(path, request);
  const server = await NamedListener.open(parseAddress(listen), {
    routes: network.routes,
    clock,
    logger,
    open: (at) => servePages(at, { network, clock, answer, tls }),
  });
  const { address } = server;
  const scheme = tls === undefined ? "http" : "https";
  logger.info("HTTP server listening", { [scheme]: address });
  return {
    address,
    waits(reason, options) {
      // Another node may follow the one that has stopped.
      [waiting, node, hasStopped, isNewcomer] = [reason, null, false, options?.isNewcomer ?? false];
      watcher?.close();
      watcher = null;
    },
    shows(started) {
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
