/**
 * etcd's Maintenance service: node status, alarms, key hashes and leadership transfer.
 *
 * @module
 */
import type { NodeReadings } from "../../../../core/driver/node_readings.ts";
import { HASH_SEED, hashBytes, hashInteger } from "../../../../core/state_machine/content_hash.ts";
import { endOfRange, prefixRange, singleKeyRange } from "../../../../client/key_value/key_range.ts";
import type { Index, NodeId } from "../../../../base/types.ts";
import {
  AlarmRequest,
  AlarmResponse,
  DefragmentRequest,
  HashKvRequest,
  HashKvResponse,
  HashRequest,
  HashResponse,
  MoveLeaderRequest,
  StatusRequest,
  StatusResponse,
} from "../../../../wire/etcd/cluster_messages.ts";
import { HeaderResponse } from "../../../../wire/etcd/key_value_messages.ts";
import { type KvKeys, PLAIN_RANGE } from "../../../../wire/key_value/kv_messages.ts";
import type { MessageValue, Sendable } from "../../../../wire/protobuf/message_type.ts";
import type { EtcdClient } from "../cluster/etcd_client.ts";
import { ETCD_VERSION } from "../cluster/etcd_version.ts";
import { requireAdministration } from "../cluster/node_administration.ts";
import { expectResult } from "../cluster/refusal.ts";
import { type EtcdCalls, unary } from "../etcd_calls.ts";
import { unsupported, unsupportedStream } from "./unsupported.ts";
import { isStuckAlarm } from "../../../../wire/messages/node_status.ts";

export const MAINTENANCE_CALLS: EtcdCalls = {
  unary: {
    "etcdserverpb.Maintenance/Status": unary({
      request: StatusRequest,
      response: StatusResponse,
      json: ["maintenance/status"],
      handle: (client) => Promise.resolve(status(client)),
    }),
    "etcdserverpb.Maintenance/Alarm": unary({
      request: AlarmRequest,
      response: AlarmResponse,
      json: ["maintenance/alarm"],
      handle: (client, request) => Promise.resolve(alarm(client, request)),
    }),
    // A no-op, because deleted keys leave no fragmented space to reclaim.
    "etcdserverpb.Maintenance/Defragment": unary({
      request: DefragmentRequest,
      response: HeaderResponse,
      json: ["maintenance/defragment"],
      handle: (client) => Promise.resolve({ header: client.responseHeader() }),
    }),
    "etcdserverpb.Maintenance/Hash": unary({
      request: HashRequest,
      response: HashResponse,
      json: ["maintenance/hash"],
      handle: async (client) => {
        const { header, hash } = await hashKeys(client, 0);
        return { header, hash };
      },
    }),
    "etcdserverpb.Maintenance/HashKV": unary({
      request: HashKvRequest,
      response: HashKvResponse,
      json: ["maintenance/hashkv"],
      handle: (client, { revision }) => hashKeys(client, revision),
    }),
    "etcdserverpb.Maintenance/MoveLeader": unary({
      request: MoveLeaderRequest,
      response: HeaderResponse,
      json: ["maintenance/transfer-leadership"],
      handle: async (client, { targetId }) => {
        await requireAdministration(client).transferLeadership(Number(targetId));
        return { header: client.responseHeader() };
      },
    }),
    "etcdserverpb.Maintenance/Downgrade": unsupported("downgrade", "maintenance/downgrade"),
  },
  streams: {
    "etcdserverpb.Maintenance/Snapshot": unsupportedStream("snapshot", "maintenance/snapshot"),
  },
};

