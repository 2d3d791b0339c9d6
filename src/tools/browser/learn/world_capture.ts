/**
 * Captures the displayed state of a simulated node. All values come from the node's real Raft core
 * and storage.
 *
 * @module
 */
import type { Role } from "../../../core/consensus/effects.ts";
import { memberOf } from "../../../core/consensus/quorum.ts";
import type { CoreEntry } from "../../simulator/cores/log.ts";
import type { CoreNode } from "../../simulator/cores/node.ts";
import type { Configuration, NodeId } from "../../../base/types.ts";
import type { DrawnEntry, DrawnNode, DrawnRole } from "../parts/picture.ts";
import type { Deadline, WorldCluster } from "./world_cluster.ts";
import { worldSettings } from "./world_settings.ts";

export interface NodeCapture {
  readonly drawnNode: Omit<DrawnNode, "timer">;
  readonly electionDeadline: Deadline | null;
  /** The role that the core reports, or null if the node is down. */
  readonly role: Role | null;
  /** The node's current configuration, or its last configuration if the node is down. */
  readonly configuration: Configuration;
  /** True if the node has started an election or a pre-vote since it last knew a leader. */
  readonly hasCampaigned: boolean;
}

export function captureNode(
  cluster: WorldCluster,
  node: CoreNode,
  before: NodeCapture | undefined,
): NodeCapture {
  const { id, log, isUp, storage } = node;
  const core = isUp ? node.core : null;
  const role = isUp ? node.role : null;
  const configuration = core?.configuration ?? before!.configuration;
  const isMember = memberOf(configuration, id) !== null;
  const isVoter = hasVote(configuration, id);
  const leaderId = core?.leaderId ?? null;
  const campaigns = role !== null && role !== "follower";
  return {
    drawnNode: {
      id,
      role: isMember ? drawnRole(role, isVoter) : "unreachable",
      isPreCandidate: role === "preCandidate",
      ...(isUp && !isMember && { label: "Running" }),
      note: nodeStatusNote(cluster, node, isMember),
      // The term and the vote are persisted before any other node can observe them.
      term: storage.currentTerm,
      votedFor: storage.votedFor || null,
      isVoter,
      firstIndex: node.baseIndex + 1,
      lastIndex: log.length,
      // A node that is down is drawn with its last commit index, which a restart resets.
      commitIndex: core?.commitIndex ?? before!.drawnNode.commitIndex,
      entries: drawnEntries(log, before?.drawnNode),
      reaches: isUp && isMember ? cluster.reachablePeers(id) : [],
    },
    electionDeadline: isUp && isVoter ? cluster.electionDeadline(id) ?? null : null,
    role,
    configuration,
    hasCampaigned: isUp && leaderId === null && (campaigns || before?.hasCampaigned === true),
  };
}

function hasVote({ voters, votersOld }: Configuration, id: NodeId): boolean {
  return [...voters, ...votersOld].some((member) => member.id === id);
}

function drawnRole(role: Role | null, isVoter: boolean): DrawnRole {
  if (role === null) return "unreachable";
  if (role === "preCandidate") return "candidate";
  return role === "follower" && !isVoter ? "learner" : role;
}

function nodeStatusNote(cluster: WorldCluster, node: CoreNode, isMember: boolean): string {
  if (!node.isUp) return cluster.removed.has(node.id) ? "removed" : "killed";
  if (!isMember) return node.log.length === 0 ? "not a member" : "removed";
  const factor = cluster.delayFactors.get(node.id) ?? 1;
  return factor === 1 ? "" : `${factor} times slower`;
}

function drawnEntries(
  log: readonly CoreEntry[],
  before: NodeCapture["drawnNode"] | undefined,
): readonly DrawnEntry[] {
  // Two logs with the same last index and term are identical (Log Matching, §5.3).
  const isSame = before?.lastIndex === log.length &&
    before.entries[before.entries.length - 1]?.term === log[log.length - 1]?.term;
  if (isSame) return before.entries;
  const first = Math.max(0, log.length - worldSettings.entriesShown);
  return log.slice(first).map((entry, position) => ({
    index: first + position + 1,
    term: entry.term,
    text: entryLabel(entry),
  }));
}

export function entryLabel({ configuration, isNoop, payload }: CoreEntry): string {
  if (configuration === undefined) return isNoop === true ? "new term" : payload;
  if (configuration.votersOld.length > 0) return "joint";
  const { voters, learners } = configuration;
  return learners.length > 0
    ? `${sortedMemberIds(learners).join(" ")} learns`
    : sortedMemberIds(voters).join(" ");
}

/** Returns the ids in ascending order. */
export function sortedMemberIds(members: Configuration["voters"]): NodeId[] {
  return members.map(({ id }) => id).sort((a, b) => a - b);
}
