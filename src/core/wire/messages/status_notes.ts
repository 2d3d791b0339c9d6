/**
 * Converts between `Note` objects and the parallel `notes` and `noteCodes` lists of a status.
 *
 * @module
 */
import { legacyNoteCode, NOTE_PREFIXES } from "./legacy_text.ts";
import type { NodeStatus } from "./node_status.ts";
import type { Note } from "./note_codes.ts";

/** Notes with these codes have a prefix by which older clients recognize them. */
const LABELED_CODES = ["other_cluster", "other_cluster_fix", "other_cluster_suspected"] as const;

/**
 * Returns the notes of a status, without warnings. Derives the codes if an older node sent none.
 */
export function notesOf(
  { notes, noteCodes = [], warnings = [] }: Pick<NodeStatus, "notes" | "noteCodes" | "warnings">,
): Note[] {
  return notes.filter((message) => !warnings.includes(message))
    .map((message, at) => ({ code: noteCodes[at] ?? legacyNoteCode(message), message }));
}

export function noteFields(notes: readonly Note[]): Pick<NodeStatus, "notes" | "noteCodes"> {
  if (notes.length === 0) return { notes: [] };
  return { notes: notes.map(({ message }) => message), noteCodes: notes.map(({ code }) => code) };
}

export function prefixedNote(code: typeof LABELED_CODES[number], detail: string): Note {
  return { code, message: `${NOTE_PREFIXES[code]}${detail}` };
}

export function noteDetail({ code, message }: Note): string {
  const labeled = LABELED_CODES.find((one) => one === code);
  const prefix = labeled === undefined ? "" : NOTE_PREFIXES[labeled];
  return message.startsWith(prefix) ? message.slice(prefix.length) : message;
}
