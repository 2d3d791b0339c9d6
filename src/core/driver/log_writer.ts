/**
 * The writer of the log: it makes durable what the core says, and notices when the disk fails a
 * node without an error: it is full, or stands still.
 *
 * Where syncs are under way and none completes, a leader would go on with its heartbeats for ever,
 * and nothing would ever be committed again. Where there is no room for more of the log, that is
 * said to the logs, in the status, and to those whose commands are refused for it. It is the same
 * where the files are gone under their open handles: what is written then survives nothing.
 *
 * @module
 */
import { commandWords, type Words } from "../../base/advice.ts";
import {
  directoryGoneFix,
  diskFullFix,
  noInodesFix,
  PUT_IT_BACK,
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
import { restartLogBehind } from "../storage/stores.ts";
import { type Configuration, EntryKind, type NodeId, type Term } from "../../base/types.ts";
import type { Note } from "../wire/messages/note_codes.ts";
import { encodeConfiguration } from "../wire/messages/storage_codec.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { Inbox } from "./inbox.ts";
import type { LogTime } from "./log_time.ts";
import { lastTimestampMs, receivedBatch, type ReceivedRecords } from "./message_intake.ts";
import { encodeProposals, type ProposalBatch, type Proposals } from "./requests/proposals.ts";
import type { TailCache } from "./tail_cache.ts";
import type { WitnessStore } from "./witness_store.ts";

const NO_PAYLOAD = new Uint8Array(0);

type LogWriterOptions = Pick<
  DriverOptions,
  "clock" | "electionTimeoutMs" | "logger" | "log" | "hardState" | "consensus" | "observer" | "node"
>;

/** What has to do with each entry that is written. */
interface Written {
  readonly cache: TailCache;
  readonly logTime: LogTime;
  readonly proposals: Proposals;
  /** Null at a server. */
  readonly witness?: WitnessStore | null;
}

/** Writes the log and the hard state of one node. */
export class LogWriter {
  /** How long each sync took since it began, or since the one before was complete. */
  readonly durations = new DurationHistogram();
  readonly #options: LogWriterOptions;
  readonly #driver: Inbox;
  readonly #written: Written;
  readonly #failed = (error: unknown): void => this.#driver.fail(error);
  /** What a crash cannot take back: nothing may be said under a later term. */
  #durable: HardState;
  /** A sync that takes so long is stalled, in milliseconds. */
  readonly #stallMs: number;
  #underWay = 0;
  /** When the first of these syncs began, or the latest one completed. */
  #sinceMs = 0;
  #timer: TimerHandle | null = null;
  /** What became of the data directory; null while it is in its place. */
  #loss: string | null = null;
  /** The latest effects whose appends were synced since; 0 where there are none. */
  #syncedAway = 0;

  /** Creates a writer that has written nothing. */
  constructor(options: LogWriterOptions, driver: Inbox, written: Written) {
    this.#options = options;
    this.#driver = driver;
    this.#written = written;
    this.#durable = options.hardState.state;
    this.#stallMs = 2 * options.electionTimeoutMs;
  }

  /** Whether there is no room for more of the log, or no place. */
  get isFull(): boolean {
    return this.#loss !== null || this.#shortage !== null;
  }

  /** Whether the data directory is not in its place. */
  get isDirectoryGone(): boolean {
    return this.#loss !== null;
  }

  /** Whether syncs are under way. */
  get isSyncing(): boolean {
    return this.#underWay > 0;
  }

  /**
   * Whether syncs are under way, and none has completed for as long as a stall takes. Where room is
   * lacking, a sync waits for it.
   */
  get isStalled(): boolean {
    const stalledMs = this.#sinceMs + this.#stallMs;
    return this.#underWay > 0 && this.#options.clock.nowMs() >= stalledMs && !this.isFull;
  }

  /** What people should know of it, a sentence each. */
  get notes(): Note[] {
    if (this.#loss !== null) {
      return [{ code: "data_directory_lost", message: `${this.#loss}: ${PUT_IT_BACK}` }];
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

  /** The term that is durable: nothing may be said under a later one. */
  get durableTerm(): Term {
    return this.#durable.currentTerm;
  }

  /**
   * Makes the hard state and the format of a record of effects durable; null where it has none.
   *
   * @returns A promise for the moment when the rest may be performed, before which no other record
   * may be.
   */
  save(effects: Effects): Promise<void> | null {
    if (effects.hardState === null && effects.format === null) return null;
    return this.#save(effects);
  }

  async #save({ hardState, format }: Effects): Promise<void> {
    if (format !== null) await this.#options.node.saveFormat(format);
    if (hardState === null) return;
    assert(hardState.currentTerm >= this.#durable.currentTerm, "the durable term would fall");
    await this.#options.hardState.save(hardState);
    this.#durable = hardState;
  }

  /** Changes the log; true for an append, which needs a sync. */
  change(change: Exclude<LogChange, { readonly type: "installSnapshot" }>): boolean {
    const { log, observer } = this.#options;
    const { cache } = this.#written;
    if (change.type === "truncateSuffix") {
      log.truncateSuffix(change.lastIndexKept).catch(this.#failed);
      cache.truncateSuffix(change.lastIndexKept);
      observer?.truncated(change.lastIndexKept);
      return false;
    }
    const batch = this.#batch(change.append);
    log.append(batch);
    cache.push(batch);
    observer?.appended(batch);
    if (this.#written.witness?.appended(batch) === true) this.tellRoom();
    return true;
  }

  /**
   * Starts the log anew behind a snapshot. The snapshot was made durable before, and a start after
   * a crash discards a log that does not hold its last entry: so nothing waits for the disk here.
   */
  restart(meta: SnapshotMeta): void {
    restartLogBehind(this.#options.log, meta).catch(this.#failed);
    this.#written.cache.truncateSuffix(0);
    this.#written.logTime.appended(meta.logTimeMs);
    this.#options.observer?.installed(meta);
    if (this.#written.witness?.cleared() === true) this.tellRoom();
  }

  /** Tells the core whether there is room; a witness has none either where its store is full. */
  tellRoom(): void {
    const isFull = this.isFull || this.#written.witness?.isFull === true;
    this.#driver.push({ type: "storageRoom", isFull });
  }

  /** Makes durable what was appended; the core is told, and a failure ends the node. */
  sync(sequence: number): void {
    const { clock, log, observer } = this.#options;
    const synced = observer?.syncing?.();
    if (this.#underWay === 0) this.#sinceMs = clock.nowMs();
    this.#underWay += 1;
    if (this.#timer === null) this.#arm(this.#stallMs);
    log.sync((error) => {
      this.#completed();
      if (error !== null) return this.#driver.fail(error);
      synced?.();
      if (this.#loss === null) this.#driver.push({ type: "durable", sequence });
      else this.#syncedAway = sequence;
    });
  }

  /**
   * The data directory is gone, as `loss` says, or with null back in its place. What is written
   * meanwhile gets into the files that are open, but no start might find it: so it counts as
   * durable only when the directory is back, with these files.
   */
  placeChanged(loss: string | null): void {
    const { logger, consensus } = this.#options;
    this.#loss = loss;
    this.tellRoom();
    if (loss !== null) {
      logger.error("The data directory is missing: this node rejects writes", {
        event: "directory_gone",
        reason: loss,
        fix: directoryGoneFix(consensus.nodeId).map(commandWords).join("; "),
      });
      return;
    }
    logger.info("The data directory is available again", { event: "directory_back" });
    if (this.#syncedAway > 0) this.#driver.push({ type: "durable", sequence: this.#syncedAway });
    this.#syncedAway = 0;
  }

  /** Watches nothing any more. */
  close(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
  }

  #batch(append: Append): RecordBatch {
    const { logTime, proposals } = this.#written;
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
      return encodeEntry(append.kind, encodeConfiguration(append.source as Configuration), header);
    }
    const batch = append.source as ProposalBatch;
    proposals.logged(batch, append.firstIndex);
    return encodeProposals(batch.proposals, header);
  }

  #completed(): void {
    assert(this.#underWay > 0, "a sync completed that never began");
    this.#underWay -= 1;
    const nowMs = this.#options.clock.nowMs();
    this.durations.add(nowMs - this.#sinceMs);
    this.#sinceMs = nowMs;
  }

  /** The timer is left running between syncs: it fires once in a while, so that a sync is cheap. */
  #arm(delayMs: number): void {
    const { clock } = this.#options;
    const dueMs = clock.nowMs() + delayMs;
    this.#timer = clock.setTimer(() => this.#fire(dueMs), delayMs);
  }

  #fire(dueMs: number): void {
    const stallMs = this.#stallMs;
    this.#timer = null;
    if (this.#underWay === 0) return;
    const nowMs = this.#options.clock.nowMs();
    // Where the process stood still, the completion may wait to be read.
    const stoodStill = nowMs - dueMs > stallMs / 2;
    if (stoodStill) this.#sinceMs = nowMs;
    const stalledMs = this.#sinceMs + stallMs;
    // Moments are compared, not spans: what subtraction leaves of a span may be less than a step of
    // the clock, and a timer of so much would fire at this same moment for ever.
    if (nowMs < stalledMs) return this.#arm(stalledMs - nowMs);
    this.#driver.push({ type: "storageStalled" });
    this.#arm(stallMs);
  }

  /** A shortage began or ended: a line for the log, and the core refuses or takes commands. */
  roomChanged(): void {
    const shortage = this.#shortage;
    const { logger, consensus } = this.#options;
    this.tellRoom();
    // Without its place it lacks everything else: that was said.
    if (this.#loss !== null) return;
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
      fix: commandWords(fixOf(shortage, consensus.nodeId)[0]!),
    });
  }

  /** The error for a command that this leader does not take. */
  refusal(): RefusedError {
    const shortage = this.#shortage;
    const { nodeId, withoutRoom, configuration } = this.#options.consensus.status();
    if (this.#loss !== null) {
      const message = "The command was not applied because the node cannot store it durably";
      return new RefusedError(message, [this.#loss], { fix: directoryGoneFix(nodeId) });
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
    return new RefusedError(
      "The command was not applied because too few voters have space to store it",
      [
        `${full.length} of ${counted(voters.length, "voter")} cannot store more entries: ` +
        `${nodes(full)}`,
      ],
      {
        fix: [
          SEE_STATUS_FIX,
          `free space (bytes or inodes) on ${nodes(full)}, or put a missing data directory ` +
          "back: writes resume automatically within seconds",
        ],
        lacks: "room",
      },
    );
  }

  get #shortage(): LogShortage | null {
    return this.#options.log.shortage ?? null;
  }
}

/** What is lacking, with the numbers. */
function describe({ reason, neededBytes, freeBytes, isDisk, lacksInodes }: LogShortage): string {
  assert(neededBytes > 0, () => `${neededBytes} bytes are lacking`);
  if (!isDisk) return reason;
  if (lacksInodes === true) {
    return `${reason}: writes resume after files are removed from that disk`;
  }
  const free = freeBytes === null ? "" : `${formatSize(freeBytes)} are free, `;
  // For the next segment, and what a snapshot needs.
  return `${reason}: ${free}writes resume when ${formatSize(neededBytes)} are free`;
}

/** The way out of it. */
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
