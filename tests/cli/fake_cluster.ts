import { sendCall, sendRevocations } from "../../src/client/proposer.ts";
import type { Cluster, KeyValueAccess } from "../../src/cli/cluster_client.ts";
import type { Membership } from "../../src/client/administration/membership.ts";
import type { MemberStatus } from "../../src/client/administration/probe_members.ts";
import type { ProposeOptions, ProposeOutcome, QueryOptions } from "../../src/client/proposer.ts";
import { ConditionFailedError } from "../../src/client/key_value/key_value_response.ts";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import type { EndpointObservation } from "../../src/client/pending/request_report.ts";
import { InvalidRequestError, UnreachableError } from "../../src/base/errors.ts";
import { prefixRange, singleKeyRange } from "../../src/client/key_value/key_range.ts";
import type { Bytes } from "../../src/base/types.ts";
import type {
  MemberChange,
  QueryOutcome,
  WireEvent,
} from "../../src/wire/messages/client_messages.ts";
import { Command_Which } from "../../src/wire/format/generated/tags.ts";
import { tagOfKvCommand } from "../../src/wire/key_value/kv_codec.ts";
import type { KvCondition, KvItem } from "../../src/wire/key_value/kv_messages.ts";
import type { NodeStatus } from "../../src/wire/messages/node_status.ts";
import { memberOf, statusOf } from "./fake_status.ts";
import { FakeWatches } from "./fake_watches.ts";
import { StoreProposer } from "./store_proposer.ts";

type BytesOrText = Uint8Array | string;

function textOf(bytes: BytesOrText): string {
  return typeof bytes === "string" ? bytes : new TextDecoder().decode(bytes);
}

function bytesOf(text: BytesOrText): Bytes {
  return typeof text === "string" ? new TextEncoder().encode(text) : text.slice();
}

/** Returns a membership of these voters. The first one is the leader. */
export function membershipOf(...ids: number[]): Membership {
  return {
    clusterName: "raft",
    leaderId: ids[0] ?? 0,
    term: 3,
    configurationIndex: 7,
    commitIndex: 100,
    isJoint: false,
    successor: null,
    members: ids.map((id) => {
      const { address } = memberOf(id);
      return { id, address, voter: true, isPromoted: false, reachable: true, matchIndex: 100 };
    }),
  };
}

