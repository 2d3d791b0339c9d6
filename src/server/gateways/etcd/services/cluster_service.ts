/**
 * etcd's Cluster service. Lists the members and their client URLs. Membership changes are not
 * supported through this API.
 *
 * @module
 */
import { MemberListRequest, MemberListResponse } from "../../../../wire/etcd/cluster_messages.ts";
import type { MessageValue, Sendable } from "../../../../wire/protobuf/message_type.ts";
import { catchUp, type EtcdClient } from "../cluster/etcd_client.ts";
import { requireAdministration } from "../cluster/node_administration.ts";
import { type EtcdCalls, unary } from "../etcd_calls.ts";
import { unsupported } from "./unsupported.ts";

export const CLUSTER_CALLS: EtcdCalls = {
  unary: {
    "etcdserverpb.Cluster/MemberList": unary({
      request: MemberListRequest,
      response: MemberListResponse,
      json: ["cluster/member/list"],
      handle: memberList,
    }),
    "etcdserverpb.Cluster/MemberAdd": unsupported("members", "cluster/member/add"),
    "etcdserverpb.Cluster/MemberRemove": unsupported("members", "cluster/member/remove"),
    "etcdserverpb.Cluster/MemberUpdate": unsupported("members", "cluster/member/update"),
    "etcdserverpb.Cluster/MemberPromote": unsupported("members", "cluster/member/promote"),
  },
};

async function memberList(
  client: EtcdClient,
  { linearizable }: MessageValue<typeof MemberListRequest>,
): Promise<Sendable<MessageValue<typeof MemberListResponse>>> {
  if (linearizable) await catchUp(client);
  const node = requireAdministration(client);
  const { members } = node.readings().status;
  return {
    // etcd reports no revision in this response, because members are not keys.
    header: client.responseHeader(0),
    members: members.map(({ id, address, voter, reachable }) => {
      // Omit the client URL if a reachable member has taken over the address. Otherwise a client's
      // health check would confuse the two members.
      const isReused = !reachable &&
        members.some((one) => one.address === address && one.reachable);
      const etcdUrl = isReused ? null : node.etcdUrlOf(id);
      return {
        id: BigInt(id),
        // etcd clients treat a member without a name as not yet started.
        name: `node${id}`,
        peerUrls: [`${node.scheme}${address}`],
        clientUrls: etcdUrl === null ? [] : [etcdUrl],
        isLearner: !voter,
      };
    }),
  };
}
