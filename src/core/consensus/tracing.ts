/**
 * Traces the state transitions of the core for a model checker. The format follows the state trace
 * of etcd-io/raft, so that its TLA+ specification can validate the trace. docs/internals/traces.md
 * lists the differences.
 *
 * If tracing is disabled, each transition costs only a null check.
 *
 * @module
 */
import type { Configuration, Index, Member, NodeId, Term } from "../../base/types.ts";
import type { Effects, Role } from "./effects.ts";
import type { AppendEntriesRequest, Message } from "./messages.ts";
import { allMembers } from "./quorum.ts";

/** The name of each traced message type, as it appears in the name of a transition. */
const RPC_NAMES = {
  MsgApp: "AppendEntriesRequest",
  MsgAppResp: "AppendEntriesResponse",
  MsgVote: "RequestVoteRequest",
  MsgVoteResp: "RequestVoteResponse",
  MsgSnap: "Snapshot",
} as const;

export type TransitionName =
  | "InitState"
  | "BecomeCandidate"
  | "BecomeFollower"
  | "BecomeLeader"
  | "Commit"
  | "Replicate"
  | "ChangeConf"
  | "ApplyConfChange"
  | "Ready"
  | "Sync"
  | `${"Send" | "Receive"}${(typeof RPC_NAMES)[keyof typeof RPC_NAMES]}`;

/** A message in the trace format. Node ids are decimal strings. */
export interface TransitionMessage {
  /** `MsgApp`, `MsgAppResp`, `MsgVote`, `MsgVoteResp` or `MsgSnap`. */
  readonly type: string;
  readonly term: Term;
  readonly from: string;
  readonly to: string;
  /**
   * The number of entries. For a received snapshot, its last index. For a sent snapshot, a lower
   * bound of its last index.
   */
  readonly entries: number;
  readonly logTerm: Term;
  /** `prevLogIndex`, `lastLogIndex` or `matchIndex`, depending on the message type. */
  readonly index: Index;
  readonly commit: Index;
  readonly vote: string;
  readonly reject: boolean;
  readonly rejectHint: Index;
}

interface TransitionProperties {
  /** For `Sync`: the last durable index on this node. */
  readonly durable?: Index;
  /** `ChangeConf` sets `changes`, and `ApplyConfChange` sets `newconf`. */
  readonly cc?: {
    readonly changes?: readonly { readonly nid: string; readonly action: string }[];
    readonly newconf?: readonly string[];
  };
}

/** One line of the trace. */
export interface Transition {
  readonly name: TransitionName;
  readonly nid: string;
  readonly state: { readonly term: Term; readonly vote: string; readonly commit: Index };
  readonly role: string;
  /** The index of the last entry, which may not be durable yet. */
  readonly log: Index;
  /** The voters and the old voters. The second list is empty unless the configuration is joint. */
  readonly conf: readonly [readonly string[], readonly string[]];
  readonly msg?: TransitionMessage;
  readonly prop?: TransitionProperties;
}

/** Receives the transitions of one core in order. It must not throw or call back into the core. */
export type Tracer = (transition: Transition) => void;

interface TracedState {
  readonly nodeId: NodeId;
  readonly currentTerm: Term;
  readonly votedFor: NodeId;
  readonly commitIndex: Index;
  readonly role: Role;
  readonly log: {
    readonly baseIndex: Index;
    readonly lastIndex: Index;
    readonly durableIndex: Index;
  };
  readonly membership: { readonly latest: { readonly configuration: Configuration } };
}

const ROLE_NAMES: { readonly [role in Role]: string } = {
  follower: "StateFollower",
  preCandidate: "StatePreCandidate",
  candidate: "StateCandidate",
  leader: "StateLeader",
};

export class Tracing {
  readonly #tracer: Tracer;
  readonly #state: TracedState;
  /** For each peer, the AppendEntries request whose entries the driver is still reading. */
  readonly #pendingAppendRequests = new Map<NodeId, AppendEntriesRequest>();
  /** True if this node has voted for itself, and the driver has not yet taken that effect. */
  #ownVoteDue = false;

