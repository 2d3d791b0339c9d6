/**
 * Validates a record before it is used for the incident timeline. An incident file is untrusted
 * input, so numeric fields must be valid numbers, and text fields must be short identifiers.
 *
 * @module
 */
import { RECOVERY_EVENTS } from "../../../base/recovery_record.ts";
import { corruptIncidentError, type IncidentRecord } from "../incident_file.ts";

/** Ensures that every year has four digits. */
export const WALL_MS_MAX = Date.UTC(9999, 0);

const ROLES: readonly unknown[] = ["follower", "preCandidate", "candidate", "leader"];

/** Throws a `BadDataError` if a field that the timeline reads is missing or invalid. */
export function checkRecord(record: IncidentRecord, atMs: number): void {
  if (!isValid(record)) {
    throw corruptIncidentError(`the event at ${atMs} ms has a missing or invalid field`);
  }
}

function isValid(one: IncidentRecord): boolean {
  switch (one.type) {
    case "begin":
      return areNumbers(one.heartbeatMs, one.electionTimeoutMs) && Number.isFinite(one.wallMs);
    case "role":
      return ROLES.includes(one.role) && areNumbers(one.term, one.votedFor, one.leaderId ?? 0);
    case "log":
      return areNumbers(one.baseIndex, one.lastIndex, one.commitIndex) &&
        isListOf(one.termRuns, (run) => areNumbers(run?.term, run?.firstIndex));
    case "members": {
      const { voters, votersOld, learners, witness = 0 } = one.configuration ?? {};
      return areNumbers(one.index, witness) &&
        [voters, votersOld, learners].every((list) =>
          isListOf(list, (member) => areNumbers(member?.id))
        );
    }
    case "effects":
      return areNumbers(one.commitIndex, one.lastIndex, one.durableIndex) &&
        isListOf(one.timers, (change) => isWord(change?.timer));
    case "send":
      return areNumbers(one.send.to) && (one.send.type === "snapshot" || one.send.type === "base" ||
        isValidMessage(one.send.message));
    case "input": {
      const { input } = one;
      if (input.type === "message") return areNumbers(input.from) && isValidMessage(input.message);
      if (input.type === "transferLeadership") return areNumbers(input.target ?? 0);
      const hasPeer = ["sent", "connectionLost", "peerReached", "peerGone"].includes(input.type);
      return !hasPeer || areNumbers((input as { readonly peer: unknown }).peer);
    }
    case "truncated":
      return areNumbers(one.lastIndexKept);
    case "installed":
      return areNumbers(one.index);
    case "outcome":
      return isWord(one.result);
    case "event":
      return [one.event, one.code ?? "", one.systemCode ?? ""].every(isWord) &&
        areNumbers(...[one.peer, one.node, one.index].filter((field) => field !== undefined)) &&
        (one.recovery === undefined || isValidRecovery(one.recovery));
    case "clock":
      return Number.isFinite(one.jumpMs) && Number.isFinite(one.wallMs);
    default:
      return true;
  }
}

function isValidRecovery(recovery: unknown): boolean {
  const { event, clusterId, nodeId, index, timeMs } = Object(recovery);
  return RECOVERY_EVENTS.includes(event) && isWord(clusterId) &&
    areNumbers(nodeId, index, timeMs) &&
    timeMs < WALL_MS_MAX;
}

function isValidMessage(message: unknown): boolean {
  const { type, term, prevLogIndex = 0, leaderCommit = 0, matchIndex = 0 } = Object(message);
  return isWord(type) && areNumbers(term, prevLogIndex, leaderCommit, matchIndex);
}

function areNumbers(...numbers: readonly unknown[]): boolean {
  return numbers.every((one) => typeof one === "number" && one >= 0 && one < 2 ** 53);
}

function isListOf<Item>(list: readonly Item[], isItem: (item: Item) => boolean): boolean {
  return Array.isArray(list) && list.every(isItem);
}

function isWord(word: unknown): boolean {
  return typeof word === "string" && /^\w{0,40}$/.test(word);
}
