/**
 * Recreates the leases of another cluster under their etcd lease ids, so that etcd clients can keep
 * them alive after switching to this cluster.
 *
 * @module
 */
import { InternalError, InvalidRequestError, RefusedError } from "../../../base/errors.ts";
import { TTL_MS_MAX } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import { formatEtcdId } from "../../../wire/key_value/etcd_id.ts";
import { decodeKvResult, encodeKvCommand } from "../../../wire/key_value/kv_codec.ts";
import type { Cluster } from "../../cluster_client.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";

export interface LeaseTime {
  /** The full TTL, to which each keep-alive resets the lease. */
  readonly ttlMs: number;
  readonly remainingMs: number;
}

export class LeaseCopies {
  readonly #cluster: Cluster;
  readonly #timeoutMs: number;
  readonly #grantedLeaseIds = new Map<bigint, Index | null>();
  /** The existing leases of this cluster by etcd id. */
  #existingLeaseIds: Promise<ReadonlyMap<string, Index>> | null = null;

  constructor(cluster: Cluster, { timeoutMs }: { readonly timeoutMs: number }) {
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
  }

  /** Like `grant`, but cached. Returns null if the cluster is too old or has too many leases. */
  async grantIfPossible(etcdId: bigint, time: LeaseTime): Promise<Index | null> {
    const granted = this.#grantedLeaseIds.get(etcdId);
    if (granted !== undefined) return granted;
    const id = await this.grant(etcdId, time).catch((error) => {
      if (error instanceof InvalidRequestError || error instanceof RefusedError) return null;
      throw error;
    });
    this.#grantedLeaseIds.set(etcdId, id);
    return id;
  }

  /** Grants the lease unless an earlier import already did. Returns its id in this cluster. */
  async grant(etcdId: bigint, { ttlMs, remainingMs }: LeaseTime): Promise<Index> {
    const command = encodeKvCommand({
      type: "leaseGrantAs",
      etcdId,
      ttlMs: Math.min(ttlMs, TTL_MS_MAX),
      remainingSeconds: Math.ceil(Math.min(remainingMs, TTL_MS_MAX) / 1000),
    });
    for (;;) {
      const outcome = await this.#cluster.propose(command, { timeoutMs: this.#timeoutMs });
      const result = decodeKvResult(outcome.result);
      if (result.type === "lease") return result.lease.id;
      if (result.type === "invalid") throw new InvalidRequestError(result.message);
      if (result.type !== "leaseIdTaken") {
        throw new InternalError(
          `Unexpected response of type "${result.type}" to a lease grant`,
          "yes",
        );
      }
      // Any other conflicting id is this command's log index, which would be the lease's own id. A
      // retry gets a new index.
      if (result.etcdId === etcdId) return await this.#existingLeaseId(etcdId);
    }
  }

  async #listExistingLeases(): Promise<ReadonlyMap<string, Index>> {
    const known = new Map<string, Index>();
    for await (const { id, etcdId } of this.#cluster.keyValue.leases()) {
      if (etcdId !== undefined) known.set(etcdId, id);
    }
    return known;
  }

  async #existingLeaseId(etcdId: bigint): Promise<Index> {
    const id = (await (this.#existingLeaseIds ??= this.#listExistingLeases())).get(
      formatEtcdId(etcdId),
    );
    if (id !== undefined) return id;
    throw new CommandFailure(
      `cannot import etcd lease ${etcdId}: another lease in this cluster has the same id`,
      {
        exit: ExitCode.refused,
        fix: [
          `wait until the existing lease expires; to list its keys: raft lease show ${etcdId}`,
          "or revoke it, but only if its keys are no longer needed: raft help lease revoke",
        ],
      },
    );
  }
}
