/**
 * The flight recorder of a node. It records the inputs and outputs of the consensus core, so that
 * an incident can be replayed later (see docs/guides/incident-reports.md).
 *
 * The recording consists of *sections*. Each section starts with the core's options or with a
 * checkpoint, so it can be replayed independently. A *turn* is one batch of inputs together with
 * the resulting effects.
 *
 * The recorder sets no timers until it is closed and uses no randomness, so a node behaves the same
 * with and without it. Records are buffered and then packed into pages in batches, because the
 * packing code is faster while it is hot.
 *
 * Timestamps come from the monotonic clock, and continue from those of the node's previous process.
 *
 * @module
 */
import { AssertionError } from "../../base/assert.ts";
import { Consensus } from "../../core/consensus/consensus.ts";
import type { Effects } from "../../core/consensus/effects.ts";
import type { Input } from "../../core/consensus/input.ts";
import type { AppendEntriesRequest } from "../../core/consensus/messages.ts";
import type { ConsensusOptions } from "../../core/consensus/state.ts";
import { RaftError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Index, NodeId } from "../../base/types.ts";
import type { RecoveryRecord } from "../../base/recovery_record.ts";
import { BoxFile, type SavedFile } from "./box_file.ts";
import type { BoxEvent, BoxOwner, BoxRecord } from "./box_record.ts";
import { RecordBuffer } from "./record_buffer.ts";
import { RecordPacker } from "./packing.ts";
import { type PagesRead, RecorderPages } from "./pages.ts";

export interface BlackBoxOptions {
  readonly clock: Clock;
  readonly bytesMax: number;
  /** If omitted, the recording is kept only in memory. */
  readonly saved?: SavedFile;
}

/** The buffer is packed after it has reached this many items. */
const ITEMS_MAX = 256;
/** The interval between writes to the file. A fault triggers a write immediately. */
const SAVE_MS = 250;
/** The fsync after a fault is delayed, so that it does not compete with those of an election. */
const SYNC_MS = 1_000;
/** Writing stops after this long with only heartbeats and reads, so that the disk can go idle. */
export const IDLE_MS = 60_000;
/** A section ends after this long, or after it has filled this fraction of the recorder. */
const SECTION_MS = 30_000;
const SECTION_SHARE = 1 / 64;
/** A section does not end until it is this many times the size of its checkpoint. */
const CHECKPOINT_TIMES = 4;
/** The smallest change of the wall clock that is recorded as a jump. */
const JUMP_MS = 1_000;

/** The node events that count as faults. A section that contains a fault is retained longer. */
export const FAULT_EVENTS: ReadonlySet<string> = new Set([
  ...["leader", "no_leader", "disconnected", "members", "snapshot_installed", "stopped"],
  ...["alarm", "disk_full", "directory_gone", "witness_called", "witness_full"],
]);

/** Only these event fields are recorded, because others may contain addresses, paths or names. */
const EVENT_NUMBERS = ["peer", "node", "index", "durationMs"] as const;

export class BlackBox {
  readonly #clock: Clock;
  readonly #pages: RecorderPages;
  readonly #file: BoxFile | null;
  readonly #buffer = new RecordBuffer();
  readonly #sectionBytes: number;
  /** The offset from the monotonic clock to the recorder's timestamps. */
  readonly #clockOffsetMs: number;
  /** Nothing is recorded while this is null: before `createCore` and after `close`. */
  #owner: BoxOwner | null = null;
  #recoveries: readonly RecoveryRecord[] = [];
  #packer = this.#createPacker();
  #packedAtMs = 0;
  #section = { endMs: 0, bytes: 0, bytesMin: 0 };
  #saveAtMs = 0;
  #idleAtMs = 0;
  #syncAtMs = Infinity;
  #savedIndex: Index = 0;
  /** The wall clock minus the recorder's clock, as of the last check. */
  #wallAheadMs = 0;

