/**
 * Merges the events of all members into one ordered sequence, and removes duplicates.
 *
 * Each node reports the age of its events, so a wrong clock on a node does not affect the order.
 *
 * @module
 */
import { formatSize } from "../../base/text/units.ts";
import type {
  Address,
  Format,
  Index,
  JsonObject,
  MachineVersion,
  NodeId,
  Term,
} from "../../base/types.ts";
import type { EventsResponse, WireEvent } from "../../wire/messages/client_messages.ts";
import { RECOVERY_EVENTS, recoveryKey } from "../../base/recovery_record.ts";

export interface ClusterEvent {
  /** The time of the event on the local wall clock. */
  readonly timeMs: number;
  /** The machine-readable event name, such as `leader`. */
  readonly event: string;
  readonly message: string;
  readonly fields: JsonObject;
}

function isRecovery({ name }: NodeEvent): boolean {
  return RECOVERY_EVENTS.some((event) => event === name);
}

export function isAlarm({ event }: Pick<ClusterEvent, "event">): boolean {
  return event === "alarm" || event === "one_copy" || event === "witness_filling";
}

/** An event as one node reported it, with its time on the local clock. */
interface NodeEvent extends Pick<WireEvent, "number" | "name" | "message"> {
  readonly timeMs: number;
  readonly nodeId: NodeId;
  readonly details: EventDetails;
}

/** The known detail fields of events. Each kind of event has only some of them. */
interface EventDetails extends JsonObject {
  readonly term?: Term;
  readonly leader?: NodeId;
  readonly peer?: NodeId;
  readonly node?: NodeId;
  readonly reason?: string;
  readonly version?: string;
  readonly bytes?: number;
  readonly index?: Index;
  readonly stuck?: boolean;
  /** The directory to which the old files were moved. */
  readonly aside?: string;
  readonly machineVersion?: MachineVersion;
}

/** The cluster configuration that took effect at log entry `index`. */
interface KnownMembers extends JsonObject {
  readonly index: Index;
  readonly members: readonly KnownMember[];
  readonly drained: readonly NodeId[];
  readonly format: Format;
}

interface KnownMember extends JsonObject {
  readonly id: NodeId;
  readonly address: Address;
  readonly voter: boolean;
  readonly witness?: true;
  readonly spare?: true;
}

/**
 * A node's own timestamp is used if it differs from the local estimate by at most this much. The
 * difference includes the network delay.
 */
const CLOCK_DIFFERENCE_MS_MAX = 500;

type UntimedClusterEvent = Omit<ClusterEvent, "timeMs">;

export class EventMerger {
  #bufferedEvents: NodeEvent[] = [];
  #lastReportedTerm: Term = 0;
  #lastElectionTerm: Term = 0;
  /** The terms for which the leader's own report of its election is buffered. */
  readonly #electedTerms = new Set<Term>();
  #machineVersion: MachineVersion = 0;
  #members: KnownMembers | null = null;
  /** Every member reports each recovery. These are the reports that were taken for them. */
  readonly #recoveryReports = new Map<string, NodeEvent>();
  /** This set and the next two suppress duplicate reports. */
  readonly #leaderlessNodes = new Set<NodeId>();
  readonly #disconnectedNodes = new Set<NodeId>();
  readonly #reportedAlarms = new Set<string>();
  /** The reason of the last `voters_wait` event, which each new leader repeats. */
  #votersWaitReason: string | undefined = undefined;

  /** `nowMs` is the wall-clock time at which the response arrived. */
  add({ nodeId, events }: Pick<EventsResponse, "nodeId" | "events">, nowMs: number): void {
    for (const { number, name, message, ageMs, details } of events) {
      // The event number is the node's wall-clock time. Prefer it, because it matches the node's
      // log.
      const isInSync = Math.abs(nowMs - ageMs - number) <= CLOCK_DIFFERENCE_MS_MAX;
      const timeMs = isInSync ? number : nowMs - ageMs;
      const event = { nodeId, number, name, message, timeMs, details: JSON.parse(details) };
      const { term, leader = nodeId }: EventDetails = event.details;
      if (name === "leader" && leader === nodeId) this.#electedTerms.add(term ?? 0);
      if (!isRecovery(event) || this.#addOrMergeRecovery(event)) this.#bufferedEvents.push(event);
    }
  }

  /** Merges a repeated report into the first one. The report with the highest index prevails. */
  #addOrMergeRecovery(event: NodeEvent): boolean {
    const key = recoveryKey({ event: event.name, clusterId: event.details["clusterId"] });
    const first = this.#recoveryReports.get(key);
    if (first === undefined) this.#recoveryReports.set(key, event);
    else {
      const isHigher = (event.details.index ?? -1) > (first.details.index ?? -1);
      const [best, other] = isHigher ? [event, first] : [first, event];
      Object.assign(first, best, { details: { ...other.details, ...best.details } });
    }
    return first === undefined;
  }

