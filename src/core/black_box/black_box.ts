/**
 * The black box of a node: it keeps what the core was told and what it did, so that an incident can
 * be seen and run again afterwards (docs/guides/incident-reports.md).
 *
 * Until it is closed it sets no timer, and it draws no chance: a node does the same with it and
 * without. A turn costs some rows of numbers in a notebook; those are packed into pages many at a
 * time, while the code for that is warm.
 *
 * Its clock is the monotonic one, and goes on where that of the node's last process has ended.
 *
 * @module
 */
import { AssertionError } from "../../base/assert.ts";
import { Consensus } from "../consensus/consensus.ts";
import type { Effects } from "../consensus/effects.ts";
import type { Input } from "../consensus/input.ts";
import type { AppendEntriesRequest } from "../consensus/messages.ts";
import type { ConsensusOptions } from "../consensus/state.ts";
import { RaftError } from "../../base/errors.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Index, NodeId } from "../../base/types.ts";
import { BoxFile, type LeftFile } from "./box_file.ts";
import type { BoxEvent, BoxOwner, Happening } from "./happening.ts";
import { Notebook } from "./notebook.ts";
import { Packer } from "./packing.ts";
import { Pages, type PagesRead } from "./pages.ts";

/** What a black box stands on. */
export interface BlackBoxOptions {
  readonly clock: Clock;
  readonly bytesMax: number;
  /** Where it outlasts the process, and what that held; in memory alone unless given. */
  readonly saved?: LeftFile;
}

/** So many jottings are packed at once. */
const JOTTINGS_MAX = 256;
/** How often the file is written, in milliseconds; with trouble at once. */
const SAVE_MS = 250;
/** It is synced so long after trouble began: by then an election's own syncs are over. */
const SYNC_MS = 1_000;
/** After so long with nothing but heartbeats and reads it is not, so that the disk may rest. */
export const REST_MS = 60_000;
/** A stretch ends after so many milliseconds, or with such a share of the black box. */
const STRETCH_MS = 30_000;
const STRETCH_SHARE = 1 / 64;
/** But not before it is so many times as long as its checkpoint. */
const CHECKPOINT_TIMES = 4;
/** The least that counts as a jump of the time of day, in milliseconds. */
const JUMP_MS = 1_000;

/** The events for whose sake a stretch is kept. */
export const TROUBLE: ReadonlySet<string> = new Set([
  ...["leader", "no_leader", "disconnected", "members", "snapshot_installed", "stopped"],
  ...["alarm", "disk_full", "directory_gone", "witness_called", "witness_full"],
]);

/** The fields of an event that are kept; its others may hold addresses, paths and names. */
const EVENT_NUMBERS = ["peer", "node", "index", "durationMs"] as const;

export class BlackBox {
  readonly #clock: Clock;
  readonly #pages: Pages;
  readonly #file: BoxFile | null;
  readonly #notebook = new Notebook();
  readonly #stretchBytes: number;
  /** What is added to the monotonic clock. */
  readonly #offsetMs: number;
  /** Null before there is a core, and once it is closed. */
  #owner: BoxOwner | null = null;
  #packer = this.#createPacker();
  #packedAtMs = 0;
  /** When the stretch under way ends, and how many bytes it has, and may have. */
  #stretch = { endMs: 0, bytes: 0, bytesMin: 0 };
  #saveAtMs = 0;
  #restAtMs = 0;
  #syncAtMs = Infinity;
  #savedIndex: Index = 0;
  /** How far the time of day was ahead of its clock when it last looked. */
  #wallAheadMs = 0;

  /** Holds what was left, and records nothing before it has a core. */
  constructor({ clock, bytesMax, saved }: BlackBoxOptions) {
    this.#clock = clock;
    this.#pages = new Pages(bytesMax, saved?.left ?? new Uint8Array(0));
    this.#file = saved === undefined ? null : new BoxFile(saved, this.#pages);
    this.#stretchBytes = bytesMax * STRETCH_SHARE;
    this.#offsetMs = this.#pages.endMs + 1 - clock.nowMs();
  }

  /** The core of the node, whose happenings it records. */
  createCore(options: ConsensusOptions, owner: BoxOwner): Consensus {
    const core = new RecordedCore(options, {
      notebook: this.#notebook,
      turned: () => this.#turned(core),
      storageChanged: (input) => this.#storageChanged(input),
      noteNow: (happening) => this.#noteNow(happening, false),
    });
    this.#owner = owner;
    const { tracer: _, ...kept } = options;
    this.#begin(core, kept);
    this.#troubled();
    return core;
  }

  /** Keeps an event of the node's journal. */
  event(event: string, fields: Readonly<Record<string, unknown>>): void {
    const numbers = EVENT_NUMBERS.filter((name) => typeof fields[name] === "number");
    const kept = Object.fromEntries(numbers.map((name) => [name, fields[name]]));
    this.#noteNow({ type: "event", event, ...kept }, TROUBLE.has(event));
  }

  /** Whole stretches, from the first one on that has at least this number. */
  read(fromStretch: number): PagesRead {
    if (this.#owner !== null) this.#pack(this.#nowMs);
    return this.#pages.read(fromStretch);
  }

  /** The node has stopped, by this error or as it was asked to; never rejects. */
  async close(error: Error | null): Promise<void> {
    this.#noteNow({ type: "event", event: "stopped", ...(error !== null && codesOf(error)) }, true);
    this.#owner = null;
    await this.#file?.close(this.#clock);
  }

  get #nowMs(): number {
    return this.#clock.nowMs() + this.#offsetMs;
  }

