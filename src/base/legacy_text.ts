/**
 * Recognizes our own messages by their text, where no reason code is available: older versions send
 * none, and some errors have no field for one. Released versions depend on these strings, so never
 * reword them.
 *
 * This is the only file that matches the wording of our own messages, with one exception:
 * `stores/sql/protocol/ended_transaction.ts` has the phrase that `retryTransaction` needs.
 * (`vector_index.ts` matches an error of SQLite, which quotes text from the stored schema.)
 *
 * Every command of the CLI loads this file to report errors, so it imports only from `base`.
 *
 * @module
 */
import { OTHER_CODE_FIX, TYPED_CODE_FIX } from "./advice.ts";
import type { RefusalCode } from "./reason_codes.ts";
import type { NoteCode } from "./note_codes.ts";

// Rejections and errors.
//
// Versions without reason codes search our messages for these fragments, so our messages must keep
// them. legacy_text_test.ts checks this. We also use the fragments to derive the code of a message
// from such a version.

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

/** The text for an unreachable member that blocks an upgrade. Older clients compare it exactly. */
const UNREACHABLE_WAIT = "it is not connected: start it; remove it only if it is gone for good";

type Fragments = readonly (readonly [fragment: string, code: RefusalCode])[];

/** Fragments of the reason in a handshake reply. The first match wins. */
const HANDSHAKE_FRAGMENTS: Fragments = [
  [UNINITIALIZED_PREFIX, "uninitialized"],
  ["Of the clusters that share this port", "cluster_not_on_port"],
  // Older clients match this whole message, not only its start. The test has its full text.
  ["this node takes encrypted connections only", "tls_required"],
  ["which is none of the trusted authorities", "untrusted_authority"],
  ["is the clock of a machine wrong?", "certificate_not_yet_valid"],
  ["an authority whose own certificate has expired", "authority_expired"],
  ["expired at", "certificate_expired"],
  // For a CA that is not valid yet, the oldest nodes report only their runtime's error code.
  ["CERT_NOT_YET_VALID", "certificate_not_yet_valid"],
];

/** Fragments of the message in an error response. The first match wins. */
const ERROR_FRAGMENTS: Fragments = [
  ["with another data directory", "id_in_use"],
  ["as it is the witness: ", "member_is_witness"],
  ["as it is a server: ", "member_is_server"],
  ["its request id was used for another one", "request_id_reused"],
];

/** Matches the end of a message about a stuck node. Captures the failure and the advice. */
const STUCK_MESSAGE =
  /Node \d+ is stuck\. ([^]*)\. ((?:No node|Whether nodes?|Nodes?) [^.]*got past that entry.*)$/;

function refusalCodeFromText(text: string, fragments: Fragments): RefusalCode | undefined {
  return fragments.find(([fragment]) => text.includes(fragment))?.[1];
}

/**
 * Derives the refusal code from the text of a rejected handshake, for a node that sends no codes.
 */
export function legacyHandshakeCode(reason: string): RefusalCode | undefined {
  return refusalCodeFromText(reason, HANDSHAKE_FRAGMENTS);
}

/** Derives the refusal code from an error message, for a node that sends no codes. */
export function legacyErrorCode(message: string): RefusalCode | undefined {
  return STUCK_MESSAGE.test(message) ? "node_stuck" : refusalCodeFromText(message, ERROR_FRAGMENTS);
}

/** Extracts the reason arguments for the code that {@linkcode legacyErrorCode} returns. */
export function legacyErrorArgs(message: string): readonly string[] | undefined {
  return STUCK_MESSAGE.exec(message)?.slice(1);
}

/** Derives the code of a wait reason from its text, for a node that sends no codes. */
export function legacyWaitCode(reason: string): "unreachable" | undefined {
  return reason === UNREACHABLE_WAIT ? "unreachable" : undefined;
}

/** Formats an uninitialized node's rejection so that older clients recognize it. */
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

/** Returns the cluster's store, if the error shows that it cannot serve a request for keys. */
export function otherStoreOf({ message }: Error): "sql" | "custom" | null {
  // Nodes before 0.6.0 have no keys beside SQL.
  if (message.includes("accepts only SQL")) return "sql";
  return /\bnot (?:run )?the key-value store/.test(message) ? "custom" : null;
}

/** True if the error message reports that a snapshot has no SQL database. */
export function isSnapshotWithoutSql(message: string): boolean {
  return message.includes("not contain a SQL");
}

/** True if the leader could not parse a SQL call. A Hrana pipeline is libSQL's JSON request. */
export function isUnparsedPipeline(message: string): boolean {
  return message.startsWith("The body is not a Hrana pipeline");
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

/** Older clients recognize these notes by their prefixes, so our notes must keep the prefixes. */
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

/** Patterns for the notes of older nodes. A string matches as a prefix. The first match wins. */
const LEGACY_NOTES: readonly (readonly [NoteCode, string | RegExp])[] = [
  ...Object.entries(NOTE_PREFIXES) as [NoteCode, string][],
  ["not_formed", "The cluster has not formed yet"],
  ["not_formed", "This node has not joined its cluster yet: "],
  ["disk_full", "no room for more of the log: "],
  ["disk_stalled", "nothing becomes durable: "],
  ["snapshot_failed", "a snapshot was of no use, "],
  ["apply_behind", "its state machine is behind: "],
  ["store_nearly_full", "The store is nearly full"],
  ["store_full", "The store is full"],
  ["certificate", "its certificate "],
  ["certificate", 'the certificate authority "'],
  ["certificate", "the new certificate cannot be used"],
  ["peer_refused", /^node \d+(?:: | refuses this node, )/],
  ["cloned_node", /^node \d+ was cloned: /],
  ["forked_cluster", /^ALARM: Cluster ".*" has forked\./],
  ["backup_conflict", "ALARM: "],
  ["backup_late", "a backup is late: "],
  ["voters_missing", /^the cluster has \d+ voters? of \d+: /],
  ["voters_missing", /^node \d+ has been silent for more than /],
  ["voters_missing", /^only \d+ of \d+ servers have a vote/],
  ["removal_blocked", /^node \d+ is unreachable and remains a member, /],
  ["witness_disk", "the disk of the witness "],
  ["data_directory_lost", /: put it back, or back up \(raft snapshot save FILE\) and replace/],
];

/**
 * The steps that need a quorum. They are part of the text of notes and alarms, because older
 * clients print only that text.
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

/** Derives the code of a note from a node that sends no codes. */
export function legacyNoteCode(message: string): NoteCode {
  const match = LEGACY_NOTES.find(([, pattern]) =>
    typeof pattern === "string" ? message.startsWith(pattern) : pattern.test(message)
  );
  return match?.[0] ?? "other";
}
