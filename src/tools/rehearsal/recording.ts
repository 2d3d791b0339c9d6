/**
 * The input of a rehearsal: a snapshot from a cluster and the log entries after it. They are copied, so
 * every run gets the same input even if the source node keeps running.
 *
 * @module
 */
import { REHEARSAL_ENTRIES_MAX, REHEARSAL_LOG_BYTES_MAX } from "../../base/limits.ts";
import { COMMAND_ID_BYTES } from "../../core/state_machine/exactly_once/command_gate.ts";
import { hasSqlMagic } from "../../core/state_machine/sql_magic.ts";
import type { ApplyContext } from "../../core/state_machine/state_machine.ts";
import type { EntryHeader } from "../../core/storage/log/log.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import {
  EntryKind,
  type Format,
  type Index,
  type LogTimeMs,
  type MachineVersion,
  machineVersionOf,
  type Stamp,
} from "../../base/types.ts";
import { decodeConfiguration, decodeUpgradeStamp } from "../../wire/messages/storage_codec.ts";
import { BytePages } from "./byte_pages.ts";
import type { SpooledBytes } from "./spool.ts";

/**
 * One input to the state machine: a log entry, or a version upgrade (`raise`) that the rehearsal
 * inserts.
 */
export type RecordedStep = CommandStep | VersionStep | ApplyContext & { readonly type: "tick" };

export interface CommandStep extends ApplyContext {
  readonly type: "command";
  readonly payload: Uint8Array;
  /** The reason why the new version of a typed state machine rejects the command, if it does. */
  readonly refusal?: string;
  /** Names the timer or the effect of an internal command. The first run sets it, or sets null. */
  label?: string | null | undefined;
}

interface VersionStep extends ApplyContext {
  readonly type: "configuration" | "raise";
  readonly version: MachineVersion;
  readonly format?: Format;
  readonly stamp?: Stamp | null;
}

export interface RecordedSnapshot {
  readonly meta: SnapshotMeta;
  readonly bytes: SpooledBytes;
}

export class Recording {
  /** The data source, for messages. */
  readonly origin: string;
  /** The state before the first step, or null if the recording starts at the first log entry. */
  snapshot: RecordedSnapshot | null = null;
  readonly steps: RecordedStep[] = [];
  /** The index of the last recorded entry, or the snapshot's last index if there are no entries. */
  lastIndex: Index;
  /** True if the size limit cut off later entries. */
  isTruncated = false;
  isBackup = false;
  /** An upper bound for the wall-clock time at which log time was 0, or null if unknown. */
  epochWallMs: LogTimeMs | null = null;
  #totalBytes = 0;
  readonly #pages = new BytePages();

  /** The first entry will be `index + 1`. */
  constructor(origin: string, index: Index) {
    this.origin = origin;
    this.lastIndex = index;
  }

  /** A rough estimate of the size of a snapshot taken during the replay. */
  get stateBytes(): number {
    return this.snapshot?.bytes.length || this.#totalBytes;
  }

  get hasSqlPages(): boolean {
    const payloads = this.steps.flatMap((step) => step.type === "command" ? [step.payload] : []);
    return payloads.some((payload) => hasSqlMagic(payload, COMMAND_ID_BYTES));
  }

  /** Copies the next entry. Returns false if the size limit is reached. */
  add({ index, term, timestampMs: logTimeMs, kind }: EntryHeader, payload: Uint8Array): boolean {
    this.#totalBytes += payload.length;
    this.isTruncated = this.#totalBytes > REHEARSAL_LOG_BYTES_MAX ||
      this.steps.length >= REHEARSAL_ENTRIES_MAX;
    if (this.isTruncated) return false;
    this.lastIndex = index;
    if (kind === EntryKind.command) {
      this.steps.push({
        type: "command",
        index,
        term,
        logTimeMs,
        payload: this.#pages.storeCopy(payload),
      });
    } else if (kind === EntryKind.tick) this.steps.push({ type: "tick", index, term, logTimeMs });
    else if (kind === EntryKind.configuration) {
      const configuration = decodeConfiguration(payload.slice());
      const { format } = configuration;
      const version = machineVersionOf(configuration);
      const stamp = decodeUpgradeStamp(payload.slice());
      this.steps.push({ type: "configuration", index, term, logTimeMs, format, version, stamp });
    }
    return true;
  }
}
