/**
 * Describes the state changes and messages of the simulation for the user, in the terms of the Raft
 * paper.
 *
 * @module
 */
import type { Message } from "../../../core/consensus/messages.ts";
import type { InFlight } from "../../simulator/cores/cluster.ts";
import type { CoreEntriesSource } from "../../simulator/cores/log.ts";
import type { CoreNode } from "../../simulator/cores/node.ts";
import type { Configuration } from "../../../base/types.ts";
import type { DrawnMessageKind } from "../parts/picture.ts";
import { joinWithAnd } from "../../incident/report/wording.ts";
import { entryLabel, type NodeCapture, sortedMemberIds } from "./world_capture.ts";

/** Returns a sentence on how a node has changed, or null if nothing notable changed. */
export function describeChange(
  before: NodeCapture,
  after: NodeCapture,
  nowMs: number,
): string | null {
  const { role, drawnNode: { id, term, isVoter, note } } = after;
  const name = `Node ${id}`;
  if (before.role === null) return null;
  // The kill action adds its own event.
  if (role === null) return note === "removed" ? `${name} learns that it was removed` : null;
  if (role === "leader" && before.role !== "leader") {
    return `${name} wins a majority and becomes the leader in term ${term}`;
  }
  const isNewTerm = term > before.drawnNode.term;
  if (role !== "leader" && before.role === "leader") {
    if (isNewTerm) return `${name} sees the higher term ${term} and steps down`;
    if (!isVoter) return `${name} is no longer a voter and steps down`;
    return `${name} has lost contact with the majority and steps down`;
  }
  if (role === "candidate" && isNewTerm) return `${name} requests votes in term ${term}`;
  if (role === "preCandidate" && !before.hasCampaigned) {
    const { atMs, durationMs } = before.electionDeadline ?? { atMs: Infinity, durationMs: 0 };
    const silence = (durationMs / 1_000).toFixed(1);
    const reason = atMs <= nowMs ? `has had no heartbeat for ${silence} s and ` : "";
    return `${name} ${reason}requests pre-votes`;
  }
  return describeLostEntries(before.drawnNode, after.drawnNode);
}

export function isRejectedPreVote(message: Message): boolean {
  return message.type === "requestVoteResponse" && message.preVote && !message.voteGranted;
}

/** Explains why a node has just rejected a pre-vote request. */
export function describeRejectedPreVote(
  { id, core, timers }: CoreNode,
  { from: candidate, message }: InFlight,
): string {
  const rejects = `Node ${id} rejects the pre-vote request of node ${candidate}`;
  if (core.isLeader) return `${rejects}: node ${id} is the leader`;
  if (core.leaderId !== null && timers.has("leaderContact")) {
    return `${rejects}: it recently received a heartbeat from node ${core.leaderId}`;
  }
  if (message.term <= core.term) return `${rejects}: it is already in term ${core.term}`;
  return `${rejects}: the log of node ${candidate} is out of date`;
}

export function describeMembers(before: Configuration, after: Configuration): string | null {
  // A joint configuration is only an intermediate step (§6).
  if (after.votersOld.length > 0) return null;
  const known = sortedMemberIds([...before.voters, ...before.learners]);
  const learners = sortedMemberIds(after.learners).filter((id) => !known.includes(id));
  if (learners.length > 0) {
    const learnersText = joinWithAnd(learners);
    return `Node ${learnersText} joins as a learner: it receives the log but cannot vote yet`;
  }
  return `The voters are now ${joinWithAnd(sortedMemberIds(after.voters))}`;
}

function describeLostEntries(
  before: NodeCapture["drawnNode"],
  after: NodeCapture["drawnNode"],
): string | null {
  if (before.entries === after.entries) return null;
  const first = after.entries[0]?.index ?? 1;
  const lost = before.entries.filter(({ index, term }) =>
    index >= first && after.entries[index - first]?.term !== term
  );
  if (lost.length === 0) return null;
  return `Node ${after.id} discards uncommitted entries: ` +
    `${lost.map(({ text }) => text).join(", ")}`;
}

export function messageKind(message: Message): DrawnMessageKind {
  switch (message.type) {
    case "appendEntriesRequest":
      return message.entries === null ? "heartbeat" : "entries";
    case "requestVoteRequest":
      return "vote";
    case "installSnapshotRequest":
      return "snapshot";
    case "timeoutNow":
    case "readIndexRequest":
      return "other";
    default:
      return "answer";
  }
}

export function messageLabel(message: Message): string {
  const { term } = message;
  switch (message.type) {
    case "appendEntriesRequest": {
      const { entries, prevLogIndex, leaderCommit } = message;
      if (entries === null) return `heartbeat of term ${term}, committed up to ${leaderCommit}`;
      const texts = (entries.source as CoreEntriesSource).entries.map(entryLabel).join(", ");
      return `after entry ${prevLogIndex}: ${texts}`;
    }
    case "appendEntriesResponse":
      return message.accepted
        ? `has the leader's entries up to ${message.matchIndex}`
        : `rejected: entry ${message.prevLogIndex} is different or missing`;
    case "requestVoteRequest":
      return message.preVote
        ? `pre-vote request for term ${term}`
        : `vote request for term ${term}`;
    case "requestVoteResponse":
      if (message.preVote) return message.voteGranted ? "pre-vote granted" : "pre-vote rejected";
      return message.voteGranted ? `vote granted in term ${term}` : `vote rejected in term ${term}`;
    case "timeoutNow":
      return "start an election now";
    case "installSnapshotRequest":
      return `snapshot up to entry ${message.lastIncludedIndex}`;
    case "installSnapshotResponse":
      return `snapshot ${message.status}`;
    case "readIndexRequest":
      return "request for the commit index";
    case "readIndexResponse":
      return `committed up to ${message.readIndex}`;
  }
}
