/**
 * Converts between notes with codes and the fields of a status that carry them.
 *
 * @module
 */
import { legacyNoteCode, NOTE_PREFIXES } from "./legacy_text.ts";
import type { NodeStatus } from "./node_status.ts";
import type { Note } from "./note_codes.ts";

/** The notes whose prefix is only a label for older clients, and not part of the sentence. */
const LABELED_CODES = ["other_cluster", "other_cluster_fix", "other_cluster_suspected"] as const;

/** The notes of a status without its warnings, each with its code. Also works for older nodes. */
export function notesOf(
  { notes, noteCodes = [], warnings = [] }: Pick<NodeStatus, "notes" | "noteCodes" | "warnings">,
): Note[] {
  return notes.filter((message) => !warnings.includes(message))
    .map((message, at) => ({ code: noteCodes[at] ?? legacyNoteCode(message), message }));
}

/** The fields of a status that carry these notes. */
export function noteFields(notes: readonly Note[]): Pick<NodeStatus, "notes" | "noteCodes"> {
  if (notes.length === 0) return { notes: [] };
  return { notes: notes.map(({ message }) => message), noteCodes: notes.map(({ code }) => code) };
}

/** A note with the label that older clients look for. */
export function prefixedNote(code: typeof LABELED_CODES[number], detail: string): Note {
  return { code, message: `${NOTE_PREFIXES[code]}${detail}` };
}

/** The message of a note without the label that {@linkcode prefixedNote} adds. */
export function noteDetail({ code, message }: Note): string {
  const labeled = LABELED_CODES.find((one) => one === code);
  const prefix = labeled === undefined ? "" : NOTE_PREFIXES[labeled];
  return message.startsWith(prefix) ? message.slice(prefix.length) : message;
}
