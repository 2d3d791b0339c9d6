/**
 * Assembles the status and the metrics of a node from its parts.
 *
 * @module
 */
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import type { NodeParts } from "./node_parts.ts";
import { formingStatus, readRaft, runningStatus } from "./status/raft_status.ts";

export function nodeStatus({ node, init, peers, services, witnessWatch }: NodeParts): RaftStatus {
  if (node.running === null) return formingStatus(node, init);
  const status = runningStatus(node, node.running, {
    notes: services.flatMap(({ notes = [] }) => notes),
    warnings: peers.code.notes,
    watch: witnessWatch,
  });
  for (const { statusFields } of services) Object.assign(status, statusFields);
  return status;
}

export function nodeReadings(parts: NodeParts): NodeReadings {
  const { node: { port, running, storage }, store, etcd, api, backups: { schedule } } = parts;
  return {
    status: nodeStatus(parts),
    raft: running && readRaft(running),
    ...(parts.catchUp.lacksData && { lacksData: true }),
    log: storage.log.usage ?? null,
    snapshotBytes: storage.snapshots.latest?.totalBytes ?? 0,
    clientConnections: parts.clients.connectionCount + (etcd?.connectionCount ?? 0) +
      (api?.connectionCount ?? 0),
    limitRefusals: port.limitReports.counts,
    quota: store && store.quota,
    deniedRequests: parts.access.deniedCount,
    keys: store && store.keyCount,
    leases: store && store.leaseCount,
    watches: parts.gate.watches,
    peers: parts.peers.readings,
    etcdCalls: etcd?.calls ?? [],
    certificate: port.certificate?.readings ?? null,
    ...(schedule && { backups: schedule.readings }),
  };
}
