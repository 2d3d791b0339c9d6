/**
 * The version of etcd that clients take a node for: kubeadm refuses one that is too old.
 *
 * Each is a promise. From 3.5.13 on clients believe what a watch says of how far it is: the API
 * server of Kubernetes answers lists by it. From 3.5.22 on a watch hears of nothing below its
 * start, and from 3.5.24 on none starts below 0.
 *
 * @module
 */

/** What a server says of itself. */
export const ETCD_VERSION = "3.5.30";

/** What all members of its cluster can do: Patroni chooses its calls by that. */
export const ETCD_CLUSTER_VERSION = "3.5.0";
