/**
 * Raises the cluster's revision above the revision of an imported etcd.
 *
 * Running etcd clients remember etcd's revisions. Without the raise, their watches would wait for
 * revisions that this cluster has not reached, and would miss changes.
 *
 * @module
 */
import { expectResult } from "../../../client/key_value/key_value_response.ts";
import { explainNewerCommand } from "../../../client/key_value/key_value_client.ts";
import { DeniedError, InvalidRequestError, RefusedError } from "../../../base/errors.ts";
import { REVISION_ABOVE_MAX, REVISION_LEAP } from "../../../base/limits.ts";
import { isFarAbove, isRestoreGap } from "../../../stores/key_value/undone_revisions.ts";
import type { Index } from "../../../base/types.ts";
import { encodeKvCommand } from "../../../wire/key_value/kv_codec.ts";
import { lastRevision } from "../../cluster/last_revision.ts";
import type { CommandContext } from "../../command.ts";
import { commandHint } from "../../line/suggested_command.ts";

const EARLIER_BACKUPS = "after such a large jump in revisions, restoring an earlier backup can " +
  "make revisions and fencing tokens go backwards; to prevent that, pass the last revision to " +
  "raft snapshot restore --above";

/** The revisions that the cluster's revision must exceed. */
export interface RevisionsToExceed {
  /** Undefined if the keys are not from etcd. */
  readonly source: Index | undefined;
  /** The value of `--above`. */
  readonly above: Index | undefined;
}

/**
 * Raises the revision if the store is empty or the user passed `--above`. Returns warnings for
 * the user. A rejected raise throws only with `--above`.
 *
 * A very large raise also needs `--yes`, because restoring an earlier backup could then make
 * revisions go backwards. No etcd reaches such a revision through normal writes.
 */
export async function raiseRevision(
  context: CommandContext,
  other: RevisionsToExceed,
): Promise<string[]> {
  if (other.source === undefined && other.above === undefined) return [];
  const above = Math.max(other.source ?? 0, other.above ?? 0);
  const despiteKeys = other.above !== undefined;
  const { revision: last, index } = await lastRevision(context);
  const isAbove = isFarAbove(Math.max(last, index), above);
  if (isAbove && !despiteKeys) return [];
  const isLargeJump = !isAbove && above <= REVISION_ABOVE_MAX &&
    isRestoreGap(index, above + REVISION_LEAP);
  const kept = (why: string): string[] =>
    revisionNotRaisedNotes(context, { above, why, isLargeJump });
  if (isLargeJump && !despiteKeys) return kept(EARLIER_BACKUPS);
  if (isLargeJump && !context.globals.yes) {
    throw new RefusedError(
      `Cannot raise the revision above ${above} without --yes`,
      [EARLIER_BACKUPS],
      {
        fix: ["check the number, add --yes, and take a new backup afterwards"],
      },
    );
  }
  const command = encodeKvCommand({ type: "raiseRevision", above, despiteKeys });
  const cluster = await context.cluster();
  try {
    const proposed = cluster.propose(command, { timeoutMs: context.globals.timeoutMs });
    const { revision } = expectResult(await proposed.catch(explainNewerCommand), "history");
    if (!isFarAbove(revision, above)) return kept("the store already had keys before the import");
    if (revision !== above + REVISION_LEAP) return [];
    context.info(
      `raised the revision to ${revision}, far above ${above}; earlier revisions are compacted`,
    );
    return isLargeJump ? [`take a new backup: ${EARLIER_BACKUPS}`] : [];
  } catch (error) {
    const isRefused = error instanceof RefusedError || error instanceof DeniedError ||
      error instanceof InvalidRequestError;
    if (despiteKeys || !isRefused) throw error;
    return kept(error.message);
  }
}

function revisionNotRaisedNotes(
  context: CommandContext,
  { above, why, isLargeJump }: {
    readonly above: Index;
    readonly why: string;
    readonly isLargeJump: boolean;
  },
): string[] {
  const emptyFile = context.host.isPosix ? "/dev/null" : "EMPTY_FILE";
  const orRaise =
    ", or raise the revision before they connect (this discards the cluster's history): " +
    commandHint(context, [`import --above ${above}${isLargeJump ? " --yes" : ""} ${emptyFile}`]);
  return [
    `the revision was not raised above etcd's revision ${above}: ${why}`,
    "etcd clients that are still running, such as Kubernetes controllers, may miss changes " +
    "in this cluster without an error",
    `restart the etcd clients${above <= REVISION_ABOVE_MAX ? orRaise : ""}`,
  ];
}