  /** Loads the pages of the previous process. Recording starts with `createCore`. */
  constructor({ clock, bytesMax, saved }: BlackBoxOptions) {
    this.#clock = clock;
    this.#pages = new RecorderPages(bytesMax, saved?.previousBytes ?? new Uint8Array(0));
    this.#file = saved === undefined ? null : new BoxFile(saved, this.#pages);
    this.#sectionBytes = bytesMax * SECTION_SHARE;
    this.#clockOffsetMs = this.#pages.endMs + 1 - clock.nowMs();
  }

  createCore(options: ConsensusOptions, owner: BoxOwner): Consensus {
    const core = new RecordedCore(options, {
      buffer: this.#buffer,
      endTurn: () => this.#endTurn(core),
      storageChanged: (input) => this.#onStorageChanged(input),
      recordNow: (record) => this.#recordNow(record, false),
    });
    this.#owner = owner;
    const { tracer: _, ...kept } = options;
    this.#beginSection(core, kept);
    this.#markFault();
    return core;
  }

  event(event: string, fields: Readonly<Record<string, unknown>>): void {
    const numbers = EVENT_NUMBERS.filter((name) => typeof fields[name] === "number");
    const kept = Object.fromEntries(numbers.map((name) => [name, fields[name]]));
    this.#recordNow({ type: "event", event, ...kept }, FAULT_EVENTS.has(event));
  }

  /** Records the recoveries now, and again in each later section. */
  setRecoveries(recoveries: readonly RecoveryRecord[]): void {
    this.#recoveries = recoveries;
    this.#recordRecoveries(true);
  }

  read(fromSection: number): PagesRead {
    if (this.#owner !== null) this.#packBufferedRecords(this.#nowMs);
    return this.#pages.readSections(fromSection);
  }

  /** `error` is null for a graceful stop. Never rejects. */
  async close(error: Error | null): Promise<void> {
    this.#recordNow(
      { type: "event", event: "stopped", ...(error !== null && errorCodes(error)) },
      true,
    );
    this.#owner = null;
    await this.#file?.close(this.#clock);
  }

  get #nowMs(): number {
    return this.#clock.nowMs() + this.#clockOffsetMs;
  }

  #endTurn(core: Consensus): void {
    const atMs = this.#nowMs;
    const count = this.#buffer.items.push(atMs);
    if (count >= ITEMS_MAX || atMs >= this.#saveAtMs) this.#runPeriodicWork(core, atMs);
  }

  /** Does the periodic work between two turns. */
  #runPeriodicWork(core: Consensus, atMs: number): void {
    if (this.#owner === null) return void this.#buffer.take();
    this.#packBufferedRecords(atMs);
    this.#checkWallClock();
    const { endMs, bytes, bytesMin } = this.#section;
    if (bytes >= bytesMin && (atMs >= endMs || bytes >= this.#sectionBytes)) {
      this.#beginSection(core);
    }
    if (atMs < this.#saveAtMs) return;
    this.#saveAtMs = atMs + SAVE_MS;
    if (core.lastIndex !== this.#savedIndex) this.#idleAtMs = atMs + IDLE_MS;
    this.#savedIndex = core.lastIndex;
    const isSynced = atMs >= this.#syncAtMs;
    if (isSynced) this.#syncAtMs = Infinity;
    if (isSynced || atMs < this.#idleAtMs) this.#file?.save({ isSynced });
  }

  #checkWallClock(): void {
    const wallMs = this.#clock.wallMs();
    const jumpMs = Math.round(wallMs - this.#nowMs - this.#wallAheadMs);
    this.#wallAheadMs += jumpMs;
    if (Math.abs(jumpMs) >= JUMP_MS) this.#recordNow({ type: "clock", jumpMs, wallMs }, true);
  }

  /** Starts a new section. Only the first section of a process has `options`. */
  #beginSection(core: Consensus, options?: ConsensusOptions): void {
    const atMs = this.#nowMs;
    const wallMs = this.#clock.wallMs();
    this.#wallAheadMs = wallMs - atMs;
    this.#pages.begin(atMs);
    this.#packer = this.#createPacker();
    this.#section = { endMs: atMs + SECTION_MS, bytes: 0, bytesMin: 0 };
    const from = options === undefined ? { checkpoint: core.checkpoint() } : { options };
    this.#buffer.addJsonRecord({ type: "begin", ...this.#owner!, wallMs, ...from });
    this.#buffer.recordState(core);
    this.#buffer.items.push(atMs);
    this.#packBufferedRecords(atMs);
    this.#recordRecoveries(false);
    this.#section.bytesMin = CHECKPOINT_TIMES * this.#section.bytes;
  }

  #recordRecoveries(isFault: boolean): void {
    for (const recovery of this.#recoveries) {
      this.#recordNow({ type: "event", event: "recovery", recovery }, isFault);
    }
  }

  /** Records something that happens outside a turn of the core. */
  #recordNow(record: BoxRecord, isFault: boolean): void {
    if (this.#owner === null) return;
    const atMs = this.#nowMs;
    this.#buffer.addJsonRecord(record);
    this.#buffer.items.push(atMs);
    this.#packBufferedRecords(atMs);
    if (!isFault) return;
    this.#markFault();
    this.#file?.save();
  }

  #onStorageChanged(input: Input): void {
    // Mark a storage stall as a fault here, because the event journal has no event for it.
    if (input.type !== "storageRoom") this.#markFault();
    else if (this.#file !== null) this.#file.isDiskFull = input.isFull;
  }

  #markFault(): void {
    this.#pages.markFault();
    this.#saveAtMs = 0;
    this.#idleAtMs = this.#nowMs + IDLE_MS;
    this.#syncAtMs = Math.min(this.#syncAtMs, this.#nowMs + SYNC_MS);
  }

  #packBufferedRecords(atMs: number): void {
    this.#packedAtMs = atMs;
    this.#packer.pack(this.#buffer.take());
  }

  #createPacker(): RecordPacker {
    return new RecordPacker((bytes) => {
      this.#section.bytes += bytes.length;
      this.#pages.append(bytes, this.#packedAtMs);
    });
  }
}

