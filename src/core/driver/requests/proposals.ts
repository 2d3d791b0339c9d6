/**
 * The commands that this node's clients proposed: those that wait for the log, and those that are
 * in it and wait to be applied. A batch is turned into records once, into one piece of memory that
 * goes to disk and to every follower as it is.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { LeadershipLostError, OverloadedError, type RaftError } from "../../../base/errors.ts";
import {
  PROPOSALS_BATCH_MAX,
  PROPOSALS_PER_MS_MAX,
  PROPOSALS_WAITING_BYTES_MAX,
  PROPOSALS_WAITING_MAX,
} from "../../../base/limits.ts";
import type { ProposalReadings } from "../../observability/node_readings.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { RecordBatch } from "../../storage/log/log.ts";
import {
  type BatchHeader,
  RECORD_HEADER_BYTES,
  recordBytes,
  sealRecord,
} from "../../storage/log/record.ts";
import { EntryKind, type Index } from "../../../base/types.ts";
import { FairQueue } from "../../../base/collections/fair_queue.ts";
import type { ProposalSink } from "./requests.ts";

/** A command, and who waits for its answer. */
export interface Proposal {
  readonly commandId: Uint8Array;
  readonly command: Uint8Array;
  readonly sink: ProposalSink;
  readonly requestId: number;
}

/** Proposals that the core takes or refuses as one. */
export interface ProposalBatch {
  readonly proposals: readonly Proposal[];
  /** The index of the first one, once it is in the log. */
  firstIndex: Index;
}

/** The proposals of one node. */
export class Proposals {
  #waiting: Proposal[] = [];
  /** Those that were left over when a batch was taken: they waited for longer than #waiting. */
  readonly #leftOver = new FairQueue<Proposal>();
  /** Of both together. */
  #waitingCount = 0;
  #waitingBytes = 0;
  /** Taken out for the core, and neither in the log nor answered so far. */
  #taken: ProposalBatch | null = null;
  /** In the log, ascending by firstIndex; those before #head are answered. */
  #logged: ProposalBatch[] = [];
  #head = 0;
  #loggedCount = 0;
  /** Those in the log that have no answer. */
  #inLogCount = 0;
  #refusedCount = 0;
  #unknownCount = 0;

  /** What became of the commands so far. */
  get readings(): ProposalReadings {
    return {
      logged: this.#loggedCount,
      pending: this.pendingCount,
      refused: this.#refusedCount,
      unknown: this.#unknownCount,
    };
  }

  /** Whether commands wait for the log. */
  get isWaiting(): boolean {
    return this.waitingCount > 0;
  }

  /** How many of them. */
  get waitingCount(): number {
    return this.#waitingCount;
  }

  /** How many are in the log and not applied. */
  get inLogCount(): number {
    return this.#inLogCount;
  }

  /** How many have no answer. */
  get pendingCount(): number {
    return this.waitingCount + this.#inLogCount;
  }

  /** Whether every command was answered. */
  get isEmpty(): boolean {
    return this.waitingCount === 0 && this.#taken === null && this.#logged.length === 0;
  }

