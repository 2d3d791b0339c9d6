/**
 * The first step of a backup: choose a node and make it open a snapshot. Temporary failures are
 * retried until the timeout, on another node if necessary.
 *
 * @module
 */
import { NoQuorumError, UnreachableError } from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import type { Address } from "../../base/types.ts";
import type { Consistency } from "../../wire/messages/client_messages.ts";
import { isFromWitness } from "../../wire/messages/node_status.ts";
import type { EndpointContext } from "../connections/endpoint.ts";
import type { CallContext, OperationHost } from "../operations/operation.ts";
import { probeMembers } from "./probe_members.ts";
import { findLeader } from "./membership.ts";
import { SnapshotDownload } from "./snapshot_download.ts";

const RETRY_PAUSE_MS = 50;

/** A dial that takes longer is assumed to be blocked, because dropped packets cause no error. */
const ADVERTISED_WAIT_MS = 1_000;

interface SnapshotRequest {
  /** The node to download from. If undefined, a node is chosen automatically. */
  readonly endpoint: Address | undefined;
  readonly consistency: Consistency;
}

/**
 * Starts the download of a snapshot. Retries until the timeout if there is no quorum or the node is
 * unreachable.
 */
export async function openSnapshot(
  call: CallContext,
  context: EndpointContext,
  { endpoint, consistency }: SnapshotRequest,
): Promise<SnapshotDownload> {
  const { host, timeoutMs, signal } = call;
  const { clock } = host;
  const endMs = clock.nowMs() + timeoutMs;
  const leftMs = (): number => Math.max(1, endMs - clock.nowMs());
  for (;;) {
    const address = endpoint ??
      await chooseSourceNode({ ...call, timeoutMs: leftMs() }, consistency);
    checkOpen(host);
    // The client may have learned the cluster id since the last attempt.
    const { runtime, clusterName, isNameRequired, clusterId } = context;
    const from = { address, clusterName, isNameRequired, clusterId };
    try {
      const connectTimeoutMs = leftMs();
      const options = { ...from, consistency, signal, connectTimeoutMs };
      return await SnapshotDownload.open(runtime, options);
    } catch (error) {
      const maySucceed = error instanceof NoQuorumError || error instanceof UnreachableError;
      if (!maySucceed || clock.nowMs() + RETRY_PAUSE_MS >= endMs) throw error;
    }
    await sleep(clock, RETRY_PAUSE_MS);
  }
}

/**
 * Returns the leader. For a stale snapshot, it prefers a healthy follower, which has less load, and
 * then the server that has applied the most entries.
 */
async function chooseSourceNode(call: CallContext, consistency: Consistency): Promise<Address> {
  if (consistency !== "stale") return await findLeaderAddress(call);
  checkOpen(call.host);
  const nodes = await probeMembers(call, call.timeoutMs);
  const servers = nodes
    .flatMap(({ address, status }) => status && !isFromWitness(status) ? { address, status } : [])
    .sort((one, other) => other.status.appliedIndex - one.status.appliedIndex);
  const healthy = servers.filter(({ status }) =>
    !status.alarms.some(({ node }) => node === status.nodeId)
  );
  const choice = healthy.find(({ status }) => status.role === "follower" && status.leader) ??
    healthy[0] ?? servers[0];
  if (choice !== undefined) return choice.address;
  const who = nodes.some(({ status }) => status !== null) ? "Only the witness" : "No endpoint";
  throw new UnreachableError(`${who} responded: no server is available to provide a snapshot`);
}

/**
 * Prefers the leader's advertised address, because any other address may lead to a load balancer.
 * A client that is behind a published port cannot reach it, and uses the address that worked.
 */
async function findLeaderAddress(call: CallContext): Promise<Address> {
  const { id, address, dialedAddress } = await findLeader(call);
  if (dialedAddress === address) return address;
  checkOpen(call.host);
  await probeMembers(call, Math.min(ADVERTISED_WAIT_MS, call.timeoutMs / 4));
  const advertised = call.host.directory.forLeaderHint(id, address);
  return advertised?.isOpen && advertised.handshakeNodeId === id ? address : dialedAddress;
}

function checkOpen(host: OperationHost): void {
  if (host.isClosed) throw host.closeError();
}
