/**
 * etcd's Lease service. Its TTLs are in whole seconds.
 *
 * A keep-alive is replicated as a command, like any other write. A lease therefore expires at the
 * same log entry on all nodes, and a leader change does not reset its TTL.
 *
 * @module
 */
import { KEEP_ALIVES_AT_ONCE, LEASES_MAX, TTL_MS_MAX } from "../../../../base/limits.ts";
import type { Index } from "../../../../base/types.ts";
import { HeaderResponse } from "../../../../wire/etcd/key_value_messages.ts";
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from "../../../../wire/etcd/lease_messages.ts";
import { parseEtcdId } from "../../../../wire/key_value/etcd_id.ts";
import type { KvLease } from "../../../../wire/key_value/kv_messages.ts";
import type { Sendable } from "../../../../wire/protobuf/message_type.ts";
import { catchUp, type EtcdClient, type ValidResult } from "../cluster/etcd_client.ts";
import { grantLease } from "../cluster/etcd_leases.ts";
import { expectResult } from "../cluster/refusal.ts";
import {
  type EtcdCalls,
  type RequestStream,
  type ResponseStream,
  type ResponseWait,
  stream,
  unary,
} from "../etcd_calls.ts";
import { etcdError } from "../etcd_error.ts";

/** In seconds, the same as etcd's default minimum. */
const TTL_MIN = 2;
/** In seconds. An accepted TTL above `TTL_MS_MAX` is lowered to that limit. */
const TTL_MAX = 9_000_000_000;

export const LEASE_CALLS: EtcdCalls = {
  unary: {
    "etcdserverpb.Lease/LeaseGrant": unary({
      request: LeaseGrantRequest,
      response: LeaseGrantResponse,
      json: ["lease/grant"],
      isUnsafeToRepeat: () => true,
      handle: grant,
    }),
    "etcdserverpb.Lease/LeaseRevoke": unary({
      request: LeaseRevokeRequest,
      response: HeaderResponse,
      json: ["lease/revoke", "kv/lease/revoke"],
      handle: revoke,
    }),
    "etcdserverpb.Lease/LeaseTimeToLive": unary({
      request: LeaseTimeToLiveRequest,
      response: LeaseTimeToLiveResponse,
      json: ["lease/timetolive", "kv/lease/timetolive"],
      handle: timeToLive,
    }),
    "etcdserverpb.Lease/LeaseLeases": unary({
      request: LeaseLeasesRequest,
      response: LeaseLeasesResponse,
      json: ["lease/leases", "kv/lease/leases"],
      handle: list,
    }),
  },
  streams: {
    "etcdserverpb.Lease/LeaseKeepAlive": stream({
      request: LeaseKeepAliveRequest,
      response: LeaseKeepAliveResponse,
      json: ["lease/keepalive"],
      open: (client, responses) => new KeepAliveStream(client, responses),
    }),
  },
};

async function grant(
  client: EtcdClient,
  { ttl, id }: LeaseGrantRequest,
  wait: ResponseWait,
): Promise<Sendable<LeaseGrantResponse>> {
  if (ttl > TTL_MAX) throw etcdError("ttlTooLarge");
  const ttlMs = Math.min(1000 * Math.max(ttl, TTL_MIN), TTL_MS_MAX);
  const lease = await grantLease(
    client,
    id === 0n ? { type: "leaseGrant", ttlMs } : { type: "leaseGrantAs", ttlMs, etcdId: id },
    wait,
  );
  return { header: client.responseHeader(), id: etcdIdOf(lease), ttl: toTtlSeconds(lease.ttlMs) };
}

async function revoke(
  client: EtcdClient,
  { id }: LeaseRevokeRequest,
  wait: ResponseWait,
): Promise<Sendable<HeaderResponse>> {
  const run = (leaseId: Index) => client.command({ type: "leaseRevoke", leaseId }, wait);
  const result = await withLease(client, id, run);
  if (result === null) throw etcdError("leaseNotFound");
  const { revision, count } = expectResult(result, "delete");
  return { header: count === 0 ? client.responseHeader() : client.responseHeader(revision) };
}

async function timeToLive(
  client: EtcdClient,
  { id, keys: withKeys }: LeaseTimeToLiveRequest,
): Promise<Sendable<LeaseTimeToLiveResponse>> {
  const keys: Uint8Array[] = [];
  for (;;) {
    const after = keys.at(-1) ?? new Uint8Array(0);
    const limit = withKeys ? 0 : 1;
    const run = (leaseId: Index) => client.query({ type: "lease", leaseId, after, limit });
    const result = await withLease(client, id, run);
    if (result === null) return { header: client.responseHeader(), id, ttl: -1 };
    const { lease, items, more } = expectResult(result, "lease");
    if (withKeys) keys.push(...items.map(({ key }) => key));
    if (more && withKeys) continue;
    const ttl = Math.floor(lease.remainingMs / 1000);
    return {
      header: client.responseHeader(),
      id,
      ttl,
      grantedTtl: toTtlSeconds(lease.ttlMs),
      keys,
    };
  }
}

