/**
 * Removes the application's error texts and field names from a node's status, for the HTTP routes
 * that need no credential. An exception of the state machine can quote stored data, so showing it
 * there would leak that data.
 *
 * Such text has two sources: certain _notes_ (the messages in a status, each with a code), and the
 * reason why a node is _stuck_ (unable to apply an entry). Other messages can quote these texts, so
 * they are replaced wherever they occur.
 *
 * @module
 */
import type { WireStatus } from "../../wire/messages/node_status.ts";
import type { NoteCode } from "../../base/note_codes.ts";
import { replaceStuckReason } from "../../base/message_text.ts";

type Status = Pick<WireStatus, "notes" | "warnings" | "noteCodes" | "alarms" | "stuck">;

export const HIDDEN_DETAILS = "the log of the node has the details";

/** The notes that can contain private text, each with the summary that replaces it. */
const PUBLIC_NOTES: Partial<Record<NoteCode, string>> = {
  "migration_failed": "the new version of the state machine is not activated, because a " +
    "migration failed in a trial run",
  "backup_late": "a backup is late: no recent one is known",
  "backup_key": "a backup key is missing or unusable, or a recent backup is not encrypted",
  "field_missing": "the stored state lacks a field of the initial state",
  "sql_unavailable": "The leader cannot open the SQL database",
};

/** The `reason` of these events can be an exception of the state machine. */
const FAILURE_EVENTS = [
  "failed",
  "snapshot_failed",
  "backup_failed",
  "backup_late",
  "state_damaged",
];

/**
 * True if a logged event may have private text. A stuck node logs its reason with `stuck: true`.
 */
export function hasErrorText(event: string, fields: Readonly<Record<string, unknown>>): boolean {
  return fields["stuck"] === true || FAILURE_EVENTS.includes(event);
}

/** Hides the reason that a stuck node quotes in the message with which it rejects requests. */
export function withoutStuckReason(message: string): string {
  return replaceStuckReason(message, ` (${HIDDEN_DETAILS})`);
}

/** Maps each private text to its replacement. */
export function privateTexts(status: Status): Map<string, string> {
  const { notes, warnings = [], noteCodes = [], stuck = [] } = status;
  const texts = new Map(
    stuck.map(({ reason, index }) => [reason, `Cannot apply entry ${index} (${HIDDEN_DETAILS})`]),
  );
  // `noteCodes` has the codes of the notes, followed by those of the warnings.
  [...notes, ...warnings].forEach((note, at) => {
    const summary = PUBLIC_NOTES[noteCodes[at] ?? "other"];
    if (summary !== undefined) texts.set(note, `${summary} (${HIDDEN_DETAILS})`);
  });
  return texts;
}

/**
 * Returns the status with its private texts replaced in all notes, warnings, alarms and reasons.
 */
export function publicStatus<Full extends Status>(status: Full): Full {
  // One node's reason can be the start of another's. Replacing the shorter one first would leave
  // the rest of the longer one visible, so the longest is replaced first.
  const texts = [...privateTexts(status)].sort(([a], [b]) => b.length - a.length);
  if (texts.length === 0) return status;
  const hide = (text: string): string =>
    texts.reduce((rest, [secret, shown]) => rest.replaceAll(secret, shown), text);
  return {
    ...status,
    notes: status.notes.map(hide),
    warnings: status.warnings?.map(hide),
    alarms: status.alarms.map((alarm) => ({ ...alarm, message: hide(alarm.message) })),
    stuck: status.stuck?.map((node) => ({ ...node, reason: hide(node.reason) })),
  };
}