  /** Takes a command, or answers that the queue is full. */
  add(proposal: Proposal): void {
    const bytes = proposal.command.length;
    // A queue that is empty takes a command of any size.
    const full = this.waitingCount >= PROPOSALS_WAITING_MAX ||
      (this.#waitingBytes > 0 && this.#waitingBytes + bytes > PROPOSALS_WAITING_BYTES_MAX);
    if (full) {
      this.#refusedCount += 1;
      const message = `Cannot accept the command because ${this.waitingCount} commands are ` +
        "waiting to be appended to the log";
      proposal.sink.proposalFailed(proposal.requestId, new OverloadedError(message));
      return;
    }
    this.#waiting.push(proposal);
    this.#waitingCount += 1;
    this.#waitingBytes += bytes;
  }

  /**
   * Takes waiting commands out, about `bytesMax` of them and at least one. Where there are more
   * than fit, or than PROPOSALS_BATCH_MAX, the clients take turns.
   */
  takeWaiting(bytesMax: number): Proposal[] {
    assert(this.isWaiting, "no proposal waits");
    const fits = this.waitingCount <= PROPOSALS_BATCH_MAX && this.#waitingBytes <= bytesMax;
    if (fits && this.#waiting.length === this.#waitingCount) {
      const all = this.#waiting;
      this.#waiting = [];
      this.#waitingCount = 0;
      this.#waitingBytes = 0;
      return all;
    }
    this.#leftOver.addAll(this.#waiting);
    this.#waiting = [];
    const taken: Proposal[] = [];
    let bytes = 0;
    while (this.#leftOver.size > 0 && taken.length < PROPOSALS_BATCH_MAX) {
      const next = this.#leftOver.peek().command.length;
      if (taken.length > 0 && bytes + next > bytesMax) break;
      bytes += next;
      taken.push(this.#leftOver.take());
    }
    this.#waitingCount -= taken.length;
    this.#waitingBytes -= bytes;
    return taken;
  }

  /** Takes a batch out for the core, which has it appended or refuses it before the next. */
  takeBatch(bytesMax: number): ProposalBatch {
    assert(this.#taken === null, "a batch is under way");
    this.#taken = { proposals: this.takeWaiting(bytesMax), firstIndex: 0 };
    return this.#taken;
  }

  /** Notes that a batch is in the log from `firstIndex` on. */
  logged(batch: ProposalBatch, firstIndex: Index): void {
    this.#taken = null;
    batch.firstIndex = firstIndex;
    this.#loggedCount += batch.proposals.length;
    this.#inLogCount += batch.proposals.length;
    this.#logged.push(batch);
  }

  /**
   * Takes out the proposal that the entry at `index` carries, or null where it is nobody's here.
   */
  takeLogged(index: Index): Proposal | null {
    const batch = this.#logged[this.#head];
    if (batch === undefined || index < batch.firstIndex) return null;
    const position = index - batch.firstIndex;
    assert(position < batch.proposals.length, "entry {} was skipped", index);
    this.#inLogCount -= 1;
    if (position === batch.proposals.length - 1) this.#advance();
    return batch.proposals[position]!;
  }

  /** Who waits for the entry that is being applied, if anybody; it goes on to wait. */
  loggedAt(index: Index): Proposal | null {
    const batch = this.#logged[this.#head];
    return batch?.proposals[index - batch.firstIndex] ?? null;
  }

  /** Answers a batch that is not appended, each command with an `error` of its own. */
  refuse({ proposals }: ProposalBatch, error: () => RaftError): void {
    this.#taken = null;
    this.#refusedCount += proposals.length;
    for (const { sink, requestId } of proposals) sink.proposalFailed(requestId, error());
  }

  /** Answers everything that is not in the log with `error`: nothing of it was applied. */
  failWaiting(error: () => RaftError): void {
    const taken = this.#taken?.proposals ?? [];
    const waiting = [...taken, ...this.#leftOver.takeAll(), ...this.#waiting];
    this.#taken = null;
    this.#waiting = [];
    this.#waitingCount = 0;
    this.#waitingBytes = 0;
    this.#refusedCount += waiting.length;
    for (const proposal of waiting) proposal.sink.proposalFailed(proposal.requestId, error());
  }

  /** Answers everything in the log as unknown: another leader may commit it or replace it. */
  failLogged(appliedIndex: Index, reason: string): void {
    const batches = this.#logged.slice(this.#head);
    this.#logged = [];
    this.#head = 0;
    this.#inLogCount = 0;
    for (const { firstIndex, proposals } of batches) {
      for (let i = Math.max(0, appliedIndex + 1 - firstIndex); i < proposals.length; i += 1) {
        const { sink, requestId } = proposals[i]!;
        this.#unknownCount += 1;
        sink.proposalFailed(requestId, new LeadershipLostError(reason));
      }
    }
  }

  #advance(): void {
    this.#head += 1;
    if (this.#head === this.#logged.length) {
      this.#logged = [];
      this.#head = 0;
    } else if (this.#head > 1024) {
      this.#logged = this.#logged.slice(this.#head);
      this.#head = 0;
    }
  }
}

/**
 * Keeps a leader's log to as many commands that are not applied as keep node and line busy. What is
 * in the log keeps its order, so whoever came later would wait for all of it; what is held back is
 * taken from each client in turn.
 */
export class Backlog {
  readonly #clock: Clock;
  readonly #proposals: Proposals;
  /** Commands wait until some of those in the log are applied. */
  #isHolding = false;
  /** The shortest time in which commands in the log were applied, in milliseconds. */
  #commitMs = 0;
  /** An entry whose way is measured, and when it went into the log. */
  #measured: { readonly index: Index; readonly atMs: number } | null = null;

  /** Nothing is in the log yet. */
  constructor(clock: Clock, proposals: Proposals) {
    this.#clock = clock;
    this.#proposals = proposals;
  }

  /** Whether the commands that wait have to go on waiting; only where this node `mayHold` them. */
  holds(mayHold: boolean): boolean {
    this.#isHolding = mayHold && this.#isFull;
    return this.#isHolding;
  }

  /** Commands were appended, up to this entry. */
  appended(index: Index): void {
    this.#measured ??= { index, atMs: this.#clock.nowMs() };
  }

  /** Entries were applied; true where commands that were held back can go on. */
  applied(index: Index): boolean {
    if (this.#measured !== null && index >= this.#measured.index) {
      const tookMs = this.#clock.nowMs() - this.#measured.atMs;
      this.#measured = null;
      this.#commitMs = this.#commitMs === 0 ? tookMs : Math.min(this.#commitMs, tookMs);
    }
    return this.#isHolding && !this.#isFull;
  }

  /**
   * Another leadership may have other ways. True where commands were held back: this node may have
   * to refuse them now.
   */
  roleChanged(): boolean {
    this.#measured = null;
    this.#commitMs = 0;
    return this.#isHolding;
  }

  get #isFull(): boolean {
    const onTheirWay = PROPOSALS_PER_MS_MAX * this.#commitMs;
    return this.#proposals.inLogCount >= Math.max(PROPOSALS_BATCH_MAX, onTheirWay);
  }
}

/** The bytes of the records of `proposals`. */
export function proposalsBytes(proposals: readonly Proposal[]): number {
  let bytes = 0;
  for (const { commandId, command } of proposals) {
    bytes += recordBytes(commandId.length + command.length);
  }
  return bytes;
}

/** Encodes commands: each payload is the command id and the command. */
export function encodeProposals(
  proposals: readonly Proposal[],
  header: BatchHeader,
): RecordBatch {
  assert(proposals.length > 0, "a batch of nothing");
  const bytes = new Uint8Array(proposalsBytes(proposals));
  let offset = 0;
  const entry = {
    index: header.firstIndex,
    term: header.term,
    timestampMs: header.timestampMs,
    kind: EntryKind.command,
    payloadBytes: 0,
  };
  for (const { commandId, command } of proposals) {
    entry.payloadBytes = commandId.length + command.length;
    bytes.set(commandId, offset + RECORD_HEADER_BYTES);
    bytes.set(command, offset + RECORD_HEADER_BYTES + commandId.length);
    offset = sealRecord(bytes, offset, entry);
    entry.index += 1;
  }
  assert(offset === bytes.length, "encoded {} of {} bytes", offset, bytes.length);
  return { firstIndex: header.firstIndex, lastIndex: entry.index - 1, bytes };
}