/** Only codes are recorded, because error messages may contain addresses or paths. */
function errorCodes(error: Error): Pick<BoxEvent, "code" | "systemCode"> {
  const ownCode = error instanceof AssertionError ? "assertion" : "internal";
  const code = error instanceof RaftError ? error.code : ownCode;
  let cause: unknown = error;
  for (let depth = 0; cause instanceof Error && depth < 8; depth += 1, cause = cause.cause) {
    const systemCode = String((cause as { code?: unknown }).code);
    if (/^E[A-Z]{2,12}$/.test(systemCode)) return { code, systemCode };
  }
  return { code };
}

interface Recorder {
  readonly buffer: RecordBuffer;
  /** Called at the end of each turn, after the effects have been recorded. */
  endTurn(): void;
  storageChanged(input: Input): void;
  recordNow(record: BoxRecord): void;
}

class RecordedCore extends Consensus {
  readonly #recorder: Recorder;

  constructor(options: ConsensusOptions, recorder: Recorder) {
    super(options);
    this.#recorder = recorder;
  }

  override setJoinIndex(index: Index): void {
    this.#recorder.buffer.addJsonRecord({ type: "joinedAnew", index });
    super.setJoinIndex(index);
  }

  override traceExtraHeartbeat(to: NodeId, message: AppendEntriesRequest): void {
    const send = { type: "message", to, message } as const;
    this.#recorder.recordNow({ type: "send", send, isRepeated: true });
    super.traceExtraHeartbeat(to, message);
  }

  override step(input: Input): void {
    const recorder = this.#recorder;
    recorder.buffer.input(input);
    if (input.type === "storageStalled" || input.type === "storageRoom") {
      recorder.storageChanged(input);
    }
    try {
      super.step(input);
    } catch (error) {
      recorder.buffer.addJsonRecord({ type: "broke", at: "input" });
      throw error;
    }
  }

  override takeEffects(): Effects {
    const recorder = this.#recorder;
    let effects: Effects;
    try {
      effects = super.takeEffects();
    } catch (error) {
      recorder.buffer.addJsonRecord({ type: "broke", at: "effects" });
      throw error;
    }
    recorder.buffer.effects(this, effects);
    recorder.endTurn();
    return effects;
  }
}
