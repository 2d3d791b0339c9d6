/**
 * The merger of the events that the members of a cluster remember into one sequence. Each tells
 * what it saw, with how long ago that was, so that a clock that is wrong puts nothing out of order;
 * several tell the same.
 *
 * @module
 */
import { formatSize } from "../../core/config/units.ts";
import type {
  Address,
  Format,
  Index,
  JsonObject,
  MachineVersion,
  NodeId,
  Term,
} from "../../base/types.ts";
import type { EventsAnswer, ToldEvent } from "../../core/wire/messages/client_messages.ts";

/** Something that happened, as it is printed. */
export interface ClusterEvent {
  /** When, by the clock of this machine. */
  readonly timeMs: number;
  /** One word for programs. */
  readonly event: string;
  /** For people. */
  readonly message: string;
  /** What belongs to it. */
  readonly fields: JsonObject;
}

/** True if the event is reported as an alarm. */
export function isAlarm({ event }: Pick<ClusterEvent, "event">): boolean {
  return event === "alarm" || event === "one_copy" || event === "witness_filling";
}

/** An event of one node, with its time. */
interface NodeEvent extends Pick<ToldEvent, "number" | "name" | "message"> {
  readonly timeMs: number;
  readonly nodeId: NodeId;
  readonly details: Details;
}

/** What the nodes of this version say with their events; each has some of it. */
interface Details extends JsonObject {
  readonly term?: Term;
  readonly leader?: NodeId;
  readonly peer?: NodeId;
  readonly node?: NodeId;
  readonly reason?: string;
  readonly version?: string;
  readonly bytes?: number;
  readonly index?: Index;
  readonly stuck?: boolean;
  /** Where old files were put. */
  readonly aside?: string;
  readonly machineVersion?: MachineVersion;
}

/** The members as they were from an entry on. */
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

/** By how much a node's clock may differ from the one here, with the journey of its answer. */
const CLOCK_DIFFERENCE_MS_MAX = 500;

type Told = Omit<ClusterEvent, "timeMs">;

/** Puts in order what several nodes tell, and says each thing once. */
export class EventMerger {
  #waiting: NodeEvent[] = [];
  #term: Term = 0;
  #machineVersion: MachineVersion = 0;
  #members: KnownMembers | null = null;
  /** The nodes that know no leader, those that others lost, and the alarms that were told. */
  readonly #leaderless = new Set<NodeId>();
  readonly #lost = new Set<NodeId>();
  readonly #alarms = new Set<string>();
  /** What the voters were last said to wait for: each new leader says it again. */
  #votersWait: string | undefined = undefined;

  /** Takes what a node has answered at this time of day. */
  add({ nodeId, events }: EventsAnswer, nowMs: number): void {
    for (const { number, name, message, ageMs, details } of events) {
      // The number is the time of day there, which log lines have as well.
      const isInStep = Math.abs(nowMs - ageMs - number) <= CLOCK_DIFFERENCE_MS_MAX;
      const timeMs = isInStep ? number : nowMs - ageMs;
      this.#waiting.push({ nodeId, number, name, message, timeMs, details: JSON.parse(details) });
    }
  }

  /** What has happened up to this time and was not taken before, in order. */
  take(untilMs = Infinity): ClusterEvent[] {
    const due = this.#waiting.filter(({ timeMs }) => timeMs <= untilMs);
    this.#waiting = this.#waiting.filter(({ timeMs }) => timeMs > untilMs);
    due.sort((a, b) => a.timeMs - b.timeMs || a.number - b.number);
    return due.flatMap((event) =>
      this.#tell(event).map((told) => ({ timeMs: event.timeMs, ...told }))
    );
  }

