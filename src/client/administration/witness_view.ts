/**
 * Summarizes the state of a cluster's witness, and the effect of one more failure. The leader
 * reports which servers the witness stores entries for, and the witness reports how much it has
 * stored.
 *
 * @module
 */
import { formatDuration, formatSize } from "../../base/text/units.ts";
import { COPIES_MIN } from "../../base/limits.ts";
import { formatNodeIds, isOrAre } from "../../base/text/counted.ts";
import type { Index, JsonObject, NodeId } from "../../base/types.ts";
import { NOTE_PREFIXES } from "../../base/message_text.ts";
import {
  hasOneCopy,
  isWitnessHalfFull,
  type StatusMember,
  type WireStatus,
  type WitnessDiskFault,
} from "../../wire/messages/node_status.ts";
import type { Membership } from "./membership.ts";

interface Status extends Pick<WireStatus, "nodeId" | "role" | "term" | "witness"> {
  readonly commitIndex: Index;
  readonly members: readonly Pick<StatusMember, "id" | "voter" | "reachable">[];
}

/** A witness problem that needs operator action. The alarm clears when its cause is fixed. */
export interface WitnessAlarm {
  readonly name: "one_copy" | "witness_filling";
  /** For `one_copy`, the only server that has all the data. For `witness_filling`, the witness. */
  readonly node: NodeId;
  readonly message: string;
}

export interface WitnessView {
  readonly id: NodeId;
  /** `unknown` if the witness is unreachable. `at_rest` means idle, and `called` means active. */
  readonly state: "at_rest" | "called" | "full" | "no_vote" | "unknown";
  /** The ids of the servers for which the witness is storing entries. */
  readonly standsInFor: readonly NodeId[];
  /** Null if the witness has not responded. */
  readonly storedBytes: number | null;
  readonly storeBytesMax: number | null;
  /**
   * An estimate at the average rate so far. Null if the witness is not storing entries or has only
   * just started.
   */
  readonly fullInMs: number | null;
  /** The Unix time since which only one server has all the data, if the leader reports that. */
  readonly oneCopySinceMs: number | null;
  /** Set only if the witness itself reports a fault. */
  readonly diskFault?: WitnessDiskFault;
  readonly text: string;
  /** Descriptions of unavailable members, and of the effect of one more failure. */
  readonly risks: readonly string[];
  readonly alarms: readonly WitnessAlarm[];
}

/**
 * Derives the state of the witness from the statuses of the nodes. Returns null if the cluster has
 * no witness.
 */
export function witnessFromStatuses(statuses: readonly Status[]): WitnessView | null {
  const leads = ({ role }: Status): number => Number(role === "leader");
  // Use the most up-to-date status. A disconnected server may not know that it has lost its vote.
  const [chosen] = statuses.filter(({ term }) => term > 0).sort((a, b) =>
    b.term - a.term || leads(b) - leads(a) || b.commitIndex - a.commitIndex
  );
  const member = chosen?.members.find(({ id }) => id === chosen.witness?.id);
  if (chosen?.witness === undefined || member === undefined) return null;
  const { id, voter, reachable } = member;
  const own = statuses.find(({ nodeId }) => nodeId === id);
  const { storedBytes = null, storeBytesMax = null, storingMs = 0 } = own?.witness ?? {};
  // Without a leader, only the witness itself knows whether it is storing entries.
  const { isCalled, isFull, standsInFor } = (leads(chosen) ? null : own?.witness) ?? chosen.witness;
  const state = !reachable
    ? "unknown"
    : !voter
    ? "no_vote"
    : !isCalled
    ? "at_rest"
    : isFull
    ? "full"
    : "called";
  const fullInMs = state === "called" && storedBytes && storeBytesMax && storingMs >= 1000
    ? Math.round(Math.max(0, storeBytesMax - storedBytes) * storingMs / storedBytes)
    : null;
  const stores = [
    storeBytesMax === null
      ? "stores new writes"
      : `stores ${formatSize(storedBytes!)} of ${formatSize(storeBytesMax)}`,
    standsInFor.length === 0 ? "" : ` for ${formatNodeIds(standsInFor)}`,
    state === "full" ? ", full" : fullInMs === null ? "" : `, full in ${formatDuration(fullInMs)}`,
  ].join("");
  const idle = { "unknown": "unreachable", "no_vote": "without a vote", "at_rest": "idle" };
  const alarms: WitnessAlarm[] = hasOneCopy(chosen) ? [oneCopyAlarm(chosen)] : [];
  if (own !== undefined && isWitnessHalfFull(own)) {
    const effect = hasTooFewServers(chosen)
      ? "writes fail while its store is full"
      : "after its store is full, the unreachable servers lose their votes";
    const message = `${NOTE_PREFIXES["witness_filling"]}${formatSize(storedBytes!)} of ` +
      `${formatSize(storeBytesMax!)}: ${effect}`;
    alarms.push({ name: "witness_filling", node: id, message });
  }
  return {
    id,
    state,
    standsInFor,
    storedBytes,
    storeBytesMax,
    fullInMs,
    oneCopySinceMs: chosen.witness.oneCopySinceMs || null,
    ...(own?.witness?.diskFault && { diskFault: own.witness.diskFault }),
    text: state === "called" || state === "full" ? stores : idle[state],
    risks: describeWitnessRisks(chosen, member),
    alarms,
  };
}

