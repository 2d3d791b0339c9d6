/**
 * The quarantine folders that the node never deletes, because they may hold the data of another
 * cluster. They can keep a disk full, so each report of a shortage names them.
 *
 * @module
 */
import type { Note, NoteCode } from "../../../base/note_codes.ts";

const SHORTAGE_CODES: readonly NoteCode[] = ["disk_full", "disk_low", "snapshot_failed"];

export class KeptFolders {
  /** Relative to the data directory, because a status can be public. */
  names: readonly string[] = [];

  get advice(): string {
    return `to free space, move ${this.names.join(" and ")} from the data directory to another ` +
      "volume: this may be the only copy of an earlier cluster's data";
  }

  withAdvice(note: Note): Note {
    if (this.names.length === 0 || !SHORTAGE_CODES.includes(note.code)) return note;
    return { ...note, message: `${note.message}; ${this.advice}` };
  }
}
