/**
 * Compatibility with versions that send no reason codes. This is the only file that matches the
 * text of this project's messages. The text in it was released, and must never be reworded.
 *
 * @module
 */
import type { NoteCode } from "./note_codes.ts";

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
