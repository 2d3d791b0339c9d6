/**
 * One picture of the cluster out of what its members say of themselves.
 *
 * @module
 */
import { OTHER_CODE_FIX, stuckMessage } from "../../advice.ts";
import type { MemberStatus } from "../../client/administration/ask_every_member.ts";
import {
  alarmMessages,
  differenceAlarms,
  stuckEntries,
  type StuckEntry,
} from "../../client/administration/cluster_alarms.ts";
import {
  isWitnessNote,
  viewWitness,
  type WitnessView,
} from "../../client/administration/witness_view.ts";
import { heardLeader } from "../../client/connections/heard_leader.ts";
import { namedNodes } from "../../counted.ts";
import { DeniedError } from "../../errors.ts";
import { offersRetirement } from "../../client/administration/fork_advice.ts";
import { type Address, FORMAT_MIN, type NodeId } from "../../types.ts";
import {
  type Alarm,
  alarmOf,
  type FormatWait,
  isOfWitness,
  lagOf,
  type NodeStatus,
  type StatusMember,
} from "../../wire/messages/node_status.ts";
import { denialAdvice } from "../errors/denial_advice.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { describeFailure, unanswered } from "../errors/unanswered.ts";
import { type MachineView, viewMachine } from "./machine_view.ts";

/** What a member does, as far as anybody knows. */
export type MemberRole = NodeStatus["role"] | "unknown";

/** A member in the picture. */
export interface MemberView {
  readonly id: NodeId;
  readonly address: Address;
  readonly role: MemberRole;
  readonly voter: boolean;
  /** A learner that becomes a voter once it has caught up. */
  readonly promotion: boolean;
  /** A learner that may be given a vote where one is lacking. */
  readonly isSpare: boolean;
  /** Whether it is in the configuration; a node that waits to be taken in is not. */
  readonly isMember: boolean;
  /** It has the place of a voter, and no vote before the cluster has taken it in (again). */
  readonly isWaiting: boolean;
  /** Whether it answered this client, and the leader, if there is one, has a connection to it. */
  readonly reachable: boolean;
  /** What is wrong with it, in words, or null. */
  readonly trouble: string | null;
  /** The last entry that is known to be in its log; null where nobody knows. */
  readonly matchIndex: number | null;
  /** How many entries it is behind the leader; null where nobody knows. */
  readonly lag: number | null;
  /** How many committed entries it has not applied; null if unknown, and for a witness. */
  readonly applyLag: number | null;
  /** The last entry that its newest snapshot covers, 0 for none; null where nobody knows. */
  readonly snapshotIndex: number | null;
  readonly version: string;
}

/** The cluster. */
export interface ClusterView {
  readonly cluster: string;
  readonly clusterId: string;
  readonly leader: { readonly id: NodeId; readonly address: Address } | null;
  /** Whether any node knows a leader, which this client need not reach. */
  readonly isLed: boolean;
  readonly term: number;
  readonly commitIndex: number;
  /** The index of the configuration in effect. */
  readonly configurationIndex: number;
  /** A change of the voters is under way. */
  readonly joint: boolean;
  /** The member that the leader is handing leadership to, or null. */
  readonly transferTarget: NodeId | null;
  readonly members: readonly MemberView[];
  /** What the members want people to know, and who does not reach whom. */
  readonly notes: readonly string[];
  /** Who answers without an id, and what it waits for: a sentence each. */
  readonly newcomers: readonly string[];
  /** What somebody must act upon: each once, whoever raises it. */
  readonly alarms: readonly Alarm[];
  /** The same for people, with one for each entry of `stuck` at the end. */
  readonly alarmMessages: readonly string[];
  /** The witness; its alarms are among the messages, and not among `alarms`. Null for none. */
  readonly witness: WitnessView | null;
  /** The entries at which nodes are stuck. */
  readonly stuck: readonly StuckEntry[];
  /** What takes nothing from the health: each once, with the nodes that say it. */
  readonly warnings: readonly string[];
  /** The versions of the state machine; null where it says none. */
  readonly machine: MachineView | null;
  /** How many voters there are, and how many of them answered and have a vote. */
  readonly voters: { readonly count: number; readonly reachable: number; readonly needed: number };
  /** How long ago a majority confirmed the leader, in milliseconds; null without a leader. */
  readonly leaderContactAgeMs: number | null;
  /** The format of the data, and which members keep the cluster from the next one, and why. */
  readonly format: number;
  readonly formatWaits: readonly FormatWait[];
  /** The learners that gave their vote away for a while. */
  readonly drained: readonly NodeId[];
}

