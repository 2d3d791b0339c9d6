/**
 * The version of etcd that clients take a node for.
 *
 * From 3.5.13 on clients believe what a watch says of how far it is: the API server of Kubernetes
 * answers lists by it. It is right here.
 *
 * @module
 */

/** What a server says of itself. */
export const ETCD_VERSION = "3.5.13";

/** What all members of its cluster can do: Patroni chooses its calls by that. */
export const ETCD_CLUSTER_VERSION = "3.5.0";
