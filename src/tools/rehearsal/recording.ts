/**
 * A recording of what a cluster did: a snapshot and the entries behind it, in memory. So every run
 * of a rehearsal gets the same, whatever the node does meanwhile.
 *
 * @module
 */
import { REHEARSAL_ENTRIES_MAX, REHEARSAL_LOG_BYTES_MAX } from "../../base/limits.ts";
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
} from "../../base/types.ts";
import { decodeConfiguration } from "../../core/wire/messages/storage_codec.ts";
import { BytePages } from "./byte_pages.ts";

/** What is done to a machine: an entry of the log, or the raise that a rehearsal puts in. */
export type Step =
  & ApplyContext
  & (
    | { readonly type: "command"; readonly payload: Uint8Array }
    | { readonly type: "tick" }
    | { readonly type: "configuration"; readonly format: Format; readonly version: MachineVersion }
    | { readonly type: "raise"; readonly version: MachineVersion }
  );

/** A snapshot with the state that it carries. */
export interface RecordedSnapshot {
  readonly meta: SnapshotMeta;
  readonly chunks: readonly Uint8Array[];
}

export class Recording {
  /** Where it is from, in words. */
  readonly origin: string;
  /** The state before the first step; null where the log is there from its beginning. */
  snapshot: RecordedSnapshot | null = null;
  readonly steps: Step[] = [];
  /** The last entry, of the snapshot or behind it. */
  lastIndex: Index;
  /** Whether there were more entries than a rehearsal takes. */
  isCut = false;
  /** Whether it is of a backup, which never has entries. */
  isBackup = false;
  /** The time of the wall at which log time was 0, or later; null where nobody knows. */
  birthWallMs: LogTimeMs | null = null;
  #bytes = 0;
  readonly #pages = new BytePages();

  /** Begins behind the entry with this index. */
  constructor(origin: string, index: Index) {
    this.origin = origin;
    this.lastIndex = index;
  }

  /** About how large a snapshot may get on the way. */
  get stateBytes(): number {
    return this.snapshot?.chunks.reduce((sum, { length }) => sum + length, 0) || this.#bytes;
  }

  /** Takes a copy of the next entry; false where there is no room for it. */
  add({ index, term, timestampMs: logTimeMs, kind }: EntryHeader, payload: Uint8Array): boolean {
    this.#bytes += payload.length;
    this.isCut = this.#bytes > REHEARSAL_LOG_BYTES_MAX ||
      this.steps.length >= REHEARSAL_ENTRIES_MAX;
    if (this.isCut) return false;
    this.lastIndex = index;
    if (kind === EntryKind.command) {
      this.steps.push({
        type: "command",
        index,
        term,
        logTimeMs,
        payload: this.#pages.keep(payload),
      });
    } else if (kind === EntryKind.tick) this.steps.push({ type: "tick", index, term, logTimeMs });
    else if (kind === EntryKind.configuration) {
      const configuration = decodeConfiguration(payload.slice());
      const { format } = configuration;
      const version = machineVersionOf(configuration);
      this.steps.push({ type: "configuration", index, term, logTimeMs, format, version });
    }
    return true;
  }
}