function status(client: EtcdClient): Sendable<MessageValue<typeof StatusResponse>> {
  const readings = requireAdministration(client).readings();
  const { status: { leaderId, role, term, commitIndex, appliedIndex } } = readings;
  const dbSize = (readings.log?.bytes ?? 0) + readings.snapshotBytes;
  return {
    header: client.responseHeader(),
    version: ETCD_VERSION,
    dbSize,
    // The keys can use more bytes in memory than on disk.
    dbSizeInUse: Math.min(dbSize, readings.quota?.usedBytes ?? dbSize),
    dbSizeQuota: readings.quota?.quotaBytes ?? 0,
    leader: BigInt(leaderId),
    raftIndex: commitIndex,
    raftTerm: term,
    raftAppliedIndex: appliedIndex,
    errors: [
      ...(leaderId === 0 ? ["etcdserver: no leader"] : []),
      ...alarmsOf(readings).map(({ memberId, alarm }) => `memberID:${memberId} alarm:${alarm} `),
      ...(readings.status.stuck ?? []).map(({ nodeId, index }) =>
        `memberID:${nodeId} is stuck at entry ${index}`
      ),
    ],
    isLearner: role === "learner",
  };
}

export type Alarm = { readonly memberId: bigint; readonly alarm: "NOSPACE" | "CORRUPT" };

export function alarmsOf({ status, quota, raft }: NodeReadings): readonly Alarm[] {
  const isFull = quota?.fullness === 2 || raft?.isFull === true;
  const own = BigInt(status.nodeId);
  return [
    ...(isFull ? [{ memberId: own, alarm: "NOSPACE" } as const] : []),
    // The data of a stuck node is intact, so CORRUPT would be wrong.
    ...status.alarms.filter((alarm) => !isStuckAlarm(status, alarm)).map((
      { nodeId },
    ) => ({ memberId: BigInt(nodeId), alarm: "CORRUPT" } as const)),
  ];
}

/**
 * Only GET has an effect, because alarms clear automatically and clients cannot raise them. The
 * leader also reports the full disks of other nodes, which clients do not reach.
 */
function alarm(
  client: EtcdClient,
  { action, memberId, alarm }: MessageValue<typeof AlarmRequest>,
): Sendable<MessageValue<typeof AlarmResponse>> {
  const administration = requireAdministration(client);
  const own = alarmsOf(administration.readings());
  const isListed = (id: NodeId): boolean => own.some(({ memberId }) => memberId === BigInt(id));
  const others = administration.fullDiskIds.filter((id) => !isListed(id));
  const all = [
    ...own,
    ...others.map((id): Alarm => ({ memberId: BigInt(id), alarm: "NOSPACE" })),
  ];
  const alarms = action === "GET"
    ? all.filter((one) =>
      (memberId === 0n || one.memberId === memberId) && (alarm === "NONE" || one.alarm === alarm)
    )
    : [];
  return { header: client.responseHeader(), alarms };
}

/**
 * Hashes this node's keys at `revision`, or at the newest revision if it is 0. Concurrent writes do
 * not affect the hash.
 */
async function hashKeys(
  client: EtcdClient,
  revision: Index,
): Promise<Required<MessageValue<typeof HashKvResponse>>> {
  const history = expectResult(
    await client.query({ type: "history" }, { isSerializable: true }),
    "history",
  );
  const hashRevision = revision === 0 ? history.revision : revision;
  let keys: KvKeys = prefixRange(new Uint8Array(0));
  let hash = HASH_SEED;
  for (let more = hashRevision > 0; more;) {
    const page = { ...PLAIN_RANGE, keys, revision: hashRevision };
    const found = expectResult(await client.query(page, { isSerializable: true }), "range");
    for (const entry of found.entries) {
      hash = hashBytes(hash, entry.key);
      if (entry.value.length > 0) hash = hashBytes(hash, entry.value);
      for (const number of [entry.revision, entry.createRevision, entry.version, entry.leaseId]) {
        hash = hashInteger(hash, number);
      }
    }
    more = found.more;
    const last = found.entries.at(-1);
    if (last !== undefined) keys = { ...keys, key: endOfRange(singleKeyRange(last.key))! };
  }
  const compactRevision = history.keptFrom;
  return { header: client.responseHeader(), hash: hash >>> 0, compactRevision, hashRevision };
}
