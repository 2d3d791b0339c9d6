/**
 * The service Cluster of etcd's API: who belongs to the cluster, and where clients reach each.
 *
 * @module
 */
import {
  MemberListRequest,
  MemberListResponse,
} from "../../../../core/wire/etcd/cluster_messages.ts";
import type { MessageValue, Sendable } from "../../../../core/wire/protobuf/message_type.ts";
import { catchUp, type EtcdClient } from "../cluster/etcd_client.ts";
import { administrationOf } from "../cluster/node_administration.ts";
import { type EtcdCalls, unary } from "../etcd_calls.ts";
import { leftOut } from "./left_out.ts";

/** The calls of the service. */
export const CLUSTER_CALLS: EtcdCalls = {
  unary: {
    "etcdserverpb.Cluster/MemberList": unary({
      request: MemberListRequest,
      response: MemberListResponse,
      json: ["cluster/member/list"],
      answer: memberList,
    }),
    "etcdserverpb.Cluster/MemberAdd": leftOut("members", "cluster/member/add"),
    "etcdserverpb.Cluster/MemberRemove": leftOut("members", "cluster/member/remove"),
    "etcdserverpb.Cluster/MemberUpdate": leftOut("members", "cluster/member/update"),
    "etcdserverpb.Cluster/MemberPromote": leftOut("members", "cluster/member/promote"),
  },
};

async function memberList(
  client: EtcdClient,
  { linearizable }: MessageValue<typeof MemberListRequest>,
): Promise<Sendable<MessageValue<typeof MemberListResponse>>> {
  // What this node has applied afterwards names every member that there was when it was asked.
  if (linearizable) await catchUp(client);
  const node = administrationOf(client);
  const { members } = node.readings().status;
  return {
    // Members are no keys: an etcd names no revision here.
    header: client.header(0),
    members: members.map(({ id, address, voter, reachable }) => {
      // Whoever asks each member how it is must not take the heir of its address for it.
      const hasHeir = !reachable && members.some((one) => one.address === address && one.reachable);
      const etcdUrl = hasHeir ? null : node.etcdUrlOf(id);
      return {
        id: BigInt(id),
        // Whoever has no name has not started yet, for etcd's clients.
        name: `node${id}`,
        peerUrls: [`${node.scheme}${address}`],
        clientUrls: etcdUrl === null ? [] : [etcdUrl],
        isLearner: !voter,
      };
    }),
  };
}