async function list(client: EtcdClient): Promise<Sendable<LeaseLeasesResponse>> {
  const leases: KvLease[] = [];
  for (let more = true; more;) {
    const afterId = leases.at(-1)?.id ?? 0;
    const page = expectResult(await client.query({ type: "leases", afterId, limit: 0 }), "leases");
    leases.push(...page.leases);
    more = page.more;
  }
  leases.sort((a, b) => a.remainingMs - b.remainingMs);
  return {
    header: client.responseHeader(),
    leases: leases.map((lease) => ({ id: etcdIdOf(lease) })),
  };
}

/**
 * Responses are sent in request order, because some clients match them only by order. Keep-alives
 * run concurrently, because a client may renew thousands of leases over one stream.
 */
class KeepAliveStream implements RequestStream<LeaseKeepAliveRequest> {
  readonly #client: EtcdClient;
  readonly #responses: ResponseStream<LeaseKeepAliveResponse>;
  readonly #abortController = new AbortController();
  /** Ids of the leases whose keep-alive has not started yet. */
  #queuedLeaseIds: bigint[] = [];
  #inFlight = 0;
  /** Settles after the response to the latest started keep-alive has been sent. */
  #lastResponseSent: Promise<void> = Promise.resolve();
  #hasEnded = false;

  constructor(client: EtcdClient, responses: ResponseStream<LeaseKeepAliveResponse>) {
    this.#client = client;
    this.#responses = responses;
  }

  message({ id }: LeaseKeepAliveRequest): void {
    // No client can have more than `LEASES_MAX` leases.
    if (this.#queuedLeaseIds.length >= LEASES_MAX) {
      return this.#finish(etcdError("tooManyRequests"));
    }
    this.#queuedLeaseIds.push(id);
    this.#startQueuedKeepAlives();
  }

  ended(): void {
    this.#hasEnded = true;
    this.#startQueuedKeepAlives();
  }

  cancelled(): void {
    this.#abortController.abort();
    this.#queuedLeaseIds = [];
  }

  drained(): void {
    this.#startQueuedKeepAlives();
  }

  #finish(error: Error | null): void {
    if (this.#abortController.signal.aborted) return;
    this.cancelled();
    this.#responses.finish(error);
  }

  #startQueuedKeepAlives(): void {
    let taken = 0;
    while (
      taken < this.#queuedLeaseIds.length && this.#inFlight < KEEP_ALIVES_AT_ONCE &&
      this.#responses.canAcceptMore
    ) {
      this.#inFlight += 1;
      this.#lastResponseSent = this.#keepAlive(
        this.#queuedLeaseIds[taken]!,
        this.#lastResponseSent,
      );
      taken += 1;
    }
    if (taken > 0) this.#queuedLeaseIds.splice(0, taken);
    if (this.#hasEnded && this.#inFlight + this.#queuedLeaseIds.length === 0) this.#finish(null);
  }

  async #keepAlive(id: bigint, before: Promise<void>): Promise<void> {
    const client = this.#client;
    const { signal } = this.#abortController;
    try {
      const run = (leaseId: Index) => client.command({ type: "leaseKeepAlive", leaseId }, signal);
      const result = await withLease(client, id, run);
      await before;
      if (signal.aborted) return;
      // A TTL of 0 means that the lease no longer exists.
      const ttl = result === null ? 0 : toTtlSeconds(expectResult(result, "lease").lease.ttlMs);
      this.#responses.send({ header: client.responseHeader(), id, ttl });
    } catch (error) {
      this.#finish(error as Error);
    }
    this.#inFlight -= 1;
    this.#startQueuedKeepAlives();
  }
}

/**
 * Calls `run` with the internal id of the lease. Returns null if the lease does not exist.
 *
 * If the lease is not found, this node catches up with the leader and retries, because another node
 * may have just granted a lease with this etcd id.
 */
async function withLease(
  client: EtcdClient,
  etcdId: bigint,
  run: (leaseId: Index) => Promise<ValidResult>,
): Promise<ValidResult | null> {
  let staleId: Index | null = null;
  for (let isCurrent = false;; isCurrent = true) {
    const leaseId = client.node.leaseIds.ours(etcdId);
    if (leaseId !== null && leaseId !== staleId) {
      const result = await run(leaseId);
      if (result.type !== "leaseNotFound") return result;
      staleId = leaseId;
    } else if (isCurrent) return null;
    await catchUp(client);
  }
}

function etcdIdOf({ id, etcdId }: KvLease): bigint {
  return etcdId === undefined ? BigInt(id) : parseEtcdId(etcdId)!;
}

/**
 * Returns at least 1. Native leases can be shorter than a second, and etcd clients treat 0 as
 * expired.
 */
function toTtlSeconds(ttlMs: number): number {
  return Math.max(1, Math.floor(ttlMs / 1000));
}
