/**
 * Converts between `Note` objects and the parallel `notes` and `noteCodes` lists of a status.
 *
 * @module
 */
import { NOTE_PREFIXES, withoutNotePrefix } from "../../base/message_text.ts";
import type { NodeStatus } from "./node_status.ts";
import { INFO_NOTE_CODES, type Note } from "../../base/note_codes.ts";

/** Notes with these codes start with a fixed prefix. */
const LABELED_CODES = ["other_cluster", "other_cluster_fix", "other_cluster_suspected"] as const;

type NoteFields = Pick<NodeStatus, "notes" | "noteCodes" | "warnings">;

function isInfo({ code, isWarning }: Note): boolean {
  return INFO_NOTE_CODES.includes(code) && !isWarning;
}

/**
 * Returns the notes of a status, each with its code. Omits the warnings that have no known code.
 */
export function notesOf({ notes, noteCodes = [], warnings = [] }: NoteFields): Note[] {
  const problems = notes.filter((message) => !warnings.includes(message))
    .map((message, at): Note => ({ code: noteCodes[at] ?? "other", message }))
    .map((note) => note.code === "memory_low" ? { ...note, isWarning: true } : note);
  const infos = warnings
    .map((message, at): Note => ({ code: noteCodes[problems.length + at] ?? "other", message }));
  return [...problems, ...infos.filter(isInfo)];
}

/** Returns the warnings that `notesOf` omits. */
export function uncodedWarningsOf(status: NoteFields): string[] {
  const coded = notesOf(status).map(({ message }) => message);
  return (status.warnings ?? []).filter((message) => !coded.includes(message));
}

/** Converts notes to the fields of a status: `notes`, `noteCodes` and `warnings`. */
export function noteFields(notes: readonly Note[], uncoded: readonly string[] = []): NoteFields {
  const [problems, infos] = [notes.filter((note) => !isInfo(note)), notes.filter(isInfo)];
  const warnings = [...infos.map(({ message }) => message), ...uncoded];
  return {
    notes: problems.map(({ message }) => message),
    ...(notes.length > 0 && { noteCodes: [...problems, ...infos].map(({ code }) => code) }),
    ...(warnings.length > 0 && { warnings }),
  };
}

/** Creates a note whose message is the fixed prefix of `code`, followed by `detail`. */
export function prefixedNote(code: typeof LABELED_CODES[number], detail: string): Note {
  return { code, message: `${NOTE_PREFIXES[code]}${detail}` };
}

/** Returns the message of a note without the fixed prefix of its code. */
export function noteDetail({ code, message }: Note): string {
  const labeled = LABELED_CODES.find((one) => one === code);
  return labeled === undefined ? message : withoutNotePrefix(labeled, message);
}
