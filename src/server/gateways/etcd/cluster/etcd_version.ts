/**
 * The etcd version that a node reports to its clients. kubeadm rejects versions that are too old.
 *
 * Clients rely on the behavior of the reported version, so the gateway must match it:
 *
 * - From 3.5.13, watch progress notifications are reliable. The Kubernetes API server uses them to
 *   serve list requests.
 * - From 3.5.22, a watch receives nothing below its start revision.
 * - From 3.5.24, a watch cannot start at a negative revision.
 *
 * @module
 */

export const ETCD_VERSION = "3.5.30";

/** Patroni uses the cluster version to choose which API calls to make. */
export const ETCD_CLUSTER_VERSION = "3.5.0";
