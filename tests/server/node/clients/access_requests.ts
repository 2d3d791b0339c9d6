/**
 * One request of every kind on every port, with the permission that it needs. An allowed request
 * must not disturb the others, so the administrative ones name a target that does not exist.
 *
 * @module
 */
import { singleKeyRange } from "../../../../src/client/key_value/key_range.ts";
import type { ClientRequest } from "../../../../src/wire/messages/client_messages.ts";
import { encodeKvWatch } from "../../../../src/wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvQuery,
  NO_CONDITION,
  PLAIN_RANGE,
} from "../../../../src/wire/key_value/kv_messages.ts";

/** `read` and `write` are for the prefix `app/`. `rules` is the permission to change the rules. */
export type Need = "nothing" | "read" | "write" | "readAll" | "operate" | "rules";

export interface Leases {
  /** Has the key `app/leased`. */
  readonly kept: number;
  readonly revocable: number;
}

const key = new TextEncoder().encode("app/k");
const keys = singleKeyRange(key);
const NONE = new Uint8Array(0);
const MISSING_ID = 99_999;
const condition = NO_CONDITION;

type Fields<Member, Type> = Member extends { type: infer Types }
  ? Type extends Types ? Omit<Member, "type"> : never
  : never;

type ByType<Union extends { type: string }> = {
  readonly [Type in Union["type"]]: readonly [Need, Fields<Union, Type>];
};

/** `propose` and `query` are split into the two tables below. */
export const NATIVE: Omit<ByType<ClientRequest>, "propose" | "query"> = {
  watch: ["read", {
    correlationId: 0,
    consistency: "stale",
    maxAgeMs: 0,
    watch: encodeKvWatch({
      keys,
      from: 0,
      withPrevious: false,
      withoutPuts: false,
      withoutDeletes: false,
    }),
  }],
  // The SQL service checks the role itself, and a key-value node runs no call.
  call: ["nothing", { correlationId: 0, request: NONE }],
  cancelWatch: ["nothing", { correlationId: 0 }],
  events: ["nothing", { correlationId: 0, after: 0, waitMs: 0 }],
  readBlackBox: ["nothing", { correlationId: 0, fromStretch: 0 }],
  status: ["nothing", { correlationId: 0 }],
  activity: ["nothing", { correlationId: 0 }],
  retire: ["operate", { correlationId: 0, clusterId: "f".repeat(32) }],
  changeMembership: ["operate", {
    correlationId: 0,
    force: false,
    changes: [{ action: "remove", id: 99, address: "", instanceId: "" }],
  }],
  transferLeadership: ["operate", { correlationId: 0, target: 99 }],
  triggerSnapshot: ["operate", { correlationId: 0 }],
  openSnapshot: ["readAll", { correlationId: 0, consistency: "stale" }],
  readSnapshot: ["readAll", { correlationId: 0, offset: 0 }],
  openRecording: ["readAll", { correlationId: 0, version: 1 }],
  readEntries: ["readAll", { correlationId: 0, index: 1 }],
};

export const COMMANDS: ByType<KvCommand> = {
  put: ["write", { key, value: NONE, condition, returnPrevious: false }],
  delete: ["write", { key, condition }],
  deletePrefix: ["write", { prefix: key, dryRun: false }],
  increment: ["write", { key, amount: 1 }],
  leaseGrant: ["write", { ttlMs: 1_000 }],
  leaseGrantAs: ["write", { ttlMs: 1_000, etcdId: 77_777n }],
  leaseKeepAlive: ["write", { leaseId: MISSING_ID }],
  leaseRevoke: ["write", { leaseId: MISSING_ID }],
  transaction: ["write", {
    compares: [],
    then: [],
    else: [{ type: "delete", keys, returnPrevious: false }],
  }],
  compact: ["operate", { revision: 1 }],
  keepHistory: ["operate", { changesMax: 10_000, bytesMax: 1_000_000 }],
  raiseRevision: ["operate", { above: 1, despiteKeys: false }],
  discardHistory: ["operate", {}],
  setQuota: ["operate", { quotaBytes: 0 }],
  setAccess: ["rules", { rules: [], revision: 1 }],
};

export function queries({ kept }: Leases): ByType<KvQuery> {
  return {
    get: ["read", { key }],
    list: ["read", { prefix: key, after: NONE, limit: 0, withValues: true }],
    range: ["read", { ...PLAIN_RANGE, keys }],
    copy: ["read", { keys, revision: 0 }],
    lockKeys: ["read", { keys }],
    transaction: ["read", { compares: [], then: [{ ...PLAIN_RANGE, keys }], else: [] }],
    lease: ["read", { leaseId: kept, after: NONE, limit: 0 }],
    leases: ["readAll", { afterId: 0, limit: 0 }],
    history: ["operate", {}],
    access: ["operate", {}],
    quota: ["operate", {}],
  };
}

