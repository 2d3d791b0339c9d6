/**
 * Writes the log and the hard state for the consensus core. It also detects disk faults that do not
 * produce an I/O error:
 *
 * - Stalled disk: fsyncs are in progress, but none completes. Without detection, a leader would
 *   send heartbeats forever and never commit another entry.
 * - Full disk: the node reports this in its log output, in its status, and in the errors for
 *   rejected commands.
 * - Missing data directory: the files were removed while still open, so writes to them would not
 *   survive a restart. The node treats this like a full disk.
 *
 * @module
 */
import { cliText, type Words } from "../../base/advice.ts";
import {
  DIR_MISSING_FIX,
  directoryGoneFix,
  diskFullFix,
  noInodesFix,
  SEE_STATUS_FIX,
} from "./driver_advice.ts";
import { assert } from "../../base/assert.ts";
import { formatSize } from "../config/units.ts";
import type { Append, Effects, LogChange } from "../consensus/effects.ts";
import { counted } from "../../base/counted.ts";
import { RefusedError } from "../../base/errors.ts";
import { DurationHistogram } from "../observability/node_readings.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import type { HardState } from "../storage/directory/hard_state_store.ts";
import type { LogShortage, RecordBatch } from "../storage/log/log.ts";
import { encodeEntry } from "../storage/log/record.ts";
import type { SnapshotMeta } from "../storage/snapshots/snapshot_format.ts";
import { restartLogAfter } from "../storage/stores.ts";
import { type Configuration, EntryKind, type NodeId, type Term } from "../../base/types.ts";
import type { Note } from "../wire/messages/note_codes.ts";
import { encodeConfiguration } from "../wire/messages/storage_codec.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { Inbox } from "./inbox.ts";
import type { LogTime } from "./log_time.ts";
import { lastTimestampMs, receivedBatch, type ReceivedRecords } from "./message_intake.ts";
import { encodeProposals, type ProposalBatch, type Proposals } from "./requests/proposals.ts";
import type { Stamper } from "./requests/stamper.ts";
import type { TailCache } from "./tail_cache.ts";
import type { WitnessStore } from "./witness_store.ts";

const NO_PAYLOAD = new Uint8Array(0);

type LogWriterOptions = Pick<
  DriverOptions,
  "clock" | "electionTimeoutMs" | "logger" | "log" | "hardState" | "consensus" | "observer" | "node"
>;

/** The components that are updated for every appended entry. */
interface WriterParts {
  readonly cache: TailCache;
  readonly logTime: LogTime;
  readonly proposals: Proposals;
  readonly witness?: WitnessStore | null;
  readonly stamper?: Stamper | null;
}

export class LogWriter {
  /**
   * Each fsync is measured from its start, or from the end of the previous fsync if they overlap.
   */
  readonly durations = new DurationHistogram();
  /** Set while the files of a persistent state machine cannot grow. It counts as a full log. */
  stateShortage: LogShortage | null = null;
  readonly #options: LogWriterOptions;
  readonly #driver: Inbox;
  readonly #parts: WriterParts;
  readonly #failed = (error: unknown): void => this.#driver.fail(error);
  #durable: HardState;
  readonly #stallMs: number;
  #syncCount = 0;
  /** The start of the first pending fsync, or the latest completion if that is later. */
  #sinceMs = 0;
  #timer: TimerHandle | null = null;
  /** Describes how the data directory disappeared. Null while it exists. */
  #directoryLoss: string | null = null;
  /** The sequence number of the latest sync while the data directory was missing, or 0. */
  #heldSequence = 0;

  constructor(options: LogWriterOptions, driver: Inbox, parts: WriterParts) {
    this.#options = options;
    this.#driver = driver;
    this.#parts = parts;
    this.#durable = options.hardState.state;
    this.#stallMs = 2 * options.electionTimeoutMs;
  }

  get isFull(): boolean {
    return this.#directoryLoss !== null || this.#shortage !== null;
  }

  get isDirectoryGone(): boolean {
    return this.#directoryLoss !== null;
  }

  get isSyncing(): boolean {
    return this.#syncCount > 0;
  }

  /** A full disk does not count as stalled, because an fsync then waits for free space. */
  get isStalled(): boolean {
    const stalledMs = this.#sinceMs + this.#stallMs;
    return this.#syncCount > 0 && this.#options.clock.nowMs() >= stalledMs && !this.isFull;
  }

  get notes(): Note[] {
    if (this.#directoryLoss !== null) {
      return [{
        code: "data_directory_lost",
        message: `${this.#directoryLoss}: ${DIR_MISSING_FIX}`,
      }];
    }
    const shortage = this.#shortage;
    if (shortage !== null) {
      return [{ code: "disk_full", message: `no room for more of the log: ${describe(shortage)}` }];
    }
    if (!this.isStalled) return [];
    return [{
      code: "disk_stalled",
      message: "nothing becomes durable: writes to the disk have stalled",
    }];
  }

