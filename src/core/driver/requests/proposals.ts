/**
 * Tracks the commands that this node's clients have proposed, from the queue through the log until
 * they are applied. Each batch is encoded once into a single buffer. The same buffer is written to
 * disk and sent to every follower.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { LeadershipLostError, OverloadedError, type RaftError } from "../../../base/errors.ts";
import {
  PROPOSALS_BATCH_MAX,
  PROPOSALS_WAITING_BYTES_MAX,
  PROPOSALS_WAITING_MAX,
} from "../../../base/limits.ts";
import type { ProposalReadings } from "../node_readings.ts";
import type { RecordBatch } from "../../storage/log/log.ts";
import {
  type BatchHeader,
  RECORD_HEADER_BYTES,
  recordBytes,
  sealRecord,
} from "../../storage/log/record.ts";
import { EntryKind, type Index } from "../../../base/types.ts";
import { FairQueue } from "../../../base/collections/fair_queue.ts";
import {
  type MemoryBudgets,
  NO_BUDGETS,
  queueBytesFor,
} from "../../../base/runtime/memory_budgets.ts";
import type { ProposalSink } from "./requests.ts";

export interface Proposal {
  readonly commandId: Uint8Array;
  readonly command: Uint8Array;
  readonly sink: ProposalSink;
  readonly correlationId: number;
}

/** A group of proposals that the core accepts or rejects as a whole. */
export interface ProposalBatch {
  readonly proposals: readonly Proposal[];
  /** The log index of the first proposal. It is 0 until the batch is appended. */
  firstIndex: Index;
}

/** Takes the place of a resolved batch, so that its commands can be garbage collected. */
const RESOLVED: ProposalBatch = { proposals: [], firstIndex: 0 };

export class Proposals {
  readonly #budgets: MemoryBudgets;
  #waitingProposals: Proposal[] = [];
  /** Proposals that did not fit into an earlier batch. They are older than those in `#waitingProposals`. */
  readonly #leftoverProposals = new FairQueue<Proposal>();
  /** The number and size of the proposals in `#waitingProposals` and `#leftoverProposals` together. */
  #waitingCount = 0;
  #waitingBytes = 0;
  /** The batch that was passed to the core and has not been appended or rejected yet. */
  #pendingBatch: ProposalBatch | null = null;
  /** The batches in the log, in index order. Batches before `#firstUnresolvedBatch` have received their results. */
  #batchesInLog: ProposalBatch[] = [];
  #firstUnresolvedBatch = 0;
  #loggedCount = 0;
  #inLogCount = 0;
  #inLogBytes = 0;
  #refusedCount = 0;
  #unknownOutcomeCount = 0;

  constructor(budgets: MemoryBudgets = NO_BUDGETS) {
    this.#budgets = budgets;
  }

  get readings(): ProposalReadings {
    return {
      logged: this.#loggedCount,
      pending: this.pendingCount,
      refused: this.#refusedCount,
      unknown: this.#unknownOutcomeCount,
    };
  }

  get hasWaiting(): boolean {
    return this.waitingCount > 0;
  }

  get waitingCount(): number {
    return this.#waitingCount;
  }

  /** The number of commands that are in the log but not applied yet. */
  get inLogCount(): number {
    return this.#inLogCount;
  }

  /** The size of those commands. */
  get inLogBytes(): number {
    return this.#inLogBytes;
  }

  get pendingCount(): number {
    return this.waitingCount + this.#inLogCount;
  }

  /** True from `startBatch` until that batch is appended or rejected. */
  get hasPendingBatch(): boolean {
    return this.#pendingBatch !== null;
  }

  get isEmpty(): boolean {
    return this.waitingCount === 0 && this.#pendingBatch === null &&
      this.#batchesInLog.length === 0;
  }