/** By operation id. Null marks a route that only a custom state machine has. */
export function routes(
  { kept }: Leases,
): Record<string, readonly [Need, line: string, body?: string] | null> {
  return {
    getKey: ["read", "GET /v1/kv/app/k"],
    putKey: ["write", "PUT /v1/kv/app/k", "1"],
    deleteKey: ["write", "DELETE /v1/kv/app/k"],
    listKeys: ["read", "GET /v1/kv?prefix=app/"],
    incrementKey: ["write", "POST /v1/increment/app/n"],
    runTransaction: ["write", "POST /v1/txn", '{"then":[{"put":"app/k","value":"1"}]}'],
    watchKey: ["read", "GET /v1/watch/app/k"],
    watchPrefix: ["read", "GET /v1/watch?prefix=app/"],
    grantLease: ["write", "POST /v1/leases"],
    renewLease: ["write", `POST /v1/leases/${kept}`],
    getLease: ["read", `GET /v1/leases/${kept}`],
    revokeLease: ["write", `DELETE /v1/leases/${MISSING_ID}`],
    acquireLock: ["write", `POST /v1/locks/app/lock?lease=${kept}`],
    getLock: ["read", "GET /v1/locks/app/lock"],
    releaseLock: ["write", `DELETE /v1/locks/app/free?lease=${kept}&token=1`],
    propose: null,
    query: null,
    subscribe: null,
    getOpenApi: ["nothing", "GET /v1/openapi.json"],
  };
}

/** The methods that reveal no keys and change nothing. Many of them are stubs. */
const OPEN_METHODS = {
  "etcdserverpb.Auth": "Authenticate AuthStatus AuthDisable AuthEnable UserList UserGet UserAdd " +
    "UserDelete UserChangePassword UserGrantRole UserRevokeRole RoleList RoleGet RoleAdd " +
    "RoleDelete RoleGrantPermission RoleRevokePermission",
  "etcdserverpb.Cluster": "MemberList MemberAdd MemberRemove MemberUpdate MemberPromote",
  "etcdserverpb.Maintenance": "Status Alarm Defragment Downgrade Snapshot",
  "grpc.health.v1.Health": "Check Watch",
};

export function etcdMethods({ kept, revocable }: Leases): Record<string, readonly [Need, object]> {
  const key = btoa("app/k");
  const leader = { name: btoa("app/gone"), key: btoa("app/gone/1"), rev: 1, lease: kept };
  const open = Object.entries(OPEN_METHODS).flatMap(([service, names]) =>
    names.split(" ").map((name) => [`${service}/${name}`, ["nothing", {}]])
  );
  return {
    ...Object.fromEntries(open),
    "etcdserverpb.KV/Range": ["read", { key }],
    "etcdserverpb.KV/RangeStream": ["read", { key }],
    "etcdserverpb.KV/Put": ["write", { key }],
    "etcdserverpb.KV/DeleteRange": ["write", { key }],
    "etcdserverpb.KV/Txn": ["write", { success: [{ request_put: { key } }] }],
    "etcdserverpb.KV/Compact": ["operate", { revision: 99_999 }],
    "etcdserverpb.Watch/Watch": ["read", { create_request: { key } }],
    "etcdserverpb.Lease/LeaseGrant": ["write", { TTL: 2 }],
    "etcdserverpb.Lease/LeaseRevoke": ["write", { ID: revocable }],
    "etcdserverpb.Lease/LeaseKeepAlive": ["write", { ID: kept }],
    "etcdserverpb.Lease/LeaseTimeToLive": ["read", { ID: kept }],
    "etcdserverpb.Lease/LeaseLeases": ["readAll", {}],
    "etcdserverpb.Maintenance/Hash": ["operate", {}],
    "etcdserverpb.Maintenance/HashKV": ["operate", {}],
    "etcdserverpb.Maintenance/MoveLeader": ["operate", { targetID: 99 }],
    "v3lockpb.Lock/Lock": ["write", { name: btoa("app/etcd"), lease: kept }],
    "v3lockpb.Lock/Unlock": ["write", { key }],
    "v3electionpb.Election/Campaign": ["write", { name: btoa("app/vote"), lease: kept }],
    "v3electionpb.Election/Proclaim": ["write", { leader }],
    "v3electionpb.Election/Resign": ["write", { leader }],
    "v3electionpb.Election/Leader": ["read", { name: btoa("app/led") }],
    "v3electionpb.Election/Observe": ["read", { name: btoa("app/led") }],
  };
}

/** The pages that show keys or values. */
export const PAGES: Readonly<Record<string, Need>> = {
  "/live": "readAll",
  "/live/keys?prefix=app/": "read",
  "/live/key?key=app/k": "read",
  "/live/locks?prefix=app/": "read",
};
