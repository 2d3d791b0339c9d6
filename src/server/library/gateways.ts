/**
 * Loads gateways lazily. A gateway's code is imported only if the node's options enable it.
 *
 * @module
 */
import type { ApiPort } from "../gateways/api/api_port.ts";
import type { EtcdPort } from "../gateways/etcd/etcd_port.ts";
import type { Gateway } from "../node/gateway.ts";
import type { Port } from "../node/port/port.ts";
import type { ApiOptions, EtcdOptions } from "../node/options/node_options.ts";

let etcdPort: typeof EtcdPort | null = null;
let apiPort: typeof ApiPort | null = null;

/**
 * Imports the etcd gateway. Simulations import the gateways in advance, because a real import would
 * never finish under a simulated clock.
 */
export async function preloadEtcdPort(): Promise<void> {
  etcdPort ??= (await import("../gateways/etcd/etcd_port.ts")).EtcdPort;
}

export async function preloadApiPort(): Promise<void> {
  apiPort ??= (await import("../gateways/api/api_port.ts")).ApiPort;
}

export async function openApiPort(port: Port, api: ApiOptions, machine?: object): Promise<Gateway> {
  if (apiPort === null) await preloadApiPort();
  return await apiPort!.open(port, api, machine);
}

export async function openEtcdPort(port: Port, etcd: EtcdOptions): Promise<Gateway> {
  if (etcdPort === null) await preloadEtcdPort();
  return await etcdPort!.open(port, etcd);
}