/** The failure where no member answers. */
function nobodyAnswered(statuses: readonly MemberStatus[]): CommandFailure {
  const denied = statuses.some(({ error }) => error instanceof DeniedError);
  const why = statuses.map(({ address, failure }) => `${address}  ${describeFailure(failure)}`);
  const { what, fix } = unanswered(statuses.map(({ failure }) => failure?.code));
  return new CommandFailure(
    denied ? "refused by every endpoint" : what,
    {
      exit: denied ? ExitCode.denied : ExitCode.unreachable,
      why,
      fix: denied ? denialAdvice(statuses.map(({ failure }) => failure?.reasonCode)) : fix,
      isRetryable: !denied,
    },
  );
}

/** The answer to believe: the leader of the highest term, else the highest term that was seen. */
function chooseAnswer(answers: readonly NodeStatus[]): NodeStatus {
  const rank = ({ role, term, commitIndex }: NodeStatus): readonly number[] => [
    term,
    role === "leader" ? 1 : 0,
    commitIndex,
  ];
  return answers.reduce((best, candidate) => {
    const difference = rank(candidate)
      .map((value, position) => value - rank(best)[position]!)
      .find((value) => value !== 0);
    return (difference ?? 0) > 0 ? candidate : best;
  });
}

/** What keeps a member from doing its part, or null. */
function troubleOf(
  { id, address, voter, reachable }: StatusMember,
  { own, chosen }: { own: NodeStatus | undefined; chosen: NodeStatus },
): string | null {
  const learner = chosen.spares?.includes(id) ? "spare" : "learner";
  const kind = id === chosen.witness?.id ? "witness" : voter ? "voter" : learner;
  const name = `${kind} ${id} at ${address}`;
  if (own === undefined) {
    const heir = chosen.members.find((one) =>
      one.id !== id && one.address === address && one.reachable
    );
    return `${name} does not answer${heir ? `: node ${heir.id} has its address now` : ""}`;
  }
  if (voter && isWaiting(own, chosen)) return `${name} waits to be taken in: it has no vote yet`;
  if (chosen.role !== "leader" || id === chosen.nodeId) return null;
  if (!reachable) {
    // One that went back to its older program meanwhile is refused, and cannot say why.
    const guess = own.format < chosen.format
      ? `: does it run an older raft? the data have format ${chosen.format}, upgrade it`
      : "";
    return `${name} answers, but leader ${chosen.nodeId} has no connection to it${guess}`;
  }
  return own.leaderId === chosen.nodeId
    ? null
    : `${name} is a ${own.role} that does not follow leader ${chosen.nodeId}`;
}

/** Whether a node has none of the configurations that others have: it has no vote then. */
function isWaiting(own: NodeStatus, chosen: NodeStatus): boolean {
  return own.configurationIndex === 0 && chosen.configurationIndex > 0;
}