  constructor(state: TracedState, tracer: Tracer) {
    this.#state = state;
    this.#tracer = tracer;
  }

  traceTransition(name: "InitState" | "BecomeFollower" | "BecomeLeader" | "Commit"): void {
    this.#emit(name);
  }

  /** As in etcd, the self-vote is a message from the node to itself. */
  becomeCandidate(): void {
    this.#emit("BecomeCandidate");
    this.#ownVoteDue = true;
    this.#emitSelfMessage("SendRequestVoteResponse", "MsgVoteResp");
  }

  /** Traces that the leader appended `count` entries that do not change the members. */
  replicate(count: number): void {
    for (let i = 0; i < count; i += 1) this.#emit("Replicate");
    this.leaderAppended();
  }

  /** Traces the acknowledgement that the leader sends to itself after an append, as in etcd. */
  leaderAppended(): void {
    const index = this.#state.log.lastIndex;
    this.#emitSelfMessage("SendAppendEntriesResponse", "MsgAppResp", index);
  }

  /** A leader traces a completed log sync as receiving its own acknowledgement. */
  synced(): void {
    const index = this.#state.log.durableIndex;
    if (this.#state.role === "leader") {
      this.#emitSelfMessage("ReceiveAppendEntriesResponse", "MsgAppResp", index);
    } else {
      this.#emit("Sync", { prop: { durable: index } });
    }
  }

  /**
   * As in etcd, nothing is traced if no member changes its role, such as when leaving a joint
   * configuration.
   */
  changeConf(before: Configuration): void {
    const now = this.#state.membership.latest.configuration;
    const changes = [];
    for (const { id } of allMembers({ ...before, votersOld: [] })) {
      if (!hasMember(now.voters, id) && !hasMember(now.learners, id)) {
        changes.push(tracedConfChange(id, "RemoveServer"));
      }
    }
    for (const { id } of now.voters) {
      if (!hasMember(before.voters, id)) changes.push(tracedConfChange(id, "AddNewServer"));
    }
    for (const { id } of now.learners) {
      if (!hasMember(before.learners, id)) changes.push(tracedConfChange(id, "AddLearner"));
    }
    if (changes.length > 0) this.#emit("ChangeConf", { prop: { cc: { changes } } });
  }

  /**
   * Traces that a configuration took effect, because of an append, a snapshot or a truncation. In
   * etcd, this happens when the entry is applied.
   */
  applyConfChange(): void {
    const newconf = memberIdStrings(this.#state.membership.latest.configuration.voters);
    this.#emit("ApplyConfChange", { prop: { cc: { changes: [], newconf } } });
  }

  ready(effects: Effects): void {
    const { hardState, logChanges, messagesNow, appliableIndex } = effects;
    const count = logChanges.length + messagesNow.length;
    if (count === 0 && hardState === null && appliableIndex === null) return;
    this.#emit("Ready");
    if (!this.#ownVoteDue) return;
    this.#ownVoteDue = false;
    if (this.#state.role !== "candidate") return;
    this.#emitSelfMessage("ReceiveRequestVoteResponse", "MsgVoteResp");
  }

  sent(to: NodeId, message: Message): void {
    const traced = toTracedMessage(message, this.#state.nodeId, to);
    if (traced !== null) this.#emit(`Send${RPC_NAMES[traced.type]}`, { msg: traced });
  }

  sending(to: NodeId, message: AppendEntriesRequest): void {
    this.#pendingAppendRequests.set(to, message);
  }

  /** Traces the request that was passed to `sending`, with the entries up to `lastIndex`. */
  sentEntries(to: NodeId, lastIndex: Index): void {
    const message = this.#pendingAppendRequests.get(to);
    if (message === undefined) return;
    this.#pendingAppendRequests.delete(to);
    const firstIndex = message.prevLogIndex + 1;
    const entries = { firstIndex, lastIndex, termRuns: [], configurations: [], source: null };
    this.sent(to, { ...message, entries });
  }

  /** The snapshot covers at least the compacted entries. */
  sendingSnapshot(to: NodeId): void {
    const { nodeId, currentTerm: term, log } = this.#state;
    const ends = { term, from: String(nodeId), to: String(to) };
    this.#emit("SendSnapshot", {
      msg: { ...MESSAGE_DEFAULTS, type: "MsgSnap", ...ends, entries: log.baseIndex },
    });
  }

  /** Call before the core processes the message. */
  received(from: NodeId, message: Message): void {
    const traced = toTracedMessage(message, from, this.#state.nodeId);
    if (traced !== null) this.#emit(`Receive${RPC_NAMES[traced.type]}`, { msg: traced });
  }

  /** Traces a synthetic message that an etcd node would send to itself. */
  #emitSelfMessage(
    name: TransitionName,
    type: "MsgAppResp" | "MsgVoteResp",
    index: Index = 0,
  ): void {
    const { nodeId, currentTerm: term } = this.#state;
    const id = String(nodeId);
    this.#emit(name, { msg: { ...MESSAGE_DEFAULTS, type, term, from: id, to: id, index } });
  }

  #emit(name: TransitionName, more: Pick<Transition, "msg" | "prop"> = {}): void {
    const { nodeId, currentTerm, votedFor, commitIndex, role, log, membership } = this.#state;
    const { voters, votersOld } = membership.latest.configuration;
    this.#tracer({
      name,
      nid: String(nodeId),
      state: { term: currentTerm, vote: String(votedFor), commit: commitIndex },
      role: ROLE_NAMES[role],
      log: log.lastIndex,
      conf: [memberIdStrings(voters), memberIdStrings(votersOld)],
      ...more,
    });
  }
}

