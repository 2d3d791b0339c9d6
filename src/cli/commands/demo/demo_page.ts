/**
 * The web page that shows the demo cluster live. The demo process serves the page, so that it stays
 * available when any node is killed.
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import type { ClusterPages } from "../../../server/pages/cluster_pages.ts";
import type { HostProcess } from "../../../base/runtime/process.ts";
import { NetworkError, type Runtime } from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";
import type { PageCommand } from "../../../wire/pages/live_view.ts";
import type { ConnectedCluster } from "../../cluster_client.ts";

const TOKEN_BYTES = 18;

/** Serves the page on the first node's port plus one, or on any free port if that is in use. */
export async function openDemoPage(
  runtime: Runtime,
  { client, firstNode, command }: {
    readonly client: ConnectedCluster;
    readonly firstNode: Address;
    readonly command: PageCommand;
  },
): Promise<ClusterPages> {
  const { openClusterPages } = await import("../../../server/pages/cluster_pages.ts");
  const { host: name, port } = splitAddress(firstNode)!;
  const token = runtime.random.fill(new Uint8Array(TOKEN_BYTES)).toBase64({
    alphabet: "base64url",
  });
  const open = (at: number): Promise<ClusterPages> =>
    openClusterPages(runtime, { client, listen: `${name}:${at}`, token, command });
  return await open(port + 1).catch((error) => {
    if (error instanceof NetworkError) return open(0);
    throw error;
  });
}

/**
 * Returns the link to show. An SSH user also needs port forwarding, because the page listens only
 * on loopback.
 */
export function pageLines(
  { address, link }: ClusterPages,
  { environment, hostname }: HostProcess,
): string[] {
  const port = splitAddress(address)!.port;
  const isRemote = (environment["SSH_CONNECTION"] ?? "") !== "";
  return [
    ...(isRemote
      ? [`First run this on your own machine: ssh -L ${port}:${address} ${hostname}`]
      : []),
    `Watch it live: ${link}`,
  ];
}
