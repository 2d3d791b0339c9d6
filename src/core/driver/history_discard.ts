/**
 * Discards the store's history if the cluster lacks disk space or memory. The history holds deleted
 * values, so a deletion alone frees nothing. It is replicated state, so the leader discards it
 * through the log.
 *
 * @module
 */
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import { EntryKind } from "../../base/types.ts";
import { RequestIds } from "../../wire/messages/command_id.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { DriverView, Inbox } from "./inbox.ts";
import { type ProposalBatch, proposalsBytes } from "./requests/proposals.ts";
import type { ProposalSink } from "./requests/requests.ts";

/** A smaller history frees too little to be worth its loss. */
const HISTORY_BYTES_MIN = 1024 * 1024;

/** Slow watchers can read a deletion during this time. It also separates two attempts. */
const DELAY_MS = 250;

type HistoryDiscardOptions = Pick<
  DriverOptions,
  "clock" | "consensus" | "gate" | "logger" | "random"
>;

export class HistoryDiscard {
  readonly #options: HistoryDiscardOptions;
  readonly #driver: Inbox & DriverView;
  #timer: TimerHandle | null = null;
  /** True while a proposed command has no outcome. */
  #isPending = false;
  /** The last term in which this node has found no incomplete discard of an earlier leader. */
  #checkedTerm = 0;
  #isStopped = false;

  constructor(options: HistoryDiscardOptions, driver: Inbox & DriverView) {
    this.#options = options;
    this.#driver = driver;
  }

  /** Call this repeatedly during a shortage. It does nothing unless a discard would help now. */
  request(): void {
    if (this.#timer !== null || !this.#wouldHelp) return;
    this.#timer = this.#options.clock.setTimer(() => {
      this.#timer = null;
      if (this.#wouldHelp) this.#discard();
    }, DELAY_MS);
  }

  /** Restores the limits of the history if an earlier leader's discard has left them lowered. */
  repairIfIncomplete(): void {
    const { term, appliedTerm } = this.#driver;
    if (term === this.#checkedTerm || appliedTerm !== term || this.#timer !== null) return;
    const { clock, consensus, gate: { store: { history } }, logger } = this.#options;
    const isNeeded = consensus.isLeader && (history?.repairCommand() ?? null) !== null;
    if (!isNeeded) return void (this.#checkedTerm = term);
    this.#timer = clock.setTimer(() => {
      this.#timer = null;
      const command = history!.repairCommand();
      if (command === null || !this.#canPropose || !this.#isLogApplied) return;
      this.#propose(command, () => {
        const fields = { event: "history_limit_restored" };
        logger.warn("Restored the history's limit, which an earlier leader had lowered", fields);
      });
    }, DELAY_MS);
  }

  get isUnderWay(): boolean {
    return this.#timer !== null || this.#isPending;
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
  }

  get #canPropose(): boolean {
    const { isLeader, isOutOfSpace } = this.#options.consensus;
    return isLeader && !isOutOfSpace && !this.#isStopped && !this.#isPending;
  }

  get #isLogApplied(): boolean {
    return this.#driver.readableIndex === this.#options.consensus.lastIndex;
  }

  get #wouldHelp(): boolean {
    const { history } = this.#options.gate.store;
    return history !== null && this.#canPropose && history.bytes() >= HISTORY_BYTES_MIN;
  }

  #discard(): void {
    const { gate, logger } = this.#options;
    const history = gate.store.history!;
    const bytesBefore = history.bytes();
    this.#propose(history.discardCommand(), () => {
      const bytes = bytesBefore - history.bytes();
      if (bytes <= 0) return;
      const fields = { event: "history_discarded", bytes };
      logger.warn("Discarded the history of the keys to free disk space or memory", fields);
    });
  }

  #propose(command: Uint8Array, onApplied: () => void): void {
    const sink: ProposalSink = {
      isInternal: true,
      proposalApplied: () => {
        this.#isPending = false;
        onApplied();
      },
      proposalFailed: () => void (this.#isPending = false),
    };
    const commandId = new RequestIds(this.#options.random).next(this.#driver.logTimeMs);
    const proposals = [{ commandId, command, sink, correlationId: 0 }];
    this.#isPending = true;
    // The queue could put a client's command before this one.
    const source: ProposalBatch = { proposals, firstIndex: 0 };
    const bytes = proposalsBytes(proposals);
    this.#driver.push({ type: "propose", kind: EntryKind.command, count: 1, bytes, source });
  }
}