/** A member of the configuration, joined with what it says itself. */
function viewMember(
  member: StatusMember,
  { own, chosen }: { own: NodeStatus | undefined; chosen: NodeStatus },
): MemberView {
  const isLed = chosen.role === "leader";
  const matchIndex = member.id === chosen.nodeId
    ? chosen.lastIndex
    : isLed
    ? member.matchIndex
    : own?.lastIndex ?? null;
  return {
    id: member.id,
    address: member.address,
    role: own?.role ?? "unknown",
    isMember: true,
    voter: member.voter,
    isWaiting: member.voter && own !== undefined && isWaiting(own, chosen),
    promotion: chosen.promotions.includes(member.id),
    isSpare: chosen.spares?.includes(member.id) ?? false,
    reachable: own !== undefined && (!isLed || member.reachable),
    trouble: troubleOf(member, { own, chosen }),
    matchIndex,
    lag: isLed && matchIndex !== null ? lagOf(chosen, { id: member.id, matchIndex }) : null,
    applyLag: isLed && own !== undefined && !isOfWitness(own)
      ? Math.max(0, chosen.commitIndex - own.appliedIndex)
      : null,
    snapshotIndex: member.id === chosen.witness?.id ? null : own?.snapshotIndex ?? null,
    version: own?.version ?? member.version,
  };
}

/** A node that answered and is in nobody's configuration: one that waits to be taken in. */
function viewStranger(answer: NodeStatus, address: Address): MemberView {
  const { nodeId: id, role, lastIndex: matchIndex, snapshotIndex, version } = answer;
  const unknown = { promotion: false, isWaiting: false, lag: null, applyLag: null, trouble: null };
  const none = { isMember: false, isSpare: false, voter: false, ...unknown };
  return { id, address, role, reachable: true, matchIndex, snapshotIndex, version, ...none };
}

/**
 * The picture that the answers give. Throws a {@linkcode CommandFailure} where nobody answered.
 *
 * @param statuses What each member said, or why it said nothing.
 */
export function viewCluster(statuses: readonly MemberStatus[]): ClusterView {
  const answers = statuses.flatMap(({ status }) => status === null ? [] : [status]);
  if (answers.length === 0) throw nobodyAnswered(statuses);
  const chosen = chooseAnswer(answers);
  const byId = new Map(answers.map((answer) => [answer.nodeId, answer]));
  const members = chosen.members.map((member) =>
    viewMember(member, { own: byId.get(member.id), chosen })
  );
  const strangers = statuses.flatMap(({ status, address }) =>
    status !== null && !members.some(({ id }) => id === status.nodeId)
      ? [viewStranger(status, address)]
      : []
  );
  const voters = members.filter(({ voter }) => voter);
  const leading = chosen.role === "leader" ? chosen : null;
  const leaderAddress = members.find(({ id }) => id === chosen.nodeId)?.address ??
    chosen.leaderAddress;
  return {
    cluster: chosen.clusterName,
    clusterId: chosen.clusterId,
    leader: leading === null ? null : { id: leading.nodeId, address: leaderAddress },
    isLed: answers.some((answer) => heardLeader(answer) !== 0),
    term: Math.max(...answers.map(({ term }) => term)),
    commitIndex: Math.max(...answers.map(({ commitIndex }) => commitIndex)),
    members: [...members, ...strangers].sort((a, b) => a.id - b.id),
    configurationIndex: chosen.configurationIndex,
    joint: chosen.joint,
    transferTarget: chosen.successor,
    notes: [
      // Somebody is there who is not meant, be it in the place of a member.
      ...statuses.flatMap(({ error }) => error instanceof DeniedError ? [error.message] : []),
      ...answers.flatMap(({ nodeId, notes, warnings = [] }, at) =>
        notes.filter((note) => !warnings.includes(note) && !isWitnessNote(note))
          .filter((note) => !repeatsFork(note, answers.slice(0, at)))
          .map((note) => `node ${nodeId}: ${note}`)
      ),
      ...silentLeader(chosen, answers),
      ...deadLinks(chosen, answers),
      ...otherMachines(chosen, answers),
    ],
    newcomers: statuses.flatMap(({ address, failure }) => {
      const waits = failure?.code === "uninitialized" ? failure.detail : null;
      return waits === null ? [] : [`the node at ${address} has no id yet: ${waits}`];
    }),
    ...viewAlarms(answers),
    warnings: uniqueWarnings(answers),
    machine: viewMachine(chosen, answers),
    // A node of an older program says nothing of formats, and has the first one.
    format: chosen.configurationIndex === 0 ? 0 : Math.max(chosen.format, FORMAT_MIN),
    formatWaits: chosen.formatWaits,
    drained: chosen.drained,
    voters: {
      count: voters.length,
      reachable: voters.filter((voter) => voter.reachable && !voter.isWaiting).length,
      needed: Math.floor(voters.length / 2) + 1,
    },
    leaderContactAgeMs: leading?.leaderContactAgeMs ?? null,
  };
}

