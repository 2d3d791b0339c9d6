/**
 * Compatibility with versions that send no reason codes. This is the only file that matches the
 * text of this project's messages. The text in it was released, and must never be reworded.
 *
 * @module
 */
import { OTHER_CODE_FIX } from "../../../base/advice.ts";
import type { RefusalCode } from "../../../base/reason_codes.ts";
import type { NoteCode } from "./note_codes.ts";

// Refusals and errors.
//
// Versions without reason codes look for these fragments in the messages of this version, so the
// messages must keep them: tests/core/wire/messages/legacy_text_test.ts checks that. In the other
// direction, the fragments give the code of a message that such a version has sent.

/** The start of the refusal of a node that has no id. What the node waits for follows it. */
const UNINITIALIZED_PREFIX = "This node has no id yet: ";

/**
 * The key-value store's rejection of a query that it cannot decode. The result of a state machine
 * has no field for a code, so clients of every version compare this text.
 */
export const UNKNOWN_QUERY = "The query cannot be decoded";

/** The same for a command that only a newer version knows. */
export const NEWER_COMMAND = "This version of the program does not know the command";

/** Whether a key-value store rejected a query because it cannot decode it. */
export function isUnknownQuery({ message }: { readonly message: string }): boolean {
  return message === UNKNOWN_QUERY;
}

/** Whether a key-value store rejected a command because only a newer version knows it. */
export function isNewerCommand({ message }: { readonly message: string }): boolean {
  return message === NEWER_COMMAND;
}

/** A warning from a node's status, without {@linkcode OTHER_CODE_FIX} at its end. */
export function withoutOtherCodeFix(warning: string): string {
  const ending = `; ${OTHER_CODE_FIX}`;
  return warning.endsWith(ending) ? warning.slice(0, -ending.length) : warning;
}

/** Whether a line in a list of warnings is {@linkcode OTHER_CODE_FIX} and not a warning. */
export function isOtherCodeFix(line: string): boolean {
  return line === OTHER_CODE_FIX;
}

/** Why a member blocks an upgrade, as older clients compare it. */
const UNREACHABLE_WAIT = "it is not connected: start it; remove it only if it is gone for good";

type Fragments = readonly (readonly [fragment: string, code: RefusalCode])[];

/** Fragments of the reason in a handshake reply. The first match decides. */
const HANDSHAKE_FRAGMENTS: Fragments = [
  [UNINITIALIZED_PREFIX, "uninitialized"],
  ["Of the clusters that share this port", "cluster_not_on_port"],
  // Older clients match this whole message, not only its start. The test has its full text.
  ["this node takes encrypted connections only", "tls_required"],
  ["which is none of the trusted authorities", "untrusted_authority"],
  ["is the clock of a machine wrong?", "certificate_not_yet_valid"],
  ["an authority whose own certificate has expired", "authority_expired"],
  ["expired at", "certificate_expired"],
  // The oldest nodes report an authority that is not valid yet only by the code of their runtime.
  ["CERT_NOT_YET_VALID", "certificate_not_yet_valid"],
];

/** Fragments of the message in an error response. The first match decides. */
const ERROR_FRAGMENTS: Fragments = [
  ["with another data directory", "id_in_use"],
  ["as it is the witness: ", "member_is_witness"],
  ["as it is a server: ", "member_is_server"],
  ["its request id was used for another one", "request_id_reused"],
];

/** The end of a message about a stuck node. The groups are the failure and the advice. */
const STUCK_MESSAGE =
  /Node \d+ is stuck\. ([^]*)\. ((?:No node|Whether nodes?|Nodes?) [^.]*got past that entry.*)$/;

function codeIn(text: string, fragments: Fragments): RefusalCode | undefined {
  return fragments.find(([fragment]) => text.includes(fragment))?.[1];
}

/** The code of a handshake refusal that has only a text. */
export function legacyHandshakeCode(reason: string): RefusalCode | undefined {
  return codeIn(reason, HANDSHAKE_FRAGMENTS);
}

/** The code of an error response that has only a text. */
export function legacyErrorCode(message: string): RefusalCode | undefined {
  return STUCK_MESSAGE.test(message) ? "node_stuck" : codeIn(message, ERROR_FRAGMENTS);
}

/** The arguments that belong to {@linkcode legacyErrorCode}. */
export function legacyErrorArgs(message: string): readonly string[] | undefined {
  return STUCK_MESSAGE.exec(message)?.slice(1);
}

/** The code of a member that blocks an upgrade, if the status has only a text. */
export function legacyWaitCode(reason: string): "unreachable" | undefined {
  return reason === UNREACHABLE_WAIT ? "unreachable" : undefined;
}

/** The reason that an uninitialized node sends, in the form that older clients recognize. */
export function withUninitializedPrefix(waitsFor: string): string {
  return `${UNINITIALIZED_PREFIX}${waitsFor}`;
}

/** What an uninitialized node waits for, given the reason that it has sent. */
export function withoutUninitializedPrefix(reason: string): string {
  return reason.startsWith(UNINITIALIZED_PREFIX)
    ? reason.slice(UNINITIALIZED_PREFIX.length)
    : reason;
}

// Status notes.

/** Older clients recognize these notes by their first words, so our notes must start with them. */
export const NOTE_PREFIXES = {
  "one_copy": "one copy: ",
  "witness_filling": "the witness has used ",
  "other_cluster": "two clusters: ",
  "other_cluster_fix": "two clusters, fix: ",
  "other_cluster_suspected": "two clusters, perhaps: ",
} as const satisfies Partial<Record<NoteCode, string>>;

/** The notes of older nodes. A string is a prefix. The first match decides. */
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

/** The code of a note from a node that sends no codes. */
export function legacyNoteCode(message: string): NoteCode {
  const match = LEGACY_NOTES.find(([, pattern]) =>
    typeof pattern === "string" ? message.startsWith(pattern) : pattern.test(message)
  );
  return match?.[0] ?? "other";
}