/** An in-memory key-value store that records the calls it receives. */
export class FakeCluster implements Cluster {
  readonly items = new Map<string, KvItem>();
  readonly asked: { readonly name: string; readonly options: unknown }[] = [];
  /** Thrown by every call, if set. */
  error: Error | null = null;
  /** Runs before every call and receives the number of earlier calls. */
  onAsk: (count: number) => void = () => {};
  statuses: MemberStatus[] = [statusOf({ nodeId: 1, role: "leader" })];
  isClosed = false;
  /** The last observed state of each node. */
  observations: readonly EndpointObservation[] = [];
  requestCounts = { open: 0, settled: 0 };
  /** The event history of node 1. */
  told: WireEvent[] = [];
  membership: Membership = membershipOf(1, 2, 3);
  /** Thrown by membership changes, leadership transfers and snapshot calls, if set. */
  adminError: Error | null = null;
  revision = 10;
  /** A real store for leases, transactions and history. Its keys are separate from `items`. */
  readonly leases = new StoreProposer();
  readonly watches = new FakeWatches(() => this.items.values());
  readonly #storeClient = new KeyValueClient(this.leases);
  readonly keyValue: KeyValueAccess = {
    grantLease: (ttlMs) => this.#storeClient.grantLease(ttlMs),
    keepLeaseAlive: (id) => this.#storeClient.keepLeaseAlive(id),
    revokeLease: (id) => this.#storeClient.revokeLease(id),
    lease: (id, options) => this.#storeClient.lease(id, options),
    leases: (options) => this.#storeClient.leases(options),
    transaction: (transaction, options) => this.#storeClient.transaction(transaction, options),
    history: (options) => this.#storeClient.history(options),
    access: (options) => this.#storeClient.access(options),
    setAccess: (access, options) => this.#storeClient.setAccess(access, options),
    keepHistory: (bounds, options) => this.#storeClient.keepHistory(bounds, options),
    compactHistory: (revision, options) => this.#storeClient.compactHistory(revision, options),
    quota: (options) => this.#storeClient.quota(options),
    setQuota: (quotaBytes, options) => this.#storeClient.setQuota(quotaBytes, options),
    copy: (range, options) => this.#storeClient.copy(range, options),
    getItem: (key, options) => this.#storeClient.getItem(key, options),
    items: (prefix, options) => this.#storeClient.items(prefix, options),
    watch: (key, options) => this.watches.open(singleKeyRange(bytesOf(key)), options),
    watchPrefix: (prefix, options) => this.watches.open(prefixRange(bytesOf(prefix)), options),
    watchRange: (key, end, options) =>
      this.watches.open({ key: bytesOf(key), end: bytesOf(end) }, options),
    get: async (key, options) => {
      if (options?.revision !== undefined) return await this.#storeClient.get(key, options);
      this.#record("get", options);
      const item = this.items.get(textOf(key));
      const { value = new Uint8Array(), revision = 0, createRevision = 0, version = 0 } = item ??
        {};
      const found = item !== undefined;
      const read = { type: "get", found, value, revision, createRevision, version } as const;
      return await Promise.resolve({ ...read, servedBy: 1, ageMs: 0 });
    },
    put: async (key, value, options) => {
      this.#record("put", options);
      if (options?.lifetime !== undefined) await this.#storeClient.put(key, value, options);
      const before = this.items.get(textOf(key)) ?? null;
      this.#check(options?.condition, before);
      const revision = ++this.revision;
      this.items.set(textOf(key), {
        key: bytesOf(key),
        value: bytesOf(value),
        revision,
        createRevision: before?.createRevision ?? revision,
        version: (before?.version ?? 0) + 1,
      });
      const previous = options?.returnPrevious ? before : null;
      const written = { type: "put", revision, created: before === null, previous } as const;
      return await Promise.resolve({ ...written, ...this.#applied() });
    },
    delete: async (key, options) => {
      this.#record("delete", options);
      this.#check(options?.condition, this.items.get(textOf(key)) ?? null);
      const count = this.items.delete(textOf(key)) ? 1 : 0;
      return await Promise.resolve(this.#deleted(count));
    },
    deletePrefix: async (prefix, options) => {
      this.#record("deletePrefix", options);
      const keys = [...this.items.keys()].filter((key) => key.startsWith(textOf(prefix)));
      if (!options?.dryRun) keys.forEach((key) => this.items.delete(key));
      return await Promise.resolve(this.#deleted(keys.length));
    },
    increment: async (key, options) => {
      this.#record("increment", options);
      const text = textOf(this.items.get(textOf(key))?.value ?? "0");
      if (!/^-?\d+$/.test(text)) throw new InvalidRequestError("The value is not an integer");
      const value = Number(text) + (options?.amount ?? 1);
      const { revision } = await this.keyValue.put(key, String(value));
      return { type: "increment", value, revision, ...this.#applied() };
    },
    listAndCount: async (prefix, options) => ({
      ...await this.keyValue.list(prefix, options),
      count: this.#keysAfter(prefix, options?.after).length,
    }),
    list: async (prefix, options) => {
      const { revision = this.revision } = options ?? {};
      if (revision !== this.revision) return await this.#storeClient.list(prefix, options);
      this.#record("list", options);
      const keys = this.#keysAfter(prefix, options?.after);
      // Pages are small so that tests exercise pagination.
      const page = keys.slice(0, Math.min(options?.limit || 2, 2));
      const items = page.map((key) => this.items.get(key)!);
      const more = page.length < keys.length;
      const listed = { type: "list", items, more, revision: this.revision } as const;
      return await Promise.resolve({ ...listed, servedBy: 1, ageMs: 0 });
    },
  };

  constructor(
    state: Partial<Pick<FakeCluster, "statuses" | "error" | "adminError" | "onAsk">> = {},
  ) {
    Object.assign(this, state);
  }

  /** Echoes the command as its result, unless the command raises the revision. */
  propose(command: Uint8Array, options: ProposeOptions = {}): Promise<ProposeOutcome> {
    if (tagOfKvCommand(command) === Command_Which.RAISE_REVISION) {
      return this.leases.propose(command, options) as Promise<ProposeOutcome>;
    }
    this.#record("propose", options);
    return Promise.resolve({ ...this.#applied(), result: command.slice() });
  }

  query(query: Uint8Array, options: QueryOptions = {}): Promise<QueryOutcome> {
    this.#record("query", options);
    return Promise.resolve({ result: query.slice(), servedBy: 1, index: this.revision, ageMs: 7 });
  }

  events(
    { after = 0, waitMs }: { readonly after?: number; readonly waitMs: number },
  ): ReturnType<Cluster["events"]> {
    this.#record("events", { after });
    const events = this.told.filter(({ number }) => number > after);
    // No further events occur, so the long poll never returns.
    if (events.length === 0 && waitMs > 0) return new Promise(() => {});
    return Promise.resolve({ nodeId: 1, events });
  }

  statusOfAll(): Promise<MemberStatus[]> {
    this.#record("statusOfAll", {});
    return Promise.resolve(this.statuses);
  }

  /** Only the addresses in `statuses` are reachable. */
  async status({ endpoint }: { readonly endpoint?: string } = {}): Promise<NodeStatus> {
    this.#record("status", { endpoint });
    const there = this.statuses.find(({ address }) => address === (endpoint ?? address));
    if (there?.status) return await Promise.resolve(there.status);
    throw new UnreachableError(`Cannot ask ${endpoint}: connection refused`);
  }

  members(): Promise<Membership> {
    this.#record("members", {});
    return Promise.resolve(this.membership);
  }

  changeMembership(
    changes: readonly MemberChange[],
    options: unknown,
  ): Promise<{ configurationIndex: number }> {
    this.#administer("changeMembership", { changes, ...options as object });
    return Promise.resolve({ configurationIndex: this.membership.configurationIndex + 1 });
  }

  transferLeadership(
    options: { readonly target?: number } = {},
  ): Promise<{ leaderId: number; term: number }> {
    this.#administer("transferLeadership", options);
    const { leaderId, term } = this.membership;
    const chosen = this.membership.members.find(({ id }) => id !== leaderId)?.id ?? leaderId;
    const next = options.target ?? chosen;
    this.membership = { ...this.membership, leaderId: next, term: term + 1 };
    return Promise.resolve({ leaderId: next, term: term + 1 });
  }

  triggerSnapshot(options: unknown): Promise<{ index: number }> {
    this.#administer("triggerSnapshot", options);
    return Promise.resolve({ index: 100 });
  }

  openSnapshot(options: unknown): Promise<never> {
    this.#administer("openSnapshot", options);
    return Promise.reject(new InvalidRequestError("There is no snapshot here"));
  }

  leader(): Promise<{ id: number; address: string; term: number }> {
    this.#record("leader", {});
    return Promise.resolve({ id: 1, address: "127.0.0.1:7238", term: 3 });
  }

  [sendRevocations](): Promise<never> {
    return Promise.reject(new Error("The fake cluster has no revocation list"));
  }

  [sendCall](_call: Uint8Array, _options: object): Promise<Uint8Array> {
    throw new Error("The fake cluster has no SQL store");
  }

  close(): void {
    this.isClosed = true;
  }

  #keysAfter(prefix: BytesOrText = "", after: BytesOrText = ""): string[] {
    return [...this.items.keys()]
      .filter((key) => key.startsWith(textOf(prefix)) && key > textOf(after))
      .sort((a, b) => (a < b ? -1 : 1));
  }

  #administer(name: string, options: unknown): void {
    this.#record(name, options);
    if (this.adminError !== null) throw this.adminError;
  }

  #record(name: string, options: unknown): void {
    this.onAsk(this.asked.push({ name, options }) - 1);
    if (this.error !== null) throw this.error;
  }

  #check(condition: KvCondition | undefined, item: KvItem | null): void {
    const revision = item?.revision ?? 0;
    const holds = condition === undefined || condition.type === "none" ||
      (condition.type === "revision" && condition.revision === revision) ||
      (condition.type === "absent" && item === null) ||
      (condition.type === "present" && item !== null) ||
      (condition.type === "value" && item !== null &&
        textOf(condition.value) === textOf(item.value));
    if (!holds) throw new ConditionFailedError(revision, item);
  }

  #applied() {
    const commandId = new Uint8Array(16);
    return { term: 3, index: this.revision, duplicate: false, commandId };
  }

  #deleted(count: number) {
    return { type: "delete", count, revision: ++this.revision, ...this.#applied() } as const;
  }
}
