/**
 * Finds the leadership events for the incident timeline: why each election started, how the nodes
 * voted, which node won, and why a leader stepped down.
 *
 * @module
 */
import type { StateRecord } from "../../../server/black_box/box_record.ts";
import type { Message, RequestVoteResponse } from "../../../core/consensus/messages.ts";
import { majorityOf } from "../../../base/majority.ts";
import { counted, plural } from "../../../base/text/counted.ts";
import type { NodeId, Term } from "../../../base/types.ts";
import type { IncidentRecord } from "../incident_file.ts";
import type { AnalysisContext, Analyzer, NodeView } from "./context.ts";
import { WEIGHTS } from "./report.ts";
import { capitalize, durationText, nodesText } from "./wording.ts";

/**
 * Limits the terms tracked at once. At the limit, the oldest term is reported and later votes for
 * it are ignored.
 */
const OPEN_TERMS_MAX = 32;

/**
 * If a leader stops this soon after a requested leadership transfer, the transfer is attributed to
 * its shutdown.
 */
const STOPPING_MS = 5_000;

/** Why a node started an election. `text` follows "because", and `weight` is one of `WEIGHTS`. */
interface CampaignReason {
  readonly text: string;
  readonly weight: number;
}

/** A `late` vote was granted, but arrived after the candidate had given up the election. */
type Vote = "granted" | "refused" | "late";

interface Candidacy {
  readonly atMs: number;
  readonly reason: CampaignReason;
  readonly votes: Map<NodeId, Vote>;
}

interface Election {
  readonly candidates: Map<NodeId, Candidacy>;
  victory: { readonly by: NodeId; readonly atMs: number } | null;
  /** The leadership transfer that the leader of this term started, if any. */
  handover: { atMs: number; from: NodeId; to: NodeId; why: string; isRequested: boolean } | null;
}

interface ElectionView {
  /**
   * The last known leader and the time of its last message. `isGone` is true if its process has
   * ended since.
   */
  leader: { readonly id: NodeId; contactMs: number; isGone: boolean } | null;
  /** The time of the last request for this node to transfer its leadership. */
  transferRequestedMs: number;
  /** `announced` after the event `priority_transfer`, and `requested` if it made the last request. */
  priorityTransfer: "announced" | "requested" | null;
  /** The current series of pre-vote rounds, if any. */
  preVote: (Candidacy & { count: number; lastMs: number }) | null;
}

type RoleRecord = StateRecord & { readonly type: "role" };

export class Elections implements Analyzer {
  readonly #context: AnalysisContext;
  readonly #views = new Map<NodeId, ElectionView>();
  readonly #elections = new Map<Term, Election>();
  /** The highest term that has been reported, and the lowest term that had a leader. */
  #reportedTerm: Term = -1;
  #firstTermWithLeader: Term = Infinity;

  constructor(context: AnalysisContext) {
    this.#context = context;
  }

