/** Builds the statuses that the nodes of a cluster would report in a given state. */
import type { MemberStatus } from "../../../src/client/administration/probe_members.ts";
import { clusterStateOf } from "../../../src/client/health/cluster_state.ts";
import { assessCluster } from "../../../src/client/health/verdict.ts";
import { type VerdictFields, verdictFields } from "../../../src/client/health/verdict_text.ts";
import type { StatusResponse } from "../../../src/wire/messages/client_messages.ts";
import type { NoteCode } from "../../../src/base/note_codes.ts";
import { downNode, memberOf, statusOf } from "../../cli/fake_status.ts";

/** The differences from a healthy cluster of three voters whose leader is node 1. */
export interface StateOptions {
  readonly count?: number;
  /** 0 for none. */
  readonly leader?: number;
  readonly learners?: readonly number[];
  /** Nodes whose processes have exited, so their hosts refuse connections. */
  readonly down?: readonly number[];
  /** Nodes that neither the client nor any other node can reach. */
  readonly unreachable?: readonly number[];
  /** Healthy nodes that the client cannot reach. */
  readonly hidden?: readonly number[];
  /** Pairs of running nodes without a connection. */
  readonly cuts?: readonly (readonly [number, number])[];
  /** Fields of every node's status. */
  readonly all?: Partial<StatusResponse>;
  /** Fields of single nodes' statuses, by id. */
  readonly fields?: Readonly<Record<number, Partial<StatusResponse>>>;
}

/** Returns the result that `statusOfAll` would give for this state. */
export function survey(options: StateOptions = {}): MemberStatus[] {
  const { count = 3, leader = 1, learners = [], down = [], unreachable = [], cuts = [] } = options;
  const ids = Array.from({ length: count }, (_, at) => at + 1);
  const reaches = (from: number, to: number): boolean =>
    from === to || !down.includes(to) && !unreachable.includes(to) &&
      !cuts.some((pair) => pair.includes(from) && pair.includes(to));
  return ids.map((id) => {
    if (down.includes(id)) return downNode(id);
    if (unreachable.includes(id) || options.hidden?.includes(id)) {
      return { ...downNode(id), failure: { code: "no_response", detail: "timed out" } };
    }
    const leaderId = leader !== 0 && reaches(id, leader) ? leader : 0;
    const voterRole = leaderId === 0 ? "candidate" : "follower";
    return statusOf({
      nodeId: id,
      role: id === leader ? "leader" : learners.includes(id) ? "learner" : voterRole,
      leaderId,
      members: ids.map((other) =>
        memberOf(other, {
          voter: !learners.includes(other),
          reachable: reaches(id, other),
          matchIndex: id === leader ? 100 : 0,
        })
      ),
      ...options.all,
      ...options.fields?.[id],
    });
  });
}

/** The status fields of a node with one note. */
export function note(code: NoteCode): Partial<StatusResponse> {
  return { notes: [`a note about ${code}`], noteCodes: [code] };
}

export function verdictOf(probes: readonly MemberStatus[]): VerdictFields {
  return verdictFields(assessCluster(clusterStateOf(probes)));
}