/** The version of the program, and behind a `+` the state machine of the user's own. */
function machineOf({ version }: NodeStatus): { readonly program: string; readonly name: string } {
  const [program = "", name = "the key-value store"] = version.split("+");
  return { program, name };
}

/** The members that run another state machine than the one whose word counts. */
function otherMachines(chosen: NodeStatus, answers: readonly NodeStatus[]): string[] {
  if (isOfWitness(chosen)) return [];
  const right = machineOf(chosen);
  return answers.filter((answer) => !isOfWitness(answer)).flatMap((answer) => {
    const { program, name } = machineOf(answer);
    // Programs that use the library name their versions as they like.
    if (program !== right.program || name === right.name) return [];
    // Nodes that tell their code compare it themselves, and older ones sum it up in another way.
    const told = [answer, chosen].filter(({ code }) => code !== undefined).length;
    const fileOf = (name: string): string => name.replace(/\.[0-9a-f]{8}$/, "");
    if (told === 2 || told === 1 && fileOf(name) === fileOf(right.name)) return [];
    return `node ${answer.nodeId} runs ${name}, and node ${chosen.nodeId} ${right.name}: their ` +
      "states differ unless both do the same; start all with the same --state-machine";
  });
}

/**
 * The members that answer here and do not reach each other. Between followers nobody misses such a
 * connection until the leader fails, and then they may not agree on another one.
 */
function deadLinks(chosen: NodeStatus, answers: readonly NodeStatus[]): string[] {
  // Whom the leader does not reach is in trouble, which is told with the member.
  const members = answers.filter((answer) =>
    answer.configurationIndex > 0 && chosen.members.some(({ id }) => id === answer.nodeId) &&
    !(chosen.role === "leader" && misses(chosen, answer))
  ).sort((one, other) => one.nodeId - other.nodeId);
  const notes: string[] = [];
  for (const [position, one] of members.entries()) {
    for (const other of members.slice(position + 1)) {
      const [from, to] = misses(one, other) ? [one, other] : [other, one];
      if (!misses(from, to)) continue;
      const who = misses(to, from)
        ? `nodes ${from.nodeId} and ${to.nodeId} have no connection to each other`
        : `node ${from.nodeId} has no connection to node ${to.nodeId}`;
      notes.push(`${who}, though both answer here: see to the network between them`);
    }
  }
  return notes;
}

/** Whether a node says that it has no connection to another member. */
function misses(from: NodeStatus, to: NodeStatus): boolean {
  return from.members.some(({ id, reachable }) => id === to.nodeId && !reachable);
}

/** Each alarm once, with all that anybody knows of it. */
function viewAlarms(
  answers: readonly NodeStatus[],
): Pick<ClusterView, "alarms" | "alarmMessages" | "stuck" | "witness"> {
  const stuck = stuckEntries(answers);
  const ofStuck = stuck.flatMap(({ nodes, index, ...entry }) =>
    nodes.map((nodeId) => ({ nodeId, index, message: stuckMessage([nodeId], entry) }))
  );
  const alarms = [...differenceAlarms(answers), ...ofStuck].map(alarmOf);
  const witness = viewWitness(answers);
  const ofWitness = witness?.alarms.map(({ message }) => message) ?? [];
  return { alarms, alarmMessages: [...ofWitness, ...alarmMessages(answers)], stuck, witness };
}

