/**
 * The first step of a backup: choose a node and make it open a snapshot. Temporary failures are
 * retried until the timeout, on another node if necessary.
 *
 * @module
 */
import { NoQuorumError, ShutdownError, UnreachableError } from "../../base/errors.ts";
import type { Address } from "../../base/types.ts";
import type { Consistency } from "../../core/wire/messages/client_messages.ts";
import { isOfWitness } from "../../core/wire/messages/node_status.ts";
import type { EndpointContext } from "../connections/endpoint.ts";
import type { OperationHost, Place } from "../operations/operation.ts";
import { askEveryMember } from "./ask_every_member.ts";
import { findLeader } from "./membership.ts";
import { SnapshotDownload } from "./snapshot_download.ts";

const RETRY_PAUSE_MS = 50;

interface WantedSnapshot {
  /** The node to download from. If undefined, a node is chosen automatically. */
  readonly endpoint: Address | undefined;
  readonly consistency: Consistency;
}

export async function openSnapshot(
  place: Place,
  context: EndpointContext,
  { endpoint, consistency }: WantedSnapshot,
): Promise<SnapshotDownload> {
  const { host, timeoutMs, signal } = place;
  const { clock } = host;
  const endMs = clock.nowMs() + timeoutMs;
  const leftMs = (): number => Math.max(1, endMs - clock.nowMs());
  for (;;) {
    const address = endpoint ?? await nodeToSave({ ...place, timeoutMs: leftMs() }, consistency);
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
    await new Promise<void>((resolve) => clock.setTimer(resolve, RETRY_PAUSE_MS));
  }
}

/** Returns the leader, or a less loaded server if a stale snapshot is acceptable. */
async function nodeToSave(place: Place, consistency: Consistency): Promise<Address> {
  if (consistency !== "stale") return (await findLeader(place)).reachedAt;
  checkOpen(place.host);
  const nodes = await askEveryMember(place, place.timeoutMs);
  const there = nodes.filter(({ status }) => status !== null && !isOfWitness(status));
  const choice = there.find(({ status }) => status?.role !== "leader") ?? there[0];
  if (choice !== undefined) return choice.address;
  const who = nodes.some(({ status }) => status !== null) ? "Only the witness" : "No endpoint";
  throw new UnreachableError(`${who} responded: no server is available to provide a snapshot`);
}

function checkOpen({ isClosed, endNote }: OperationHost): void {
  if (isClosed) throw new ShutdownError(endNote);
}
