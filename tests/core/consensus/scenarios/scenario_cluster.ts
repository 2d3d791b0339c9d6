/** A cluster of cores that logs each event as one line of text. */
import type {
  ChangeOutcome,
  ReadOutcome,
  TransferOutcome,
} from "../../../../src/core/consensus/effects.ts";
import type { Input } from "../../../../src/core/consensus/input.ts";
import type { AppendEntriesResponse, Message } from "../../../../src/core/consensus/messages.ts";
import type { Index, NodeId } from "../../../../src/base/types.ts";
import type { CoreClusterOptions } from "../../../../src/tools/simulator/cores/cluster.ts";
import { ManualCluster } from "../../../kit/core_manual_cluster.ts";
import type { CoreNode } from "../../../../src/tools/simulator/cores/node.ts";
import { describeRefusal } from "../../../../src/core/driver/requests/change_advice.ts";

export class ScenarioCluster extends ManualCluster {
  readonly #lines: string[] = [];
  /** The last logged state of each node. */
  readonly #lastState = new Map<NodeId, string>();
  readonly #lastMembers = new Map<NodeId, string>();
  /** The number of outcomes logged so far, per node and kind (change, transfer or proposal). */
  readonly #outcomeCounts = new Map<string, number>();

  /** Starts the nodes. Their initial state is not logged. */
  constructor(options: CoreClusterOptions) {
    super(options);
    for (const node of this.nodesUp) {
      this.#lastState.set(node.id, stateOf(node));
      this.#lastMembers.set(node.id, membersOf(node));
    }
  }

  /** Returns the lines logged since the last call. */
  takeLines(): string[] {
    for (const { id, changes, transfers, refusals } of this.nodes.values()) {
      this.#logNew(`${id} change`, changes.map(describeOutcome));
      this.#logNew(`${id} transfer`, transfers.map(describeTransfer));
      this.#logNew(`${id} proposal`, refusals.map(({ reason }) => `is refused (${reason})`));
    }
    return this.#lines.splice(0);
  }

  override sent(node: CoreNode, to: NodeId, message: Message): void {
    const lost = this.cutLinks.has(`${node.id}>${to}`) ? " (lost)" : "";
    this.#lines.push(`${node.id} -> ${to} ${describeMessage(message)}${lost}`);
    super.sent(node, to, message);
  }

  override onStepped(node: CoreNode, input: Input): void {
    super.onStepped(node, input);
    const members = membersOf(node);
    if (this.#lastMembers.get(node.id) !== members) {
      this.#lastMembers.set(node.id, members);
      this.#lines.push(`${node.id} goes by ${members}`);
    }
    const state = stateOf(node);
    if (this.#lastState.get(node.id) === state) return;
    this.#lastState.set(node.id, state);
    this.#lines.push(`${node.id} is ${state}`);
  }

  override installed(node: CoreNode): void {
    super.installed(node);
    this.#lines.push(`${node.id} installs a snapshot of ${node.baseIndex}`);
  }

  override onApplied(node: CoreNode, index: Index): void {
    super.onApplied(node, index);
    this.#lines.push(`${node.id} applies ${index}`);
  }

  override onReadEnded(node: CoreNode, outcome: ReadOutcome): void {
    super.onReadEnded(node, outcome);
    const end = outcome.readIndex === null
      ? `fails: ${outcome.reason}`
      : `may be served once ${outcome.readIndex} is applied`;
    this.#lines.push(`${node.id} read ${outcome.readId} ${end}`);
  }

  #logNew(what: string, ends: readonly string[]): void {
    for (const end of ends.slice(this.#outcomeCounts.get(what) ?? 0)) {
      this.#lines.push(`${what} ${end}`);
    }
    this.#outcomeCounts.set(what, ends.length);
  }
}

export function stateOf(node: CoreNode): string {
  if (!node.isUp) return "down";
  const { role, term, leaderId, lastIndex, commitIndex, durableIndex } = node.core.status();
  const follows = role === "follower" && leaderId !== null ? ` of ${leaderId}` : "";
  return `${role}${follows}, term ${term}, last ${lastIndex}, durable ${durableIndex}, ` +
    `commit ${commitIndex}`;
}

/** Formats as "1 2 3 < 1 2 | 4 at 5": voters, old voters (if joint), learners and log index. */
export function membersOf(node: CoreNode): string {
  const { voters, votersOld, learners } = node.core.configuration;
  const list = (members: readonly { readonly id: NodeId }[]): string =>
    members.map(({ id }) => id).join(" ");
  const old = votersOld.length === 0 ? "" : ` < ${list(votersOld)}`;
  const rest = learners.length === 0 ? "" : ` | ${list(learners)}`;
  return `${list(voters) || "nobody"}${old}${rest} at ${node.core.status().configurationIndex}`;
}

function describeTransfer(outcome: TransferOutcome): string {
  if (outcome.failure !== null) return `fails: ${outcome.failure}`;
  return `is done: ${outcome.leaderId} leads in term ${outcome.term}`;
}

function describeOutcome(outcome: ChangeOutcome): string {
  if (outcome.type === "lost") return "is lost: whether it holds is not known here";
  if (outcome.type === "done") return `is done at ${outcome.configurationIndex}`;
  const { message, why } = describeRefusal(outcome.refusal);
  return [`is refused (${outcome.refusal.reason}): ${message}`, ...why].join("; ");
}

export function describeMessage(message: Message): string {
  const { type, term } = message;
  switch (type) {
    case "requestVoteRequest": {
      const kind = message.preVote ? "PreVote" : "Vote";
      const forced = message.leadershipTransfer ? " transfer" : "";
      const last = `${message.lastLogIndex}@${message.lastLogTerm}`;
      return `${kind} term=${term} last=${last}${forced}`;
    }
    case "requestVoteResponse": {
      const kind = message.preVote ? "PreVote" : "Vote";
      return `${kind}Answer term=${term} ${message.voteGranted ? "granted" : "refused"}`;
    }
    case "appendEntriesRequest": {
      const { entries, prevLogIndex, prevLogTerm, leaderCommit } = message;
      const range = entries === null ? "none" : `${entries.firstIndex}..${entries.lastIndex}`;
      return `Append term=${term} prev=${prevLogIndex}@${prevLogTerm} commit=${leaderCommit} ` +
        `entries=${range}`;
    }
    case "appendEntriesResponse":
      return describeResponse(message);
    case "installSnapshotRequest":
      return `Snapshot term=${term} session=${message.session} ` +
        `last=${message.lastIncludedIndex}@${message.lastIncludedTerm}`;
    case "installSnapshotResponse":
      return `SnapshotAnswer term=${term} last=${message.lastIncludedIndex} ` +
        `session=${message.session} ${message.status}`;
    default: {
      const fields = Object.entries(message).filter(([name]) => name !== "type");
      const shown = fields.map(([name, value]) => `${name}=${value}`).join(" ");
      return `${type[0]!.toUpperCase()}${type.slice(1)} ${shown}`;
    }
  }
}

function describeResponse(message: AppendEntriesResponse): string {
  if (message.accepted) return `AppendAnswer term=${message.term} match=${message.matchIndex}`;
  const { term, prevLogIndex, hintIndex, hintTerm } = message;
  return `AppendAnswer term=${term} refused prev=${prevLogIndex} hint=${hintIndex}@${hintTerm}`;
}