/** The way out that several warnings end with is told once, behind them. */
function uniqueWarnings(answers: readonly NodeStatus[]): string[] {
  const sorted = [...answers].sort((a, b) => a.nodeId - b.nodeId);
  const all = [...new Set(sorted.flatMap(({ warnings = [] }) => warnings))];
  const ending = `; ${OTHER_CODE_FIX}`;
  const told = all.map((warning) => {
    const tellers = sorted.filter(({ warnings }) => warnings?.includes(warning));
    return `${namedNodes(tellers.map(({ nodeId }) => nodeId))}: ${warning.replace(ending, "")}`;
  });
  return all.some((warning) => warning.endsWith(ending)) ? [...told, OTHER_CODE_FIX] : told;
}

/** Whether a node is stuck at an entry. */
export function isStuck({ stuck }: Pick<ClusterView, "stuck">, id: NodeId): boolean {
  return stuck.some(({ nodes }) => nodes.includes(id));
}

/** What a member does, in a few words: `follower`, `witness, at rest`. */
export function roleOf(
  { witness }: Pick<ClusterView, "witness">,
  { id, role, isSpare }: Pick<MemberView, "id" | "role" | "isSpare">,
): string {
  if (isSpare) return "spare";
  if (id !== witness?.id) return role;
  return `witness, ${role === "leader" ? "hands leadership over" : witness.text}`;
}

/** Whether a member votes, in a word: `soon` for one that will once it has caught up or come in. */
export function voteOf(
  { voter, isWaiting, promotion }: Pick<MemberView, "voter" | "isWaiting" | "promotion">,
): string {
  if (isWaiting || promotion) return "soon";
  return voter ? "yes" : "no";
}

/** Names a leader that a node hears and this client does not, as behind a load balancer. */
function silentLeader(chosen: NodeStatus, answers: readonly NodeStatus[]): string[] {
  const { role, nodeId } = chosen;
  const leaderId = heardLeader(chosen);
  const isHeard = answers.some((answer) => answer.nodeId === leaderId);
  if (role === "leader" || leaderId === 0 || isHeard) return [];
  return [`node ${nodeId} follows leader ${leaderId}, which does not answer here`];
}

/** What the leader is doing to the members or to its leadership, a sentence each. */
export function changesUnderWay(view: ClusterView): string[] {
  const { joint, transferTarget, format, formatWaits, drained } = view;
  return [
    ...formatWaits.map(({ id, reason }) => `format ${format + 1} waits for node ${id}: ${reason}`),
    ...drained.map(drainedNote),
    ...(joint ? ["a change of the voters is under way"] : []),
    ...(transferTarget === null ? [] : [`leadership is being handed to node ${transferTarget}`]),
  ];
}

/** What brings the cluster back where too few voters answer for a leader; else nothing. */
export function quorumFix({ isLed, voters, members, configurationIndex }: ClusterView): string[] {
  if (isLed || configurationIndex === 0 || voters.reachable >= voters.needed) return [];
  const away = members.filter(({ voter, reachable, isWaiting }) =>
    voter && (!reachable || isWaiting)
  ).map(({ id }) => id);
  const lacking = voters.needed - voters.reachable;
  const whom = `${lacking < away.length ? `${lacking} of ` : ""}${namedNodes(away)}`;
  return [
    `start ${whom} with ${lacking === 1 ? "its" : "their"} data: without a leader nobody is ` +
    "replaced, and an empty node gets no vote",
    "only if those disks are gone for good, stop the nodes that have data, and compare them: " +
    "raft recover plan DIR…",
  ];
}

/** Says of a drained node what ends that. */
export function drainedNote(id: NodeId): string {
  return `node ${id} is drained: it has no vote until raft undrain ${id}`;
}

/** Every node reports a fork in several lines. One report for each fork is enough. */
function repeatsFork(note: string, earlier: readonly NodeStatus[]): boolean {
  return earlier.some(({ forkedClusterIds = [] }) =>
    forkedClusterIds.some((id) => offersRetirement(note, id))
  );
}