const MESSAGE_DEFAULTS = {
  entries: 0,
  logTerm: 0,
  index: 0,
  commit: 0,
  vote: "0",
  reject: false,
  rejectHint: 0,
};

type TracedMessage = TransitionMessage & { readonly type: keyof typeof RPC_NAMES };

/** Returns null for messages that etcd does not trace. */
function toTracedMessage(message: Message, sender: NodeId, receiver: NodeId): TracedMessage | null {
  const from = String(sender);
  const to = String(receiver);
  const common = { ...MESSAGE_DEFAULTS, term: message.term, from, to };
  switch (message.type) {
    case "appendEntriesRequest": {
      const { entries, prevLogIndex: index, prevLogTerm: logTerm, leaderCommit } = message;
      const count = entries === null ? 0 : entries.lastIndex - entries.firstIndex + 1;
      return { ...common, type: "MsgApp", entries: count, logTerm, index, commit: leaderCommit };
    }
    case "appendEntriesResponse": {
      if (message.accepted) return { ...common, type: "MsgAppResp", index: message.matchIndex };
      const { prevLogIndex: index, hintIndex: rejectHint, hintTerm: logTerm } = message;
      return { ...common, type: "MsgAppResp", index, reject: true, rejectHint, logTerm };
    }
    case "requestVoteRequest": {
      if (message.preVote) return null;
      const { lastLogIndex: index, lastLogTerm: logTerm } = message;
      return { ...common, type: "MsgVote", index, logTerm };
    }
    case "requestVoteResponse":
      if (message.preVote) return null;
      return { ...common, type: "MsgVoteResp", reject: !message.voteGranted };
    case "installSnapshotRequest":
      return { ...common, type: "MsgSnap", entries: message.lastIncludedIndex };
    case "installSnapshotResponse":
      // Omit responses to intermediate chunks. etcd responds only after the whole snapshot.
      if (message.status !== "installed") return null;
      return { ...common, type: "MsgAppResp", index: message.lastIncludedIndex };
    default:
      return null;
  }
}

function tracedConfChange(
  id: NodeId,
  action: string,
): { readonly nid: string; readonly action: string } {
  return { nid: String(id), action };
}

function hasMember(members: readonly Member[], id: NodeId): boolean {
  return members.some((member) => member.id === id);
}

function memberIdStrings(members: readonly Member[]): string[] {
  return members.map((member) => String(member.id));
}
