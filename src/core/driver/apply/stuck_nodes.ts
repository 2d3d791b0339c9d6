/**
 * The nodes that are _stuck_: their state machine has thrown at an entry. Such a node applies and
 * serves nothing more, for its state may be between two. Its log is as good as any, so it goes on
 * to vote and to store: were it to end, one command would take the quorum away, at each start anew.
 *
 * It may lead as well, unlike one that deviates. Where most are stuck the longest log may be with
 * one of them, and somebody has to tell what is committed. It takes no commands then, and hands
 * over to the first voter that gets past the entry.
 *
 * How to mend it depends on whether any node has got past that entry, for that one may have
 * answered a client. So who is stuck says that again and again, and the others answer by a hash of
 * a later state (state_comparison.ts), as those of older programs do in their own time. Those who
 * are stuck pass that on, for a node forgets at its next start what it has applied.
 *
 * @module
 */
import {
  type PastEntry,
  stuckAdvice,
  stuckMessage,
} from "../../state_machine/state_machine_advice.ts";
import { allMembers } from "../../consensus/quorum.ts";
import {
  NoQuorumError,
  placesOf,
  type RaftError,
  RefusedError,
  type StateMachineError,
} from "../../../base/errors.ts";
import { STUCK_REASON_LENGTH_MAX } from "../../../base/limits.ts";
import type { CodedReason } from "../../../base/reason_codes.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Index, NodeId } from "../../../base/types.ts";
import { STUCK_PROTOCOL } from "../../wire/messages/hello.ts";
import type { StuckNode, ToldAlarm } from "../../wire/messages/node_status.ts";
import type { StuckMessage } from "../../wire/messages/peer_codec.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Facts } from "../inbox.ts";

/** How often in an election timeout a node says that it is stuck. */
const TELLS_PER_TIMEOUT = 4;

/** For how many election timeouts that is believed. */
const BELIEVED_TIMEOUTS = 3;

type StuckNodesOptions = Pick<
  DriverOptions,
  "clock" | "logger" | "observer" | "consensus" | "transport" | "electionTimeoutMs" | "node"
>;

/** What it needs of the driver. */
interface StuckDriver extends Pick<Facts, "appliedIndex" | "isLeader" | "term"> {
  transferLeadership(target: NodeId): Promise<unknown>;
  /** Every request is answered with this error from now on. */
  refuseRequests(error: RaftError): void;
}

/** Where a node is stuck, and why. */
type Stuck = Pick<StuckMessage, "index" | "reason">;

export class StuckNodes {
  readonly #options: StuckNodesOptions;
  readonly #driver: StuckDriver;
  readonly #peers = new Map<NodeId, Stuck & { readonly heardMs: number }>();
  /** The last entry that each peer is known to have applied, whatever became of it since. */
  readonly #applied = new Map<NodeId, Index>();
  /** The last entry that a stuck peer knows any node to have applied, and that node. */
  #hearsay: { readonly id: NodeId; readonly index: Index } = { id: 0, index: 0 };
  #own: Stuck | null = null;
  /** The last alarm about this node that was logged. */
  #logged = "";
  #isHandingOver = false;
  #timer: TimerHandle | null = null;

  /** Nobody is stuck yet. */
  constructor(options: StuckNodesOptions, driver: StuckDriver) {
    this.#options = options;
    this.#driver = driver;
  }

  /** Whether this node is. */
  get isStuck(): boolean {
    return this.#own !== null;
  }

  /** Each member that is. */
  get all(): StuckNode[] {
    return this.#memberIds.flatMap((nodeId) => {
      const stuck = this.#stuckOf(nodeId);
      if (stuck === null) return [];
      const { index, reason } = stuck;
      return [{ nodeId, index, reason, passed: this.#past(nodeId, index).passed }];
    });
  }