  #turned(core: Consensus): void {
    const atMs = this.#nowMs;
    const count = this.#notebook.jottings.push(atMs);
    if (count >= JOTTINGS_MAX || atMs >= this.#saveAtMs) this.#tend(core, atMs);
  }

  /** What is done now and then, between two turns. */
  #tend(core: Consensus, atMs: number): void {
    if (this.#owner === null) return void this.#notebook.take();
    this.#pack(atMs);
    this.#checkWallClock();
    const { endMs, bytes, bytesMin } = this.#stretch;
    if (bytes >= bytesMin && (atMs >= endMs || bytes >= this.#stretchBytes)) this.#begin(core);
    if (atMs < this.#saveAtMs) return;
    this.#saveAtMs = atMs + SAVE_MS;
    if (core.lastIndex !== this.#savedIndex) this.#restAtMs = atMs + REST_MS;
    this.#savedIndex = core.lastIndex;
    const isSynced = atMs >= this.#syncAtMs;
    if (isSynced) this.#syncAtMs = Infinity;
    if (isSynced || atMs < this.#restAtMs) this.#file?.save({ isSynced });
  }

  #checkWallClock(): void {
    const wallMs = this.#clock.wallMs();
    const jumpMs = Math.round(wallMs - this.#nowMs - this.#wallAheadMs);
    this.#wallAheadMs += jumpMs;
    if (Math.abs(jumpMs) >= JUMP_MS) this.#noteNow({ type: "clock", jumpMs, wallMs }, true);
  }

  /** Begins a stretch: at a start with the options of the core, else with its checkpoint. */
  #begin(core: Consensus, options?: ConsensusOptions): void {
    const atMs = this.#nowMs;
    const wallMs = this.#clock.wallMs();
    this.#wallAheadMs = wallMs - atMs;
    this.#pages.begin(atMs);
    this.#packer = this.#createPacker();
    this.#stretch = { endMs: atMs + STRETCH_MS, bytes: 0, bytesMin: 0 };
    const from = options === undefined ? { checkpoint: core.checkpoint() } : { options };
    this.#notebook.note({ type: "begin", ...this.#owner!, wallMs, ...from });
    this.#notebook.standing(core);
    this.#notebook.jottings.push(atMs);
    this.#pack(atMs);
    this.#stretch.bytesMin = CHECKPOINT_TIMES * this.#stretch.bytes;
  }

  /** Keeps what happens outside of the core's turns. */
  #noteNow(happening: Happening, isTrouble: boolean): void {
    if (this.#owner === null) return;
    const atMs = this.#nowMs;
    this.#notebook.note(happening);
    this.#notebook.jottings.push(atMs);
    this.#pack(atMs);
    if (!isTrouble) return;
    this.#troubled();
    this.#file?.save();
  }

  #storageChanged(input: Input): void {
    // The journal has no event for a stall.
    if (input.type !== "storageRoom") this.#troubled();
    else if (this.#file !== null) this.#file.isDiskFull = input.isFull;
  }

  #troubled(): void {
    this.#pages.markTrouble();
    this.#saveAtMs = 0;
    this.#restAtMs = this.#nowMs + REST_MS;
    this.#syncAtMs = Math.min(this.#syncAtMs, this.#nowMs + SYNC_MS);
  }

  #pack(atMs: number): void {
    this.#packedAtMs = atMs;
    this.#packer.pack(this.#notebook.take());
  }

  #createPacker(): Packer {
    return new Packer((bytes) => {
      this.#stretch.bytes += bytes.length;
      this.#pages.append(bytes, this.#packedAtMs);
    });
  }
}

/** The words for programs of an error and of the system's error behind it: those name nobody. */
function codesOf(error: Error): Pick<BoxEvent, "code" | "systemCode"> {
  const ownCode = error instanceof AssertionError ? "assertion" : "internal";
  const code = error instanceof RaftError ? error.code : ownCode;
  let cause: unknown = error;
  for (let depth = 0; cause instanceof Error && depth < 8; depth += 1, cause = cause.cause) {
    const systemCode = String((cause as { code?: unknown }).code);
    if (/^E[A-Z]{2,12}$/.test(systemCode)) return { code, systemCode };
  }
  return { code };
}

/** Where a core's happenings go. */
interface Recorder {
  readonly notebook: Notebook;
  /** Its effects were taken. */
  turned(): void;
  storageChanged(input: Input): void;
  noteNow(happening: Happening): void;
}

/** A core that has all that goes in and comes out written down. */
class RecordedCore extends Consensus {
  readonly #recorder: Recorder;

  constructor(options: ConsensusOptions, recorder: Recorder) {
    super(options);
    this.#recorder = recorder;
  }

  override setJoinIndex(index: Index): void {
    this.#recorder.notebook.note({ type: "joinedAnew", index });
    super.setJoinIndex(index);
  }

  override repeated(to: NodeId, message: AppendEntriesRequest): void {
    const send = { type: "message", to, message } as const;
    this.#recorder.noteNow({ type: "send", send, isRepeated: true });
    super.repeated(to, message);
  }

  override step(input: Input): void {
    const recorder = this.#recorder;
    recorder.notebook.input(input);
    if (input.type === "storageStalled" || input.type === "storageRoom") {
      recorder.storageChanged(input);
    }
    try {
      super.step(input);
    } catch (error) {
      recorder.notebook.note({ type: "broke", at: "input" });
      throw error;
    }
  }

  override takeEffects(): Effects {
    const recorder = this.#recorder;
    let effects: Effects;
    try {
      effects = super.takeEffects();
    } catch (error) {
      recorder.notebook.note({ type: "broke", at: "effects" });
      throw error;
    }
    recorder.notebook.effects(this, effects);
    recorder.turned();
    return effects;
  }
}
