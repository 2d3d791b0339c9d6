/**
 * Keeps related requests, such as the renewals of a lease, in one cluster. A restore from a backup
 * creates a new cluster, and a client with `followRestore` moves to it. That cluster may lack the
 * latest writes, so a request that builds on an earlier one must not follow.
 *
 * A _pin_ is an empty object that the related requests share. Only its identity matters: the client
 * remembers in which cluster it first saw each pin, and rejects requests with that pin after a
 * move. The pin is a request option, so that it passes through an application's wrapper of a
 * client.
 *
 * @module
 */

export const clusterPin: unique symbol = Symbol.for("raft.clusterPin");

export interface ClusterPin {
  readonly [clusterPin]?: object;
}

/**
 * Returns request options that keep several requests in one cluster, for a client with
 * `followRestore`. If the client follows a restore after the first request, the later ones fail with
 * a `DeniedError`. Sessions, kept leases, locks and watches do this automatically.
 *
 * @param options If these options already contain a pin, the result has the same pin.
 * @example
 * ```ts
 * import { pinCluster } from "raft";
 *
 * const pin = pinCluster();
 * const { id } = await store.grantLease(10_000, pin);
 * await store.keepLeaseAlive(id, { ...pin, timeoutMs: 2_000 });
 * ```
 */
export function pinCluster(options: object = {}): object {
  return { [clusterPin]: (options as ClusterPin)[clusterPin] ?? {} };
}