  #tell(event: NodeEvent): Told[] {
    const { name, nodeId, details } = event;
    switch (name) {
      case "leader":
        return this.#tellLeader(nodeId, details);
      case "no_leader":
        this.#leaderless.add(nodeId);
        if (this.#leaderless.size > 1) return [];
        return [ofNode(event, "has no leader")];
      case "members":
        // A node keeps no list that is very long.
        if (details["members"] === undefined) return [];
        return this.#tellMembers(details as unknown as KnownMembers);
      case "disconnected": {
        const peer = details.peer!;
        const isMember = this.#members?.members.some(({ id }) => id === peer) ?? true;
        if (this.#lost.has(peer) || !isMember) return [];
        this.#lost.add(peer);
        return [ofNode(event, `lost the connection to node ${peer}`)];
      }
      case "connected": {
        const peer = details.peer!;
        return this.#lost.delete(peer) ? [ofNode(event, `reconnected to node ${peer}`)] : [];
      }
      case "alarm":
        return this.#tellAlarm(details);
      case "one_copy":
      case "witness_filling":
        return [{ ...ofNode(event, ""), message: `ALARM: ${details.reason}` }];
      case "witness_called":
      case "witness_at_rest":
      case "witness_full":
      case "one_copy_ended":
      case "voter_replaced":
      case "spare_promoted":
      case "learner_removed":
      case "hold_kept":
      case "witness_removed":
        return [{ ...ofNode(event, ""), message: uncapitalized(event.message) }];
      case "voters_wait":
        if (details.reason === this.#votersWait) return [];
        this.#votersWait = details.reason;
        return [{ ...ofNode(event, ""), message: details.reason ?? event.message }];
      case "machine_version": {
        const { machineVersion = 0 } = details;
        if (machineVersion <= this.#machineVersion) return [];
        this.#machineVersion = machineVersion;
        const message = `the cluster now uses version ${machineVersion} of the state machine`;
        return [{ event: name, message, fields: details }];
      }
      default:
        return [ofNode(event, describe(event))];
    }
  }

  #tellAlarm(fields: Details): Told[] {
    const { node, index, reason, stuck = false } = fields;
    const isNew = (key: string): boolean => !this.#alarms.has(key) && !!this.#alarms.add(key);
    if (!isNew(`${node} ${index}`)) return [];
    const what = !stuck
      ? reason
      : isNew(`stuck ${index}`)
      ? `node ${node} is stuck. ${reason}`
      : `node ${node} is stuck at entry ${index} too`;
    return [{ event: "alarm", message: `ALARM: ${what}`, fields }];
  }

  /** There is one leader a term (§5.2): whoever speaks of it first is believed. */
  #tellLeader(nodeId: NodeId, { term = 0, leader = nodeId }: Details): Told[] {
    this.#leaderless.delete(nodeId);
    if (term <= this.#term) return [];
    this.#term = term;
    this.#leaderless.clear();
    const message = `node ${leader} became leader, term ${term}`;
    return [{ event: "leader", message, fields: { leader, term } }];
  }

  #tellMembers(now: KnownMembers): Told[] {
    const before = this.#members;
    if (before !== null && now.index <= before.index) return [];
    this.#members = now;
    if (votersOf(before) !== votersOf(now)) this.#votersWait = undefined;
    if (before !== null) return changesBetween(before, now);
    const ids = now.members.map(({ id }) => id).join(", ");
    const message = `the members are ${now.members.length === 1 ? "node" : "nodes"} ${ids}`;
    return [{ event: "members", message, fields: now }];
  }
}

function uncapitalized(sentence: string): string {
  return sentence.replace(/^./, (first) => first.toLowerCase());
}

function votersOf(known: KnownMembers | null): string {
  return known?.members.filter(({ voter }) => voter).map(({ id }) => id).join() ?? "";
}

/** An event that concerns the node that tells it. */
function ofNode({ name: event, nodeId: node, details }: NodeEvent, what: string): Told {
  return { event, message: `node ${node} ${what}`, fields: { node, ...details } };
}

/** What a node did, behind its name. */
function describe({ name, message, details }: NodeEvent): string {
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
      // A newer node knows more kinds.
      return `reports: ${message}${reason === undefined ? "" : `: ${reason}`}`;
  }
}

/** What became of the members from one configuration to a later one. */
function changesBetween(before: KnownMembers, now: KnownMembers): Told[] {
  const { index } = now;
  const told: Told[] = [];
  const tell = (event: string, { id, address, voter }: KnownMember, what: string): void => {
    const fields = { member: id, address, voter, index };
    told.push({ event, message: `node ${id} ${what}`, fields });
  };
  const past = new Map(before.members.map((member) => [member.id, member]));
  for (const member of now.members) {
    const { id, address, voter } = member;
    const former = past.get(id);
    past.delete(id);
    if (former === undefined) {
      const kind = member.witness ? ", as the witness" : member.spare ? ", as a spare" : null;
      const how = kind ?? (voter ? "" : ", without a vote");
      tell("member_added", member, `at ${address} was added to the cluster${how}`);
      continue;
    }
    if (former.address !== address) {
      tell("member_moved", member, `changed its address to ${address}`);
    }
    const wasDrained = before.drained.includes(id);
    if (voter && !former.voter) {
      if (wasDrained) tell("undrained", member, "is no longer drained: it is a voter again");
      else tell("member_promoted", member, "became a voter");
    } else if (!voter && now.drained.includes(id) && !wasDrained) {
      tell("drained", member, "is drained: it has no vote until it is undrained");
    } else if (member.spare && wasDrained && !now.drained.includes(id)) {
      tell("undrained", member, "is no longer drained: it is a spare again");
    } else if (!voter && former.voter) tell("member_demoted", member, "is no longer a voter");
  }
  for (const member of past.values()) {
    tell("member_removed", member, "was removed from the cluster");
  }
  const { format } = now;
  if (format > before.format) {
    const message = `the cluster was upgraded to data format ${format}`;
    told.push({ event: "format", message, fields: { format, index } });
  }
  return told;
}
