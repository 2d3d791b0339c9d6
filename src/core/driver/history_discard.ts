/**
 * Discards the store's history if the cluster lacks disk space or memory. The history holds deleted
 * values, so a deletion alone frees nothing. It is replicated state, so the leader discards it
 * through the log.
 *
 * @module
 */
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import { EntryKind } from "../../base/types.ts";
import { RequestIds } from "../state_machine/exactly_once/command_id.ts";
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
  /** The number of proposed commands that have no outcome yet. */
  #pendingCount = 0;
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
      if (this.#wouldHelp) this.#propose();
    }, DELAY_MS);
  }

  get isUnderWay(): boolean {
    return this.#timer !== null || this.#pendingCount > 0;
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
  }

  get #wouldHelp(): boolean {
    const { consensus, gate: { store: { history } } } = this.#options;
    const canPropose = consensus.isLeader && !consensus.isOutOfSpace && !this.#isStopped;
    if (history === null || !canPropose || this.#pendingCount > 0) return false;
    return history.bytes() >= HISTORY_BYTES_MIN;
  }

  #propose(): void {
    const { consensus, gate, logger, random } = this.#options;
    const history = gate.store.history!;
    const { readableIndex, logTimeMs } = this.#driver;
    const commands = history.discardCommands(gate.format, readableIndex === consensus.lastIndex);
    const bytesBefore = history.bytes();
    const sink: ProposalSink = {
      isInternal: true,
      proposalApplied: () => {
        this.#pendingCount -= 1;
        const bytes = bytesBefore - history.bytes();
        if (this.#pendingCount > 0 || bytes <= 0) return;
        const fields = { event: "history_discarded", bytes };
        logger.warn("Discarded the history of the keys to free disk space or memory", fields);
      },
      proposalFailed: () => void (this.#pendingCount -= 1),
    };
    const ids = new RequestIds(random);
    const proposals = commands
      .map((command) => ({ commandId: ids.next(logTimeMs), command, sink, correlationId: 0 }));
    const count = this.#pendingCount = proposals.length;
    // The queue could separate the commands, or put a client's command before them.
    const source: ProposalBatch = { proposals, firstIndex: 0 };
    const bytes = proposalsBytes(proposals);
    this.#driver.push({ type: "propose", kind: EntryKind.command, count, bytes, source });
  }
}
