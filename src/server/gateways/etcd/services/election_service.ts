/**
 * etcd's Election service (see lock_queue.ts). The first candidate in the queue is the leader, and
 * publishes a value that other clients can read.
 *
 * @module
 */
import { HeaderResponse } from "../../../../wire/etcd/key_value_messages.ts";
import {
  CampaignRequest,
  CampaignResponse,
  type LeaderKey,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ResignRequest,
} from "../../../../wire/etcd/recipe_messages.ts";
import { singleKeyRange } from "../../../../client/key_value/key_range.ts";
import type { KvEntry } from "../../../../wire/key_value/kv_messages.ts";
import {
  type EtcdCalls,
  type RequestStream,
  type ResponseStream,
  stream,
  unary,
} from "../etcd_calls.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { EtcdError, GRPC_STATUS } from "../etcd_error.ts";
import { etcdKeyValue } from "../key_value/key_value_requests.ts";
import { toStoreLeaseIdInTxn } from "../cluster/etcd_leases.ts";
import { expectResult } from "../cluster/refusal.ts";
import { checkKey } from "./key_value_service.ts";
import {
  awaitTurn,
  ifCreateRevision,
  isDeleted,
  leaveQueue,
  oldestKeyQuery,
  putEntry,
  queueKeyRange,
  untilChange,
} from "./lock_queue.ts";

export const ELECTION_CALLS: EtcdCalls = {
  unary: {
    "v3electionpb.Election/Campaign": unary({
      request: CampaignRequest,
      response: CampaignResponse,
      json: ["election/campaign"],
      isLongLived: true,
      handle: async (client, request, { signal }) => {
        const { key, lease, fencingToken: rev, revision } = await awaitTurn(
          client,
          request,
          signal,
        );
        const leader = { name: request.name, key, rev, lease };
        return { header: client.responseHeader(revision), leader };
      },
    }),
    "v3electionpb.Election/Proclaim": unary({
      request: ProclaimRequest,
      response: HeaderResponse,
      json: ["election/proclaim"],
      handle: async (client, { leader, value }, wait) => {
        const { key, rev, lease } = validateLeaderKey(leader);
        const put = putEntry(key, value, await toStoreLeaseIdInTxn(client, lease));
        const result = await client.command(ifCreateRevision(key, rev, put), wait);
        const { succeeded, revision } = expectResult(result, "transaction");
        if (!succeeded) throw electionError("not leader");
        return { header: client.responseHeader(revision) };
      },
    }),
    "v3electionpb.Election/Leader": unary({
      request: LeaderRequest,
      response: LeaderResponse,
      json: ["election/leader"],
      handle: async (client, { name }) => {
        const found = await client.query(oldestKeyQuery(queueKeyRange(name)));
        const { entries, revision } = expectResult(found, "range");
        if (entries[0] === undefined) throw electionError("no leader");
        const kv = etcdKeyValue(entries[0], client.node.leaseIds);
        return { header: client.responseHeader(revision), kv };
      },
    }),
    "v3electionpb.Election/Resign": unary({
      request: ResignRequest,
      response: HeaderResponse,
      json: ["election/resign"],
      handle: async (client, { leader }) => {
        const { key, rev } = validateLeaderKey(leader);
        return { header: client.responseHeader(await leaveQueue(client, key, rev)) };
      },
    }),
  },
  streams: {
    "v3electionpb.Election/Observe": stream({
      request: LeaderRequest,
      response: LeaderResponse,
      json: ["election/observe"],
      open: (client, responses) => new ElectionObserver(client, responses),
    }),
  },
};

/** Sends each new election leader, and every value that it publishes, in order. */
class ElectionObserver implements RequestStream<LeaderRequest> {
  readonly #client: EtcdClient;
  readonly #responses: ResponseStream<LeaderResponse>;
  readonly #stop = new AbortController();
  #hasRequest = false;

  constructor(client: EtcdClient, responses: ResponseStream<LeaderResponse>) {
    this.#client = client;
    this.#responses = responses;
  }

  message({ name }: LeaderRequest): void {
    if (this.#hasRequest) return;
    this.#hasRequest = true;
    this.#observe(name).catch((error: Error) => {
      if (!this.#stop.signal.aborted) this.#responses.finish(error);
    });
  }

  ended(): void {
    if (!this.#hasRequest) this.#responses.finish(null);
  }

  cancelled(): void {
    this.#stop.abort();
  }

  drained(): void {}

  async #observe(name: Uint8Array): Promise<never> {
    const client = this.#client;
    const { signal } = this.#stop;
    const canAcceptMore = (): boolean => this.#responses.canAcceptMore;
    let lastSent: KvEntry | undefined;
    const send = (leader: KvEntry): void => {
      lastSent = leader;
      const kv = etcdKeyValue(leader, client.node.leaseIds);
      this.#responses.send({ header: client.responseHeader(leader.revision), kv });
    };
    // Read at the revision of the last observed change, so that no leader is skipped.
    for (let revision = 0;;) {
      const found = await client.query(oldestKeyQuery(queueKeyRange(name), revision));
      signal.throwIfAborted();
      if (found.type === "compacted") {
        revision = 0;
        continue;
      }
      const { entries: [leader], revision: last } = expectResult(found, "range");
      const isSent = leader?.revision === lastSent?.revision;
      if (leader !== undefined && !isSent) send(leader);
      const fromRevision = (revision || last) + 1;
      const keys = leader === undefined ? queueKeyRange(name) : singleKeyRange(leader.key);
      revision = await untilChange(
        client,
        { keys, fromRevision, signal, canAcceptMore },
        (change) => {
          if (leader === undefined) return change.op === "put";
          if (isDeleted(change)) return true;
          send(change);
          return false;
        },
      );
    }
  }
}

function validateLeaderKey(leader: LeaderKey | undefined): LeaderKey {
  if (leader === undefined) {
    throw new EtcdError(GRPC_STATUS.unknown, `"leader" field must be provided`);
  }
  checkKey(leader);
  // A negative revision matches no key, but is invalid in a store request. Substitute one that is
  // never reached.
  return leader.rev < 0 ? { ...leader, rev: Number.MAX_SAFE_INTEGER } : leader;
}

function electionError(what: string): EtcdError {
  return new EtcdError(GRPC_STATUS.unknown, `election: ${what}`);
}
