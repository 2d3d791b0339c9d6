import type { MemberStatus } from "../../src/client/administration/probe_members.ts";
import { UnreachableError } from "../../src/base/errors.ts";
import type { StatusResponse } from "../../src/wire/messages/client_messages.ts";
import { nodeStatusFromWire, type StatusMember } from "../../src/wire/messages/node_status.ts";
import { plainStatus } from "../kit/plain_messages.ts";

export function memberOf(id: number, fields: Partial<StatusMember> = {}): StatusMember {
  const address = `127.0.0.1:${7228 + 10 * id}`;
  return { id, address, voter: true, reachable: true, matchIndex: 0, version: "1.2.3", ...fields };
}

/** Returns a node's status. The default is a single-node cluster. */
export function statusOf(
  fields: Partial<StatusResponse> & Pick<StatusResponse, "nodeId" | "role">,
): MemberStatus {
  const { nodeId } = fields;
  const status = nodeStatusFromWire({
    ...plainStatus,
    term: 3,
    leaderAddress: "127.0.0.1:7238",
    clusterId: "c".repeat(32),
    commitIndex: 100,
    appliedIndex: 100,
    lastIndex: 100,
    logTimeMs: 0,
    leaderContactAgeMs: 5,
    members: [memberOf(nodeId)],
    version: "1.2.3",
    uptimeMs: 1000,
    ...fields,
  });
  const { address } = memberOf(nodeId);
  const answered = { status, error: null, failure: null, roundTripMs: 1, clockAheadMs: 0 };
  return { address, id: nodeId, voter: true, ...answered };
}

export function downNode(nodeId: number): MemberStatus {
  const { address } = memberOf(nodeId);
  const error = new UnreachableError(`Cannot ask ${address}: connection refused`);
  const failure = { code: "connection_refused", detail: "connection refused" } as const;
  const unanswered = { status: null, error, failure, roundTripMs: null, clockAheadMs: null };
  return { address, id: nodeId, voter: null, ...unanswered };
}