  /** Removes and returns the buffered events up to `untilMs`, oldest first. */
  take(untilMs = Infinity): ClusterEvent[] {
    const due = this.#bufferedEvents.filter(({ timeMs }) => timeMs <= untilMs);
    this.#bufferedEvents = this.#bufferedEvents.filter(({ timeMs }) => timeMs > untilMs);
    due.sort((a, b) => a.timeMs - b.timeMs || a.number - b.number);
    return due.flatMap((event) =>
      this.#eventToReports(event).map((reports) => ({ timeMs: event.timeMs, ...reports }))
    );
  }

  #eventToReports(event: NodeEvent): UntimedClusterEvent[] {
    const { name, nodeId, details } = event;
    switch (name) {
      case "leader":
        return this.#reportLeader(nodeId, details);
      case "no_leader":
        this.#leaderlessNodes.add(nodeId);
        if (this.#leaderlessNodes.size > 1) return [];
        return [nodeReport(event, "has no leader")];
      case "members":
        // A node omits the member list from the event if the list is very long.
        if (details["members"] === undefined) return [];
        return this.#reportMembers(details as unknown as KnownMembers);
      case "disconnected": {
        const peer = details.peer!;
        const isMember = this.#members?.members.some(({ id }) => id === peer) ?? true;
        if (this.#disconnectedNodes.has(peer) || !isMember) return [];
        this.#disconnectedNodes.add(peer);
        return [nodeReport(event, `lost the connection to node ${peer}`)];
      }
      case "connected": {
        const peer = details.peer!;
        return this.#disconnectedNodes.delete(peer)
          ? [nodeReport(event, `reconnected to node ${peer}`)]
          : [];
      }
      case "alarm":
        return this.#reportAlarm(details);
      case "one_copy":
      case "witness_filling":
        return [{ ...nodeReport(event, ""), message: `ALARM: ${details.reason}` }];
      case "recovered":
      case "restored":
      case "retired":
      case "witness_called":
      case "witness_at_rest":
      case "witness_full":
      case "one_copy_ended":
      case "voter_replaced":
      case "spare_promoted":
      case "learner_removed":
      case "hold_kept":
      case "witness_removed":
        return [{ ...nodeReport(event, ""), message: uncapitalized(event.message) }];
      case "voters_wait":
        if (details.reason === this.#votersWaitReason) return [];
        this.#votersWaitReason = details.reason;
        return [{ ...nodeReport(event, ""), message: details.reason ?? event.message }];
      case "machine_version": {
        const { machineVersion = 0 } = details;
        if (machineVersion <= this.#machineVersion) return [];
        this.#machineVersion = machineVersion;
        const message = `the cluster now uses version ${machineVersion} of the state machine`;
        return [{ event: name, message, fields: details }];
      }
      default:
        return [nodeReport(event, describeEvent(event))];
    }
  }

  #reportAlarm(fields: EventDetails): UntimedClusterEvent[] {
    const { node, index, reason, stuck = false } = fields;
    const isNew = (key: string): boolean =>
      !this.#reportedAlarms.has(key) && !!this.#reportedAlarms.add(key);
    if (!isNew(`${node} ${index}`)) return [];
    const what = !stuck
      ? reason
      : isNew(`stuck ${index}`)
      ? `node ${node} is stuck. ${reason}`
      : `node ${node} is stuck at entry ${index} too`;
    return [{ event: "alarm", message: `ALARM: ${what}`, fields }];
  }

  /**
   * A term has at most one leader (§5.2), so the first report of each term is enough. Only the
   * leader knows when it was elected, so its report counts even if it arrives after a follower's.
   * A follower also reports an old leader after its own restart.
   */
  #reportLeader(
    nodeId: NodeId,
    { term = 0, leader = nodeId }: EventDetails,
  ): UntimedClusterEvent[] {
    this.#leaderlessNodes.delete(nodeId);
    const isElection = this.#electedTerms.delete(term);
    const isLateElection = isElection && term === this.#lastReportedTerm &&
      term > this.#lastElectionTerm;
    if (term <= this.#lastReportedTerm && !isLateElection) return [];
    this.#lastReportedTerm = term;
    if (!isLateElection) this.#leaderlessNodes.clear();
    if (!isElection) {
      const message = `node ${nodeId} follows node ${leader}, the leader of term ${term}`;
      return [{ event: "leader", message, fields: { leader, term, follower: nodeId } }];
    }
    this.#lastElectionTerm = term;
    const message = `node ${leader} became leader, term ${term}`;
    return [{ event: "leader", message, fields: { leader, term } }];
  }

  #reportMembers(now: KnownMembers): UntimedClusterEvent[] {
    const before = this.#members;
    if (before !== null && now.index <= before.index) return [];
    this.#members = now;
    if (joinVoterIds(before) !== joinVoterIds(now)) this.#votersWaitReason = undefined;
    if (before !== null) return reportMembershipChanges(before, now);
    const ids = now.members.map(({ id }) => id).join(", ");
    const message = `the members are ${now.members.length === 1 ? "node" : "nodes"} ${ids}`;
    return [{ event: "members", message, fields: now }];
  }
}

function uncapitalized(sentence: string): string {
  return sentence.replace(/^./, (first) => first.toLowerCase());
}

function joinVoterIds(known: KnownMembers | null): string {
  return known?.members.filter(({ voter }) => voter).map(({ id }) => id).join() ?? "";
}

function nodeReport(
  { name: event, nodeId: node, details }: NodeEvent,
  what: string,
): UntimedClusterEvent {
  return { event, message: `node ${node} ${what}`, fields: { node, ...details } };
}

function describeEvent({ name, message, details }: NodeEvent): string {
  const { version, index, bytes = 0, reason, aside } = details;
  switch (name) {
    case "started":
      return version ? `started, version ${version}` : "started";
    case "stopping":
      return "is stopping";
    case "failed":
      return `failed: ${reason}`;
    case "snapshot":
      return `took a snapshot up to index ${index}, ${formatSize(bytes)}`;
    case "snapshot_installed":
      return `received a snapshot up to index ${index}, ${formatSize(bytes)}`;
    case "disk_full":
      return "has no space for its log and rejects writes";
    case "disk_has_room":
      return "has space for its log again";
    case "came_back":
      return `rejoined with this new id because ${reason}; the old files are in ${aside}`;
    case "self_repair":
      return `has repaired its data directory (${reason}); the old files are in ${aside}`;
    default:
      // A newer node may send kinds of events that this version does not know.
      return `reports: ${message}${reason === undefined ? "" : `: ${reason}`}`;
  }
}

function reportMembershipChanges(before: KnownMembers, now: KnownMembers): UntimedClusterEvent[] {
  const { index } = now;
  const reports: UntimedClusterEvent[] = [];
  const report = (event: string, { id, address, voter }: KnownMember, what: string): void => {
    const fields = { member: id, address, voter, index };
    reports.push({ event, message: `node ${id} ${what}`, fields });
  };
  const past = new Map(before.members.map((member) => [member.id, member]));
  for (const member of now.members) {
    const { id, address, voter } = member;
    const former = past.get(id);
    past.delete(id);
    if (former === undefined) {
      const kind = member.witness ? ", as the witness" : member.spare ? ", as a spare" : null;
      const how = kind ?? (voter ? "" : ", without a vote");
      report("member_added", member, `at ${address} was added to the cluster${how}`);
      continue;
    }
    if (former.address !== address) {
      report("member_moved", member, `changed its address to ${address}`);
    }
    const wasDrained = before.drained.includes(id);
    if (voter && !former.voter) {
      if (wasDrained) report("undrained", member, "is no longer drained: it is a voter again");
      else report("member_promoted", member, "became a voter");
    } else if (!voter && now.drained.includes(id) && !wasDrained) {
      report("drained", member, "is drained: it has no vote until it is undrained");
    } else if (member.spare && wasDrained && !now.drained.includes(id)) {
      report("undrained", member, "is no longer drained: it is a spare again");
    } else if (!voter && former.voter) report("member_demoted", member, "is no longer a voter");
  }
  for (const member of past.values()) {
    report("member_removed", member, "was removed from the cluster");
  }
  const { format } = now;
  if (format > before.format) {
    const message = `the cluster was upgraded to data format ${format}`;
    reports.push({ event: "format", message, fields: { format, index } });
  }
  return reports;
}
