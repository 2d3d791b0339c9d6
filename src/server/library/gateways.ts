/**
 * Loads gateways lazily. A gateway's code is imported only if the node's options enable it.
 *
 * @module
 */
import type { EtcdPort } from "../gateways/etcd/etcd_port.ts";
import type { Gateway } from "../node/gateway.ts";
import type { Port } from "../node/port/port.ts";
import type { EtcdOptions } from "../node/options/node_options.ts";

/** The `EtcdPort` class. Null until it has been imported. */
let etcdPort: typeof EtcdPort | null = null;

/**
 * Imports the etcd gateway in advance. Simulations need this, because a node that waits for a real
 * import under a simulated clock would wait forever.
 */
export async function preloadEtcdPort(): Promise<void> {
  etcdPort ??= (await import("../gateways/etcd/etcd_port.ts")).EtcdPort;
}

/** Starts listening for etcd clients, as configured by `etcd`. */
export async function openEtcdPort(port: Port, etcd: EtcdOptions): Promise<Gateway> {
  if (etcdPort === null) await preloadEtcdPort();
  return await etcdPort!.open(port, etcd);
}