  visit(record: IncidentRecord, node: NodeView): void {
    const { nowMs } = this.#context;
    let view = this.#views.get(node.id);
    if (view === undefined) {
      this.#views.set(
        node.id,
        view = {
          leader: null,
          transferRequestedMs: -Infinity,
          priorityTransfer: null,
          preVote: null,
        },
      );
    }
    if (record.type === "role") this.#onRoleRecord(node, view, record);
    else if (record.type === "send") {
      const { send } = record;
      if (send.type === "message") this.#onMessageSent(node, view, send.to, send.message);
    } else if (record.type === "input") {
      const { input } = record;
      if (input.type === "message") this.#onMessageReceived(node, view, input.from, input.message);
      else if (input.type === "transferLeadership") {
        view.transferRequestedMs = nowMs;
        view.priorityTransfer = view.priorityTransfer === "announced" ? "requested" : null;
      } else if (input.type === "peerGone" && view.leader?.id === input.peer) {
        view.leader.isGone = true;
      }
    } else if (record.type === "event" && record.event === "priority_transfer") {
      view.priorityTransfer = "announced";
    } else if (record.type === "event" && record.event === "stopped") {
      for (const { handover } of this.#elections.values()) {
        if (handover?.from !== node.id || !handover.isRequested) continue;
        if (nowMs - handover.atMs < STOPPING_MS) handover.why = "it was about to stop";
      }
    } else if (record.type === "end") {
      this.#endPreVote(node, view);
      this.#views.delete(node.id);
    }
  }

  finish(): void {
    for (const term of [...this.#elections.keys()].sort((a, b) => a - b)) {
      this.#reportElection(term);
    }
  }

  #electionForTerm(term: Term): Election {
    let election = this.#elections.get(term);
    if (election !== undefined) return election;
    election = { candidates: new Map(), victory: null, handover: null };
    if (term <= this.#reportedTerm) return election;
    if (this.#elections.size === OPEN_TERMS_MAX) {
      this.#reportElection(Math.min(...this.#elections.keys()));
    }
    this.#elections.set(term, election);
    return election;
  }

  #onRoleRecord(node: NodeView, view: ElectionView, now: RoleRecord): void {
    const { nowMs, isInitialState } = this.#context;
    if (!isInitialState) {
      if (node.role === "leader" && now.role !== "leader") this.#reportStepDown(node, now);
      if (now.term > node.term && (now.role === "candidate" || now.role === "leader")) {
        const reason = this.#transferReason(node) ?? view.preVote?.reason ??
          this.#campaignReason(node, view);
        this.#electionForTerm(now.term).candidates.set(node.id, {
          atMs: nowMs,
          reason,
          votes: new Map(),
        });
        // A single successful pre-vote round is a normal part of the election, so do not report it.
        if (view.preVote?.count === 1) view.preVote = null;
        this.#endPreVote(node, view, "A majority then granted its pre-vote.");
      }
    }
    if (now.leaderId === null) return;
    this.#endPreVote(node, view);
    this.#electionForTerm(now.term).victory ??= { by: now.leaderId, atMs: nowMs };
    this.#firstTermWithLeader = Math.min(this.#firstTermWithLeader, now.term);
    if (view.leader?.id === now.leaderId) return;
    view.leader = { id: now.leaderId, contactMs: nowMs, isGone: false };
  }

  #transferReason({ inputs }: NodeView): CampaignReason | null {
    const transfer = inputs.find((one) =>
      one.type === "message" && one.message.type === "timeoutNow"
    );
    if (transfer?.type !== "message") return null;
    const text = `node ${transfer.from} had transferred leadership to it`;
    return { text, weight: WEIGHTS.notable };
  }

  #campaignReason(node: NodeView, { leader }: ElectionView): CampaignReason {
    const { nowMs, bootstrapMs } = this.#context;
    const weight = WEIGHTS.trouble;
    const isFirst = bootstrapMs !== null && this.#firstTermWithLeader === Infinity;
    if (isFirst) return { text: "the cluster was new and had no leader", weight: WEIGHTS.detail };
    const before = this.#elections.get(node.term);
    if (before !== undefined && before.victory === null && before.candidates.size > 0) {
      const what = this.#isSplit(before) ? "the votes were split in" : "it knew of no winner of";
      return { text: `${what} term ${node.term}`, weight };
    }
    if (leader === null) {
      const since = node.startTimesMs.length === 0 ? "it knew" : "it had started and knew";
      return { text: `${since} of no leader`, weight: WEIGHTS.notable };
    }
    if (leader.id === node.id) {
      return { text: "it had stepped down and knew of no other leader", weight };
    }
    if (leader.isGone) {
      return { text: `the process of its leader, node ${leader.id}, had ended`, weight };
    }
    const silence = durationText(nowMs - leader.contactMs);
    return { text: `it had no message from its leader, node ${leader.id}, for ${silence}`, weight };
  }

  /** True if every running voter has voted, and none of several candidates has a majority. */
  #isSplit({ candidates }: Election): boolean {
    const { voters } = this.#context;
    const tallies = [...candidates]
      .map(([id, { votes }]) => [id, ...votersOf(votes, "granted", "late")]);
    return tallies.length > 1 && tallies.every((ids) => ids.length < majorityOf(voters.length)) &&
      voters.every((id) => tallies.flat().includes(id) || !this.#context.node(id).isRecording);
  }

  #onMessageSent(node: NodeView, view: ElectionView, to: NodeId, message: Message): void {
    const { nowMs, electionTimeoutMs, members } = this.#context;
    if (message.type === "requestVoteResponse") this.#recordVote(message, { by: node.id, to });
    else if (message.type === "requestVoteRequest" && message.preVote) {
      const reason = view.preVote?.reason ?? this.#campaignReason(node, view);
      view.preVote ??= { atMs: nowMs, reason, votes: new Map(), count: 0, lastMs: -1 };
      if (view.preVote.lastMs !== nowMs) view.preVote.count += 1;
      view.preVote.lastMs = nowMs;
    } else if (message.type === "timeoutNow") {
      const fault = stepDownFault(node) ?? (node.isFull ? "its disk was full" : null);
      const isRequested = fault === null &&
        nowMs - view.transferRequestedMs <= 2 * electionTimeoutMs;
      const { witness, voters } = members.at(-1) ?? {};
      const isForPriority = isRequested && view.priorityTransfer === "requested";
      const why = fault ??
        (isForPriority
          ? `node ${to} has a higher leader priority`
          : isRequested
          ? "a transfer was requested"
          : witness === node.id
          ? "it is a witness"
          : voters?.includes(node.id) === false
          ? "it was no longer a voter"
          : "");
      this.#electionForTerm(message.term).handover ??= {
        atMs: nowMs,
        from: node.id,
        to,
        why,
        isRequested: isRequested && !isForPriority,
      };
    }
  }

  #onMessageReceived(node: NodeView, view: ElectionView, from: NodeId, message: Message): void {
    const { nowMs } = this.#context;
    if (message.type === "appendEntriesRequest" || message.type === "installSnapshotRequest") {
      if (view.leader?.id !== from || message.term !== node.term) return;
      view.leader.contactMs = nowMs;
      view.leader.isGone = false;
    } else if (message.type === "requestVoteResponse") {
      const vote = message.voteGranted ? "granted" : "refused";
      if (message.preVote) view.preVote?.votes.set(from, vote);
      else this.#recordVote(message, { by: from, to: node.id });
    } else if (message.type === "requestVoteRequest" && !message.preVote) {
      const { candidates } = this.#electionForTerm(message.term);
      if (candidates.has(from)) return;
      const isFirst = this.#context.bootstrapMs !== null && this.#firstTermWithLeader === Infinity;
      const reason = message.leadershipTransfer
        ? { text: "its leader had transferred leadership to it", weight: WEIGHTS.notable }
        : { text: "", weight: isFirst ? WEIGHTS.detail : WEIGHTS.trouble };
      candidates.set(from, { atMs: nowMs, reason, votes: new Map() });
    }
  }

  #recordVote(response: RequestVoteResponse, { by, to }: { by: NodeId; to: NodeId }): void {
    if (response.preVote) return;
    const candidate = this.#context.node(to);
    // A rejection carries the voter's term, which can differ from the term of the election.
    const term = response.voteGranted ? response.term : candidate.term;
    const { candidates, victory } = this.#elections.get(term) ?? {};
    // A vote long after the win did not affect the result.
    if (victory && this.#context.nowMs - victory.atMs > this.#context.heartbeatMs) return;
    const votes = candidates?.get(to)?.votes;
    const isWaiting = candidate.term === term && ["candidate", "leader"].includes(candidate.role);
    if (!response.voteGranted) votes?.getOrInsert(by, "refused");
    else votes?.set(by, isWaiting || !candidate.isRecording ? "granted" : "late");
  }

  #reportStepDown(node: NodeView, now: RoleRecord): void {
    const context = this.#context;
    const source = node.inputs.find((one) =>
      one.type === "message" && one.message.term > node.term
    );
    const from = source?.type === "message" ? ` from node ${source.from}` : "";
    const hasNoQuorum = now.term === node.term && node.hasInput("quorum");
    const why = now.term > node.term
      ? `it learned of term ${now.term}${from}`
      : stepDownFault(node) ??
        (hasNoQuorum
          ? `no majority had responded for ${durationText(context.electionTimeoutMs)}`
          : "the members had changed");
    // The step-down is only a detail if a leadership transfer explains it. A leader with a disk or
    // state problem transfers leadership too, but that record may come later in this turn.
    const isExplained = stepDownFault(node) !== null || this.#elections.get(node.term)?.handover;
    const weight = isExplained ? WEIGHTS.detail : hasNoQuorum ? WEIGHTS.trouble : WEIGHTS.notable;
    const text = `Node ${node.id} stepped down because ${why}.`;
    context.addNodeEvent(node.id, { kind: "stepped_down", weight, text });
  }

  #endPreVote({ id }: NodeView, view: ElectionView, end = "No election followed."): void {
    if (view.preVote === null) return;
    const { atMs, lastMs, count, reason, votes } = view.preVote;
    view.preVote = null;
    const often = count === 1 ? "" : ` ${counted(count, "time")} in ${durationText(lastMs - atMs)}`;
    const refusers = votersOf(votes, "refused");
    const answer = refusers.length > 0
      ? ` ${capitalize(nodesText(refusers))} refused.`
      : votes.size === 0
      ? " No node responded."
      : "";
    const isNotable = count > 1 && reason.weight === WEIGHTS.trouble;
    this.#context.addOrMergeEvent(`asks ${id}`, {
      kind: "pre_vote",
      atMs,
      untilMs: lastMs,
      nodes: [id],
      weight: isNotable ? WEIGHTS.notable : WEIGHTS.detail,
      text: `Node ${id} requested pre-votes${often} because ${reason.text}.${answer} ${end}`,
    });
  }

  #reportElection(term: Term): void {
    const context = this.#context;
    const { candidates, victory, handover } = this.#elections.get(term)!;
    this.#elections.delete(term);
    this.#reportedTerm = Math.max(this.#reportedTerm, term);
    for (const [id, { atMs, reason, votes }] of candidates) {
      const why = reason.text === "" ? " for an unrecorded reason" : ` because ${reason.text}`;
      const got = describeVotes(votes);
      const end = victory?.by === id
        ? `It became leader ${durationText(Math.max(0, victory.atMs - atMs))} later, with ${got}`
        : `The recording does not show that it won. It received ${got}`;
      const text = `Node ${id} started an election in term ${term}${why}. ${end}.`;
      context.addEvent({ kind: "term", atMs, nodes: [id], weight: reason.weight, text });
    }
    if (victory !== null) {
      const isSeen = candidates.has(victory.by);
      const weight = !isSeen && term > this.#firstTermWithLeader ? WEIGHTS.notable : WEIGHTS.detail;
      const caveat = isSeen ? "" : "; its election is not recorded";
      const text = `Node ${victory.by} was the leader in term ${term}${caveat}.`;
      context.addNodeEvent(victory.by, { kind: "elected", atMs: victory.atMs, weight, text });
    }
    if (handover === null) return;
    const { atMs, from, to, why } = handover;
    const clause = `node ${from} transferred leadership to node ${to}`;
    const text = `${capitalize(clause)}${why && ` because ${why}`}.`;
    const nodes = [from, to];
    context.addEvent({ kind: "handover", atMs, nodes, weight: WEIGHTS.notable, clause, text });
  }
}

/** Returns the disk or state problem that makes the leader step down in this turn, if any. */
function stepDownFault(node: NodeView): string | null {
  if (node.hasInput("storageStalled")) {
    return node.isFull ? "its disk was full" : "it could not sync its log to disk";
  }
  return node.hasInput("stateDeviates") ? "its state differed from that of the others" : null;
}

function votersOf(votes: Candidacy["votes"], ...kinds: readonly Vote[]): NodeId[] {
  return [...votes].filter(([, vote]) => kinds.includes(vote)).map(([id]) => id);
}

function describeVotes(votes: Candidacy["votes"]): string {
  const granted = votersOf(votes, "granted");
  const late = votersOf(votes, "late");
  const refused = votersOf(votes, "refused");
  const votesText = (ids: NodeId[]) => `the ${plural(ids.length, "vote")} of ${nodesText(ids)}`;
  return (granted.length === 0 ? "no vote but its own" : votesText(granted)) +
    (late.length === 0 ? "" : `; ${votesText(late)} arrived too late`) +
    (refused.length === 0 ? "" : `; ${nodesText(refused)} refused`);
}