/** True if the servers that keep up could not store a write on enough disks without the witness. */
function hasTooFewServers({ members, witness }: Status): boolean {
  const servers = members.filter(({ id, voter }) => voter && id !== witness!.id);
  return servers.length <= COPIES_MIN || servers.length - witness!.standsInFor.length < COPIES_MIN;
}

/** Describes why the leader with this status rejects writes, or returns null if it accepts them. */
export function fullWitnessProblem(status: Status): string | null {
  const { role, witness } = status;
  if (role !== "leader" || witness?.isFull !== true || witness.standsInFor.length === 0) {
    return null;
  }
  if (!hasTooFewServers(status)) return null;
  const { standsInFor } = witness;
  return `writes fail, because the witness is full and ${formatNodeIds(standsInFor)} ` +
    `${isOrAre(standsInFor.length)} unreachable or behind`;
}

function oneCopyAlarm({ members, witness }: Status): WitnessAlarm {
  const node = members.find(({ voter }) => voter)!.id;
  const { oneCopySinceMs, isOneCopyOlder } = witness!;
  const time = new Date(oneCopySinceMs).toISOString().slice(0, 16).replace("T", " ");
  const writes = oneCopySinceMs === 0
    ? "the latest writes"
    : `all writes since ${time} UTC${isOneCopyOlder ? " or earlier" : ""}`;
  const message = `${NOTE_PREFIXES["one_copy"]}only node ${node} has all the data: losing its ` +
    `disk would lose ${writes}`;
  return { name: "one_copy", node, message };
}

function describeWitnessRisks(status: Status, member: Status["members"][number]): string[] {
  const { members, witness } = status;
  const voters = members.filter(({ voter }) => voter);
  // A non-voting witness is no risk if it is reachable or the number of voters is odd.
  if (!member.voter && (member.reachable || voters.length % 2 === 1)) return [];
  const missing = voters.filter(({ reachable }) => !reachable).map(({ id }) => id);
  const margin = Math.floor((voters.length - 1) / 2) - missing.length;
  if (!member.reachable) {
    const cost = margin === 0 ? ": if a server fails, writes become unavailable" : "";
    return [`the witness is unreachable${cost}`];
  }
  const fullWitness = fullWitnessProblem(status);
  if (fullWitness !== null) return [fullWitness];
  const are = (ids: readonly NodeId[]): string => `${formatNodeIds(ids)} ${isOrAre(ids.length)}`;
  if (margin === 0) {
    return [`${are(missing)} unreachable and the witness is active: one more failure stops writes`];
  }
  const { standsInFor } = witness!;
  if (margin < 0 || standsInFor.length === 0) return [];
  return [`${are(standsInFor)} behind, so the witness is active`];
}

/** Returns a sentence for each witness problem, the most serious first. */
export function witnessProblems(view: WitnessView | null): string[] {
  return view === null ? [] : [...view.alarms.map(({ message }) => message), ...view.risks];
}

/**
 * Derives the state of the witness from the leader's membership. Returns null if there is no
 * witness.
 */
export function witnessFromMembership(
  { leaderId, term, members, witness }: Membership,
): WitnessView | null {
  return witnessFromStatuses([{
    nodeId: leaderId,
    role: "leader",
    term,
    members,
    witness,
    commitIndex: 0,
  }]);
}

/** Returns the fields of the view for JSON output. */
export function witnessFields({ text: _, alarms, ...fields }: WitnessView): JsonObject {
  return { ...fields, alarms: alarms.map((alarm) => ({ ...alarm })) };
}
