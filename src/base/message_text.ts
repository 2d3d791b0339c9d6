/**
 * Recognizes our own messages by their text, where a message has no field for a reason code. The
 * previous release matches the same strings, so do not reword them.
 *
 * This is the only file that matches the wording of our own messages, with one exception:
 * `stores/sql/protocol/ended_transaction.ts` has the phrase that `retryTransaction` needs.
 * (`vector_index.ts` matches an error of SQLite, which quotes text from the stored schema.)
 *
 * Every command of the CLI loads this file to report errors, so it imports only from `base`.
 *
 * @module
 */
import { OTHER_CODE_FIX, TYPED_CODE_FIX } from "./advice/wire_advice.ts";
import type { NoteCode } from "./note_codes.ts";

// Rejections and errors.

/** The prefix of an uninitialized node's handshake rejection. */
const UNINITIALIZED_PREFIX = "This node has no id yet: ";

/**
 * State machine results have no field for a reason code, so clients of all versions compare this
 * text and the next.
 */
export const UNKNOWN_QUERY = "The query cannot be decoded";

export const NEWER_COMMAND = "This version of the program does not know the command";

/** True if the message reports that the state machine cannot decode the query. */
export function isUnknownQuery({ message }: { readonly message: string }): boolean {
  return message === UNKNOWN_QUERY;
}

/** True if the message reports that the command needs a newer release. */
export function isNewerCommand({ message }: { readonly message: string }): boolean {
  return message === NEWER_COMMAND;
}

const CODE_FIXES: readonly string[] = [OTHER_CODE_FIX, TYPED_CODE_FIX];

/** Returns the advice at the end of a warning about differing state machine code, if it has any. */
export function otherCodeFixOf(warning: string): string | undefined {
  return CODE_FIXES.find((fix) => warning.endsWith(`; ${fix}`));
}

/** Removes the advice from the end of a warning about differing state machine code. */
export function withoutOtherCodeFix(warning: string): string {
  const fix = otherCodeFixOf(warning);
  return fix === undefined ? warning : warning.slice(0, -`; ${fix}`.length);
}

/** True if `line` is advice about differing state machine code. */
export function isOtherCodeFix(line: string): boolean {
  return CODE_FIXES.includes(line);
}

export function withUninitializedPrefix(waitsFor: string): string {
  return `${UNINITIALIZED_PREFIX}${waitsFor}`;
}

export function withoutUninitializedPrefix(reason: string): string {
  return reason.startsWith(UNINITIALIZED_PREFIX)
    ? reason.slice(UNINITIALIZED_PREFIX.length)
    : reason;
}

/** Matches all text after the words "is stuck" or "are stuck" at the end of a sentence. */
const STUCK_REASON = /(?<= (?:is|are) stuck)\. .*/s;

/** Replaces the reason that a stuck node quotes in the message with which it rejects requests. */
export function replaceStuckReason(message: string, replacement: string): string {
  return message.replace(STUCK_REASON, replacement);
}

// Errors of the stores, which have no reason code.

/** True if the error shows that the cluster runs a custom state machine. */
export function lacksKeyValueStore({ message }: Error): boolean {
  return /\bnot (?:run )?the key-value store/.test(message);
}

/** True if the error message reports that a snapshot has no SQL database. */
export function isSnapshotWithoutSql(message: string): boolean {
  return message.includes("not contain a SQL");
}

/** Returns the server's flag that the message of an exceeded SQL limit names. */
export function sqlLimitFlagOf(message: string): string | undefined {
  return /--sql-[a-z-]+/.exec(message)?.[0];
}

/** True if the error message mentions SQLite's `writable_schema`. */
export function namesWritableSchema(message: string): boolean {
  return message.includes("writable_schema");
}

/** True if a timer or effect must wait for a version that accepts its input. */
export function isBlockedInput(message: string): boolean {
  return message.includes("no definition for the current state accepts the input");
}

// Status notes.

/** The fixed starts of notes. A client removes them if it shows the rest under its own heading. */
export const NOTE_PREFIXES = {
  "one_copy": "one copy: ",
  "witness_filling": "the witness has used ",
  "other_cluster": "two clusters: ",
  "other_cluster_fix": "two clusters, fix: ",
  "other_cluster_suspected": "two clusters, perhaps: ",
} as const satisfies Partial<Record<NoteCode, string>>;

/** Removes the fixed text with which a status note of this code starts. */
export function withoutNotePrefix(code: keyof typeof NOTE_PREFIXES, message: string): string {
  const prefix = NOTE_PREFIXES[code];
  return message.startsWith(prefix) ? message.slice(prefix.length) : message;
}

/**
 * The steps that need a quorum. They are part of the text of notes and alarms.
 */
const QUORUM_STEPS: readonly (readonly [step: RegExp, replacement: string])[] = [
  [/; delete unused keys, or raise the quota: .*$/, ""],
  [/, or back up \(raft snapshot save FILE\) and replace the node$/, ""],
  [/, or (?:run|allow the upgrade with) raft member remove \d+$/, ""],
  [/; to add a spare .*$/, ""],
  [/ or replace the witness\b/, ""],
  [/\. If a node is still stuck with that code, .*$/, ""],
  [
    /\. (?:If the other voters have a quorum, s|S)top (?:it|each node with a wrong state), run "raft recover rejoin .*$/,
    ". A repair needs a quorum of the other voters, so restore that quorum first",
  ],
];

/** Removes the advice that needs a quorum from the text of a note or an alarm. */
export function withoutQuorumSteps(message: string): string {
  return QUORUM_STEPS.reduce((text, [step, instead]) => text.replace(step, instead), message);
}
