/**
 * Pairs the notes of a status with their codes.
 *
 * @module
 */
import type { NodeStatus } from "./node_status.ts";
import type { Note } from "./note_codes.ts";

/** The notes of a status without its warnings, each with its code. */
export function notesOf(
  { notes, noteCodes = [], warnings = [] }: Pick<NodeStatus, "notes" | "noteCodes" | "warnings">,
): Note[] {
  return notes.filter((message) => !warnings.includes(message))
    .map((message, at) => ({ code: noteCodes[at] ?? "other", message }));
}