  add(proposal: Proposal): void {
    const bytes = proposal.command.length;
    // An empty queue accepts a command of any size.
    const memoryBytes = queueBytesFor(
      bytes,
      this.pendingCount,
      this.#waitingBytes + this.#inLogBytes,
    );
    const full = this.waitingCount >= PROPOSALS_WAITING_MAX ||
      (proposal.sink.isInternal !== true && !this.#budgets.fits("proposals", memoryBytes)) ||
      (this.#waitingBytes > 0 && this.#waitingBytes + bytes > PROPOSALS_WAITING_BYTES_MAX);
    if (full) {
      this.#refusedCount += 1;
      const message = `Cannot accept the command because ${this.pendingCount} commands are ` +
        "waiting to be appended to the log or applied";
      proposal.sink.proposalFailed(proposal.correlationId, new OverloadedError(message));
      return;
    }
    this.#waitingProposals.push(proposal);
    this.#waitingCount += 1;
    this.#waitingBytes += bytes;
  }

  /**
   * Removes at least one queued command, and up to about `bytesMax` bytes or `countMax` commands.
   * If not all fit, they are chosen round-robin across clients.
   */
  takeWaiting(bytesMax: number, countMax: number = PROPOSALS_BATCH_MAX): Proposal[] {
    assert(this.hasWaiting, "no proposal is waiting");
    const fits = this.waitingCount <= countMax && this.#waitingBytes <= bytesMax;
    if (fits && this.#waitingProposals.length === this.#waitingCount) {
      const all = this.#waitingProposals;
      this.#waitingProposals = [];
      this.#waitingCount = 0;
      this.#waitingBytes = 0;
      return all;
    }
    this.#leftoverProposals.addAll(this.#waitingProposals);
    this.#waitingProposals = [];
    const taken: Proposal[] = [];
    let bytes = 0;
    while (this.#leftoverProposals.size > 0 && taken.length < countMax) {
      const next = this.#leftoverProposals.peek().command.length;
      if (taken.length > 0 && bytes + next > bytesMax) break;
      bytes += next;
      taken.push(this.#leftoverProposals.take());
    }
    this.#waitingCount -= taken.length;
    this.#waitingBytes -= bytes;
    return taken;
  }

  /** Takes proposals from `takeWaiting`. The batch must be appended or rejected before the next call. */
  startBatch(proposals: readonly Proposal[]): ProposalBatch {
    assert(this.#pendingBatch === null, "another batch is in progress");
    this.#pendingBatch = { proposals, firstIndex: 0 };
    return this.#pendingBatch;
  }

  markLogged(batch: ProposalBatch, firstIndex: Index): void {
    this.#pendingBatch = null;
    batch.firstIndex = firstIndex;
    this.#loggedCount += batch.proposals.length;
    this.#inLogCount += batch.proposals.length;
    for (const { command } of batch.proposals) this.#inLogBytes += command.length;
    this.#batchesInLog.push(batch);
  }

  /** Returns null if no client of this node is waiting for the entry. */
  takeLogged(index: Index): Proposal | null {
    const batch = this.#batchesInLog[this.#firstUnresolvedBatch];
    if (batch === undefined || index < batch.firstIndex) return null;
    const position = index - batch.firstIndex;
    assert(position < batch.proposals.length, "entry {} was skipped", index);
    this.#inLogCount -= 1;
    if (position === batch.proposals.length - 1) this.#dropResolvedBatch();
    const proposal = batch.proposals[position]!;
    this.#inLogBytes -= proposal.command.length;
    return proposal;
  }

  /** Like `takeLogged`, but does not remove the proposal. */
  peekLogged(index: Index): Proposal | null {
    const batch = this.#batchesInLog[this.#firstUnresolvedBatch];
    return batch?.proposals[index - batch.firstIndex] ?? null;
  }

  /** Searches the batches in the log that are not completely applied. */
  someLogged(matches: (proposal: Proposal) => boolean): boolean {
    return this.#batchesInLog.slice(this.#firstUnresolvedBatch).some(({ proposals }) =>
      proposals.some(matches)
    );
  }

  /** Fails a batch that was not appended. Each command receives its own error instance. */
  rejectBatch({ proposals }: ProposalBatch, error: () => RaftError): void {
    this.#pendingBatch = null;
    this.#refusedCount += proposals.length;
    for (const { sink, correlationId } of proposals) sink.proposalFailed(correlationId, error());
  }

  /** Fails all commands that are not in the log yet. None of them was applied. */
  failWaiting(error: () => RaftError): void {
    const taken = this.#pendingBatch?.proposals ?? [];
    const waiting = [...taken, ...this.#leftoverProposals.takeAll(), ...this.#waitingProposals];
    this.#pendingBatch = null;
    this.#waitingProposals = [];
    this.#waitingCount = 0;
    this.#waitingBytes = 0;
    this.#refusedCount += waiting.length;
    for (const proposal of waiting) proposal.sink.proposalFailed(proposal.correlationId, error());
  }

  /** The outcome is unknown, because another leader may commit or overwrite these commands. */
  failLogged(appliedIndex: Index, reason: string): void {
    const batches = this.#batchesInLog.slice(this.#firstUnresolvedBatch);
    this.#batchesInLog = [];
    this.#firstUnresolvedBatch = 0;
    this.#inLogCount = 0;
    this.#inLogBytes = 0;
    for (const { firstIndex, proposals } of batches) {
      for (let i = Math.max(0, appliedIndex + 1 - firstIndex); i < proposals.length; i += 1) {
        const { sink, correlationId } = proposals[i]!;
        this.#unknownOutcomeCount += 1;
        sink.proposalFailed(correlationId, new LeadershipLostError(reason));
      }
    }
  }

  #dropResolvedBatch(): void {
    this.#batchesInLog[this.#firstUnresolvedBatch] = RESOLVED;
    this.#firstUnresolvedBatch += 1;
    if (this.#firstUnresolvedBatch === this.#batchesInLog.length) {
      this.#batchesInLog = [];
      this.#firstUnresolvedBatch = 0;
    } else if (this.#firstUnresolvedBatch > 1024) {
      this.#batchesInLog = this.#batchesInLog.slice(this.#firstUnresolvedBatch);
      this.#firstUnresolvedBatch = 0;
    }
  }
}

/** Returns the total size of the log records for the proposals. */
export function proposalsBytes(proposals: readonly Proposal[]): number {
  let bytes = 0;
  for (const { commandId, command } of proposals) {
    bytes += recordBytes(commandId.length + command.length);
  }
  return bytes;
}

/**
 * Encodes the proposals as a batch of log records. Each record's payload is the command id followed
 * by the command.
 */
export function encodeProposals(
  proposals: readonly Proposal[],
  header: BatchHeader,
): RecordBatch {
  assert(proposals.length > 0, "the batch is empty");
  const bytes = new Uint8Array(proposalsBytes(proposals));
  let offset = 0;
  const entry = {
    index: header.firstIndex,
    term: header.term,
    timestampMs: header.timestampMs,
    dateMs: header.dateMs ?? 0,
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
  assert(offset === bytes.length, "encoded {} bytes, expected {}", offset, bytes.length);
  return { firstIndex: header.firstIndex, lastIndex: entry.index - 1, bytes };
}