  /** The term that is saved on disk. The node must not send messages with a higher term. */
  get durableTerm(): Term {
    return this.#durable.currentTerm;
  }

  /**
   * Saves the hard state and the data format. Returns null if there is nothing to save. Otherwise
   * the caller must wait for the promise before it performs these or any later effects.
   */
  save(effects: Effects): Promise<void> | null {
    if (effects.hardState === null && effects.format === null) return null;
    return this.#save(effects);
  }

  async #save({ hardState, format }: Effects): Promise<void> {
    if (format !== null) await this.#options.node.saveFormat(format);
    if (hardState === null) return;
    assert(hardState.currentTerm >= this.#durable.currentTerm, "the durable term would decrease");
    await this.#options.hardState.save(hardState);
    this.#durable = hardState;
  }

  /** Returns true for an append, which the caller must then sync. */
  change(change: Exclude<LogChange, { readonly type: "installSnapshot" }>): boolean {
    const { log, node, observer } = this.#options;
    const { cache } = this.#parts;
    if (change.type === "truncateSuffix") {
      log.truncateSuffix(change.lastIndexKept).catch(this.#failed);
      cache.truncateSuffix(change.lastIndexKept);
      observer?.truncated(change.lastIndexKept);
      node.truncated?.(change.lastIndexKept);
      return false;
    }
    const batch = this.#batch(change.append);
    log.append(batch);
    cache.push(batch);
    observer?.appended(batch);
    node.appended?.(batch);
    if (this.#parts.witness?.appended(batch) === true) this.reportSpace();
    return true;
  }

  /**
   * Resets the log to continue after a snapshot, without waiting for the disk. The snapshot is
   * already durable, and crash recovery discards a log that lacks the snapshot's last entry.
   */
  restart(meta: SnapshotMeta): void {
    restartLogAfter(this.#options.log, meta).catch(this.#failed);
    this.#parts.cache.truncateSuffix(0);
    this.#parts.logTime.appended(meta.logTimeMs);
    this.#options.observer?.installed(meta);
    this.#options.node.truncated?.(0);
    if (this.#parts.witness?.cleared() === true) this.reportSpace();
  }

  /** A witness also counts as full if it has reached its store limit. */
  reportSpace(): void {
    const isFull = this.isFull || this.#parts.witness?.isFull === true;
    this.#driver.push({ type: "storageRoom", isFull });
  }

  /** Notifies the core after the sync. A failed sync stops the node. */
  sync(sequence: number): void {
    const { clock, log, observer } = this.#options;
    const synced = observer?.syncing?.();
    if (this.#syncCount === 0) this.#sinceMs = clock.nowMs();
    this.#syncCount += 1;
    if (this.#timer === null) this.#arm(this.#stallMs);
    log.sync((error) => {
      this.#completed();
      if (error !== null) return this.#driver.fail(error);
      synced?.();
      if (this.#directoryLoss === null) this.#driver.push({ type: "durable", sequence });
      else this.#heldSequence = sequence;
    });
  }

  /**
   * While the data directory is missing, writes still reach the open files, but a restart might not
   * find those files. The writes therefore count as durable only after the directory has returned.
   */
  directoryChanged(loss: string | null): void {
    const { logger, consensus } = this.#options;
    this.#directoryLoss = loss;
    this.reportSpace();
    if (loss !== null) {
      logger.error("The data directory is missing: this node rejects writes", {
        event: "directory_gone",
        reason: loss,
        fix: directoryGoneFix(consensus.nodeId).map(cliText).join("; "),
      });
      return;
    }
    logger.info("The data directory is available again", { event: "directory_back" });
    if (this.#heldSequence > 0) {
      this.#driver.push({ type: "durable", sequence: this.#heldSequence });
    }
    this.#heldSequence = 0;
  }

  close(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  #batch(append: Append): RecordBatch {
    const { logTime, proposals } = this.#parts;
    if (append.kind === null) {
      const received = append.source as ReceivedRecords;
      logTime.appended(lastTimestampMs(received));
      return receivedBatch(received, append.firstIndex);
    }
    const timestampMs = logTime.now();
    const header = { firstIndex: append.firstIndex, term: append.term, timestampMs };
    logTime.appended(timestampMs);
    if (append.kind === EntryKind.noop || append.kind === EntryKind.tick) {
      return encodeEntry(append.kind, NO_PAYLOAD, header);
    }
    if (append.kind === EntryKind.configuration) {
      const configuration = append.source as Configuration;
      const stamp = this.#parts.stamper?.stampOf(configuration);
      return encodeEntry(append.kind, encodeConfiguration(configuration, stamp), header);
    }
    const batch = append.source as ProposalBatch;
    proposals.logged(batch, append.firstIndex);
    return encodeProposals(batch.proposals, header);
  }

  #completed(): void {
    assert(this.#syncCount > 0, "a sync completed, but none was in progress");
    this.#syncCount -= 1;
    const nowMs = this.#options.clock.nowMs();
    this.durations.add(nowMs - this.#sinceMs);
    this.#sinceMs = nowMs;
  }

  /** To keep each fsync cheap, the stall timer is not cancelled when an fsync completes. */
  #arm(delayMs: number): void {
    const { clock } = this.#options;
    const dueMs = clock.nowMs() + delayMs;
    this.#timer = clock.setTimer(() => this.#fire(dueMs), delayMs);
  }

  #fire(dueMs: number): void {
    const stallMs = this.#stallMs;
    this.#timer = null;
    if (this.#syncCount === 0) return;
    const nowMs = this.#options.clock.nowMs();
    // If the process was paused, the fsync may have completed without its callback having run yet.
    const wasPaused = nowMs - dueMs > stallMs / 2;
    if (wasPaused) this.#sinceMs = nowMs;
    const stalledMs = this.#sinceMs + stallMs;
    // Compare timestamps rather than durations. Rounding can leave a duration smaller than the
    // clock's resolution, and such a timer would fire at the same instant forever.
    if (nowMs < stalledMs) return this.#arm(stalledMs - nowMs);
    this.#driver.push({ type: "storageStalled" });
    this.#arm(stallMs);
  }

  /** Called when the log runs out of space or has space again. */
  spaceChanged(): void {
    const shortage = this.#shortage;
    const { logger, consensus } = this.#options;
    this.reportSpace();
    // A missing data directory causes this shortage too, and has already been logged.
    if (this.#directoryLoss !== null) return;
    if (shortage === null) {
      const fields = { event: "disk_has_room" };
      logger.info("Space for the log is available again: this node accepts writes", fields);
      return;
    }
    logger.error("No space left for the log: this node rejects writes", {
      event: "disk_full",
      reason: shortage.reason,
      ...(shortage.lacksInodes === true ? { lacks: "inodes" } : {}),
      neededBytes: shortage.neededBytes,
      ...(shortage.freeBytes === null ? {} : { freeBytes: shortage.freeBytes }),
      fix: cliText(fixOf(shortage, consensus.nodeId)[0]!),
    });
  }

  /** Returns the error for a command that this leader, or too many voters, cannot store. */
  refusal(): RefusedError {
    const shortage = this.#shortage;
    const { nodeId, withoutRoom, configuration } = this.#options.consensus.status();
    if (this.#directoryLoss !== null) {
      const message = "The command was not applied because the node cannot store it durably";
      return new RefusedError(message, [this.#directoryLoss], { fix: directoryGoneFix(nodeId) });
    }
    if (shortage !== null) {
      return new RefusedError(
        `The command was not applied because node ${nodeId} has no space for its log`,
        [describe(shortage)],
        { fix: fixOf(shortage, nodeId), lacks: "room" },
      );
    }
    const { voters } = configuration;
    const full = voters.filter(({ id }) => withoutRoom.includes(id)).map(({ id }) => id);
    const message = "The command was not applied because too few voters have space to store it";
    const count = `${full.length} of ${counted(voters.length, "voter")}`;
    const why = `${count} cannot store more entries: ${nodes(full)}`;
    const fix = `free space (bytes or inodes) on ${nodes(full)}, or put a missing data directory ` +
      "back: writes resume automatically within seconds";
    return new RefusedError(message, [why], { fix: [SEE_STATUS_FIX, fix], lacks: "room" });
  }

  get #shortage(): LogShortage | null {
    return this.#options.log.shortage ?? this.stateShortage;
  }
}

function describe({ reason, neededBytes, freeBytes, isDisk, lacksInodes }: LogShortage): string {
  assert(neededBytes > 0, () => `the shortage of ${neededBytes} bytes is not positive`);
  if (!isDisk) return reason;
  if (lacksInodes === true) {
    return `${reason}: writes resume after files are removed from that disk`;
  }
  const free = freeBytes === null ? "" : `${formatSize(freeBytes)} are free, `;
  // `neededBytes` covers the next log segment and the space for a snapshot.
  return `${reason}: ${free}writes resume when ${formatSize(neededBytes)} are free`;
}

function fixOf({ isDisk, lacksInodes }: LogShortage, nodeId: NodeId): readonly Words[] {
  if (!isDisk) {
    return [
      `raise the open file limit of node ${nodeId} (ulimit -n), or close some files or ` +
      "connections",
    ];
  }
  return lacksInodes === true ? [noInodesFix(nodeId)] : diskFullFix(nodeId);
}

function nodes(ids: readonly NodeId[]): string {
  return ids.map((id) => `node ${id}`).join(", ");
}
