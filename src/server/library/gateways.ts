/**
 * The gateways that the options of a node ask for. One that nobody asks for is not loaded.
 *
 * @module
 */
import type { EtcdPort } from "../gateways/etcd/etcd_port.ts";
import type { Gateway } from "../node/gateway.ts";
import type { Port } from "../node/port/port.ts";
import type { EtcdOptions } from "../node/options/node_options.ts";

/** What a port for etcd's clients takes, once somebody has asked for one. */
let etcdPort: typeof EtcdPort | null = null;

/** Loads it, so that no node waits for that: where time is simulated it would never end. */
export async function preloadEtcdPort(): Promise<void> {
  etcdPort ??= (await import("../gateways/etcd/etcd_port.ts")).EtcdPort;
}

/** Listens for clients of etcd, where `etcd` says. */
export async function openEtcdPort(port: Port, etcd: EtcdOptions): Promise<Gateway> {
  if (etcdPort === null) await preloadEtcdPort();
  return await etcdPort!.open(port, etcd);
}
