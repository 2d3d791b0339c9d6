/**
 * Finds the cause of an outage. A fault counts only if it caused the loss of the quorum or affected
 * the leader. A fault that merely occurred at the same time does not count.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import {
  type AvailabilityEvidence,
  hasConnectedQuorum,
  isNodeFault,
  overlaps,
  spanOf,
  splitIntoIntervals,
  type StableInterval,
  totalDurationMs,
} from "./availability.ts";
import type { OutageCause, Span, TimelineEvent, UnavailabilityReason } from "./report.ts";
import { joinWithAnd, nodesText } from "./wording.ts";

export interface OutageExplanation {
  readonly code: OutageCause;
  readonly nodes: readonly NodeId[];
  /** A clause for the outage headline, such as "node 1 was unreachable". Empty if unknown. */
  readonly text: string;
}

/** The singular and plural phrase for each condition. */
const PREDICATES: Readonly<Record<UnavailabilityReason, readonly [string, string]>> = {
  "down": ["was unreachable", "were unreachable"],
  "stopped": ["was shut down", "were shut down"],
  "unreachable": ["was unreachable", "were unreachable"],
  "paused": ["was paused or stalled", "were paused or stalled"],
  "disk_stalled": ["had a stalled disk", "had stalled disks"],
  "disk_slow": ["had a slow disk", "had slow disks"],
  "disk_full": ["had a full disk", "had full disks"],
  "no_space": ["had no space for entries", "had no space for entries"],
  "directory_gone": ["had lost its data directory", "had lost their data directories"],
};

/** `leaderId` is the leader before the outage, or null if unknown. */
export function findOutageCause(
  span: Span,
  { leaderId, evidence }: {
    readonly leaderId: NodeId | null;
    readonly evidence: AvailabilityEvidence;
  },
): OutageExplanation {
  const { context: { electionTimeoutMs }, moments } = evidence;
  const withoutQuorum = splitIntoIntervals(span, evidence).filter((one) =>
    !hasConnectedQuorum(one)
  );
  const lostMs = totalDurationMs(withoutQuorum.map((one) => one.span));
  // A brief overlap of two faults does not explain a long outage.
  if (
    withoutQuorum.length > 0 && lostMs >= Math.min(electionTimeoutMs, totalDurationMs([span]) / 10)
  ) {
    const longest = withoutQuorum.reduce((a, b) =>
      totalDurationMs([b.span]) > totalDurationMs([a.span]) ? b : a
    );
    return lostQuorumCause(longest, moments);
  }
  const beginning: Span = [span[0], Math.min(span[1], span[0] + electionTimeoutMs)];
  const early = moments.filter((one) => overlaps(spanOf(one), beginning));
  const ofLeader = early.filter(({ nodes }) => leaderId !== null && nodes.includes(leaderId));
  const fault = ofLeader.find((one) => isNodeFault(one) && one.condition !== "stopped");
  // The outage begins at the last acknowledged heartbeat, which can arrive after the TimeoutNow.
  const transferSpan: Span = [span[0] - evidence.context.heartbeatMs, beginning[1]];
  const transfer = moments.find((one) =>
    one.kind === "handover" && overlaps(spanOf(one), transferSpan)
  );
  const network = ofLeader.find(({ kind, clause }) => kind !== "handover" && clause !== undefined);
  const found = fault ?? transfer ?? network ?? ofLeader.find(isNodeFault);
  if (found === undefined) return { code: "unknown", nodes: [], text: "" };
  return {
    code: found === transfer ? "leadership_transfer" : "leader_lost",
    nodes: found.nodes,
    text: found.clause ?? `node ${leaderId}, the leader, ${PREDICATES[found.condition!][0]}`,
  };
}

function lostQuorumCause(
  interval: StableInterval,
  moments: readonly TimelineEvent[],
): OutageExplanation {
  const { span, members: { witness }, faults, cuts } = interval;
  // Conditions with the same phrase share one clause.
  const conditions = new Map(
    faults.map(({ nodes, condition }) =>
      [nodes[0]!, condition === "down" ? "unreachable" : condition!] as const
    ),
  );
  const clauses = [...new Set(conditions.values())].map((condition) => {
    const ids = [...conditions.keys()].filter((id) => conditions.get(id) === condition);
    const servers = ids.filter((id) => id !== witness);
    const subjects = [
      ...(servers.length > 0 ? [nodesText(servers)] : []),
      ...(ids.includes(witness) ? [`the witness (node ${witness})`] : []),
    ];
    return `${joinWithAnd(subjects)} ${PREDICATES[condition][ids.length === 1 ? 0 : 1]}`;
  });
  const partitions = cuts.length === 0 || !hasConnectedQuorum({ ...interval, cuts: [] })
    ? []
    : moments.filter((one) =>
      (one.kind === "cut_off" || one.kind === "one_way") && overlaps(spanOf(one), span)
    );
  const nodes = new Set([...conditions.keys(), ...partitions.flatMap((one) => one.nodes)]);
  return {
    code: "quorum_lost",
    nodes: [...nodes].sort((a, b) => a - b),
    text: joinWithAnd([...clauses, ...partitions.map(({ clause }) => clause!)]),
  };
}