  /** An alarm for each of them. */
  get alarms(): ToldAlarm[] {
    return this.all.map((stuck) => this.#alarmAbout(stuck.nodeId, stuck));
  }

  /** The state machine of this node has failed. */
  begin({ index, message, cause }: StateMachineError): void {
    this.#own = { index, reason: message.slice(0, STUCK_REASON_LENGTH_MAX) };
    const { consensus, logger, node } = this.#options;
    logger.error("This node is stuck: its state machine has failed", {
      event: "alarm",
      node: consensus.nodeId,
      ...this.#own,
      stuck: true,
      thrown: placesOf(cause).join(", ").slice(0, STUCK_REASON_LENGTH_MAX),
    });
    this.#tell(this.#own);
    node.alarmed?.();
  }

  /** A peer says that it is stuck. */
  heard(from: NodeId, { index, reason, passedBy }: StuckMessage): void {
    if (!this.#memberIds.includes(from)) return;
    if (this.#stuckOf(from)?.index !== index) this.#options.node.alarmed?.();
    if (passedBy > 0 && index > this.#hearsay.index) this.#hearsay = { id: passedBy, index };
    this.#peers.set(from, { index, reason, heardMs: this.#options.clock.nowMs() });
    this.applied(from, index - 1);
  }

  /** A peer has applied the entries up to this one. */
  applied(from: NodeId, index: Index): void {
    if (!this.#memberIds.includes(from)) return;
    this.#applied.set(from, Math.max(index, this.#applied.get(from) ?? 0));
    if (index >= (this.#peers.get(from)?.index ?? Infinity)) this.#peers.delete(from);
    if (this.#own !== null && this.#timer !== null) this.#act(this.#own);
  }

  /** Ends. */
  close(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  #tell(own: Stuck): void {
    const { clock, electionTimeoutMs, transport } = this.#options;
    this.#timer = clock.setTimer(() => this.#tell(own), electionTimeoutMs / TELLS_PER_TIMEOUT);
    const [passedBy = 0] = this.#passed(this.#options.consensus.nodeId, own.index);
    for (const id of this.#memberIds) {
      const isUnderstood = (transport.peerReply(id)?.protocol ?? 0) >= STUCK_PROTOCOL;
      if (!isUnderstood || !transport.isConnected(id)) continue;
      transport.send(id, { type: "stuck", term: this.#driver.term, ...own, passedBy }, []);
    }
    transport.flush();
    this.#act(own);
  }

  /** Tells clients and people what is known by now, and has a node lead that can. */
  #act(own: Stuck): void {
    const { consensus, logger, observer, transport } = this.#options;
    const alarm = this.#alarmAbout(consensus.nodeId, own);
    const able = this.#memberIds.filter((id) =>
      this.#stuckOf(id) === null && transport.isConnected(id)
    );
    // Where another node may serve the client is to go there; else it is to hear why at once.
    const { message } = alarm;
    const fix = stuckAdvice(this.#past(consensus.nodeId, own.index));
    const coded: CodedReason = { reasonCode: "node_stuck", reasonArgs: [own.reason, fix] };
    const error = able.length > 0
      ? new NoQuorumError(message, coded)
      : new RefusedError(message, [], coded);
    this.#driver.refuseRequests(error);
    if (message !== this.#logged) {
      this.#logged = message;
      logger.warn(
        "This node is stuck: it still votes and stores log entries, but rejects client requests",
        { index: own.index, fix },
      );
      observer?.alarmed?.(alarm, "stuck");
    }
    const heir = consensus.configuration.voters.find(({ id }) =>
      able.includes(id) && this.#appliedAt(id) >= own.index
    );
    if (heir === undefined || !this.#driver.isLeader || this.#isHandingOver) return;
    this.#isHandingOver = true;
    // One that fails is tried again with the next word.
    void this.#driver.transferLeadership(heir.id).catch(() => {}).then(() => {
      this.#isHandingOver = false;
    });
  }

  #alarmAbout(nodeId: NodeId, { index, reason }: Stuck): ToldAlarm {
    const message = stuckMessage([nodeId], { reason, ...this.#past(nodeId, index) });
    return { nodeId, index, message };
  }

  #past(nodeId: NodeId, index: Index): PastEntry {
    const others = this.#memberIds.filter((id) => id !== nodeId);
    return {
      passed: this.#passed(nodeId, index),
      unknown: others.filter((id) => this.#stuckOf(id) === null),
    };
  }

  /** Who has applied the entry at which a node is stuck: perhaps itself, in an earlier life. */
  #passed(nodeId: NodeId, index: Index): NodeId[] {
    const seen = this.#memberIds.filter((id) => id !== nodeId && this.#appliedAt(id) >= index);
    return seen.length === 0 && this.#hearsay.index >= index ? [this.#hearsay.id] : seen;
  }

  #appliedAt(id: NodeId): Index {
    const isOwn = id === this.#options.consensus.nodeId;
    return isOwn ? this.#driver.appliedIndex : this.#applied.get(id) ?? 0;
  }

  /** Who has not said so for a while may have been started anew, with other code. */
  #stuckOf(id: NodeId): Stuck | null {
    const { clock, consensus, electionTimeoutMs } = this.#options;
    if (id === consensus.nodeId) return this.#own;
    const stuck = this.#peers.get(id);
    const sinceMs = clock.nowMs() - BELIEVED_TIMEOUTS * electionTimeoutMs;
    return stuck !== undefined && stuck.heardMs >= sinceMs ? stuck : null;
  }

  /** Those who apply entries: a witness gets past none, and serves nobody. */
  get #memberIds(): NodeId[] {
    const { configuration } = this.#options.consensus;
    return allMembers(configuration).map(({ id }) => id).filter((id) =>
      id !== configuration.witness
    );
  }
}
