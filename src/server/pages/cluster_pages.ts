/**
 * Serves the live page of a cluster from a process that is not one of the nodes. The page therefore
 * stays available when any node stops.
 *
 * @module
 */
import { joinAddress } from "../../base/address.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { parseAddress } from "../../base/text/parse_address.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { TEXT_TYPE } from "../gateways/http/calls.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import type { PageCommand } from "../../wire/pages/live_view.ts";
import { BrowserPages } from "./browser_pages.ts";
import { ClusterWatcher } from "./feeds/cluster_watcher.ts";
import { LoadHistory } from "./feeds/load_history.ts";
import { PageGuard } from "./page_guard.ts";
import { servePages } from "./page_server.ts";

export interface ClusterPagesOptions {
  /** The caller closes the client. */
  readonly client: RaftClient;
  /** Port 0 selects a free port. */
  readonly listen: Address;
  /** Without a token, events and data are hidden from all clients. */
  readonly token?: string;
  /** The command that prints the link, which the page's advice names. */
  readonly command: PageCommand;
}

export interface ClusterPages {
  readonly address: Address;
  /** The token is in the URL fragment, which browsers do not send to servers. */
  readonly link: string;
  close(): Promise<void>;
}

/**
 * Serves `/`, `/learn` and `/live` for a cluster.
 *
 * @throws {NetworkError} If the server cannot listen on the address.
 * @throws {InvalidRequestError} If the token is too short.
 */
export async function openClusterPages(
  { network, clock }: Pick<Runtime, "network" | "clock">,
  { client, listen, token, command }: ClusterPagesOptions,
): Promise<ClusterPages> {
  const watcher = new ClusterWatcher({ client, clock, servedBy: null, command });
  const history = new LoadHistory(clock);
  const secret = token === undefined ? null : new TextEncoder().encode(token);
  const guard = new PageGuard(secret && (() => Promise.resolve(secret)), { data: true });
  const fault = await guard.tokenProblem();
  if (fault !== null) throw new InvalidRequestError(`Cannot use this token: ${fault}`);
  const pages = new BrowserPages({
    guard,
    clock,
    view: (isTrusted, seen) => watcher.view(isTrusted, seen),
    loadHistory: () => history.read(),
    client: () => client,
  });
  const wanted = parseAddress(listen);
  const server = await servePages(wanted, {
    network,
    clock,
    respond: async (path, request) =>
      await pages.respond(path, request) ?? {
        status: 404,
        contentType: TEXT_TYPE,
        body: "Not found. Available paths: / (live cluster page), /learn, /live (JSON)\n",
      },
  });
  history.follow(client);
  const address = joinAddress({ ...wanted, port: server.port });
  const fragment = token === undefined ? "" : `#token=${encodeURIComponent(token)}`;
  return {
    address,
    link: `http://${address}/${fragment}`,
    async close() {
      watcher.close();
      history.pause();
      await server.close();
    },
  };
}
