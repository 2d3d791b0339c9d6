/**
 * Tables that compare commands with similar purposes, for help, the man page and the reference.
 *
 * @module
 */

export const COMPARISON_HEADING = "Which command do I use?";

export interface CommandComparison {
  readonly title: string;
  /** The commands and command groups whose help shows the table. */
  readonly shownFor: readonly string[];
  readonly rows: readonly (readonly [command: string, purpose: string])[];
}

export const commandComparisons: readonly CommandComparison[] = [
  {
    title: "Taking a node out of service",
    shownFor: ["drain", "member demote", "leave", "member remove"],
    rows: [
      [
        "drain",
        "Prepare a node for a restart or maintenance. It remains a member. Undo with raft undrain",
      ],
      [
        "member demote",
        "Keep a node as a learner, which replicates the data but does not vote. Undo with raft " +
        "member promote",
      ],
      [
        "leave",
        "Remove a node permanently. If a spare (standby node) has caught up, it gets the node's " +
        "vote in the same step",
      ],
      [
        "member remove",
        "Remove a node permanently, for example after its machine has failed. The command does " +
        "not pass its vote to a standby node",
      ],
    ],
  },
  {
    title: "Saving and restoring data",
    shownFor: ["backup", "snapshot", "export"],
    rows: [
      [
        "backup run",
        "Write verified backups to a directory or S3, optionally with a schedule and retention. " +
        "Restore with raft backup restore. With raft start --backup, the nodes do this themselves",
      ],
      [
        "snapshot save",
        "Write one full backup to a file. Restore with raft snapshot restore, which creates a " +
        "new cluster",
      ],
      [
        "export",
        "Print keys and values as JSON Lines, to read them or copy them into a running cluster " +
        "with raft import. Typed state is printed as one JSON object. This is not a full backup",
      ],
      [
        "snapshot trigger",
        "Make a node take a local snapshot and compact its log. This is not a backup",
      ],
    ],
  },
];

export function comparisonFor(name: string): CommandComparison | undefined {
  return commandComparisons.find(({ shownFor }) =>
    shownFor.some((shown) => name === shown || name.startsWith(`${shown} `))
  );
}
