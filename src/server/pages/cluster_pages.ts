/**
 * The live page of a cluster, served by a process that is none of its nodes: so it stays there
 * whichever of them ends.
 *
 * @module
 */
import { joinAddress } from "../../base/address.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { parseAddress } from "../../core/config/address.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { TEXT_TYPE } from "../gateways/http/calls.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";
import { BrowserPages } from "./browser_pages.ts";
import { ClusterWatcher } from "./feeds/cluster_watcher.ts";
import { PageGuard } from "./page_guard.ts";
import { servePages } from "./page_server.ts";

/** How the pages are served. */
export interface ClusterPagesOptions {
  /** Finds the cluster; it stays that of whoever gave it. */
  readonly client: RaftClient;
  /** `HOST:PORT`; port 0 for any that is free. */
  readonly listen: Address;
  /** Opens events and changed keys; nobody sees them unless given. */
  readonly token?: string;
}

/** Pages that are served. */
export interface ClusterPages {
  /** Where they are. */
  readonly address: Address;
  /** What to open in a browser: with the token, which no server sees there. */
  readonly link: string;
  /** Serves them no more. */
  close(): Promise<void>;
}

/**
 * Serves `/`, `/learn` and `/live` of a cluster.
 *
 * @throws {NetworkError} If the address cannot be listened on.
 * @throws {InvalidRequestError} If the token is so short that it opens nothing.
 */
export async function openClusterPages(
  { network, clock }: Pick<Runtime, "network" | "clock">,
  { client, listen, token }: ClusterPagesOptions,
): Promise<ClusterPages> {
  const watcher = new ClusterWatcher({ client, clock, servedBy: null });
  const secret = token === undefined ? null : new TextEncoder().encode(token);
  const guard = new PageGuard(secret && (() => Promise.resolve(secret)));
  const fault = await guard.fault();
  if (fault !== null) throw new InvalidRequestError(`Cannot use this token: ${fault}`);
  const pages = new BrowserPages({
    guard,
    clock,
    view: (isTrusted, seen) => watcher.view(isTrusted, seen),
  });
  const wanted = parseAddress(listen);
  const server = await servePages(wanted, {
    network,
    clock,
    answer: async (path, request) =>
      await pages.answer(path, request) ?? {
        status: 404,
        contentType: TEXT_TYPE,
        body: "Not found. Available paths: / (live cluster page), /learn, /live (JSON)\n",
      },
  });
  const address = joinAddress({ ...wanted, port: server.port });
  const fragment = token === undefined ? "" : `#token=${encodeURIComponent(token)}`;
  return {
    address,
    link: `http://${address}/${fragment}`,
    async close() {
      watcher.close();
      await server.close();
    },
  };
}
