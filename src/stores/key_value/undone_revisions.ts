/**
 * Detects revisions that were rolled back by restoring a backup.
 *
 * A restored cluster continues {@linkcode INDEX_LEAP} above the backup, so that no revision is used
 * twice. A client may still hold a revision that the old cluster wrote after the backup. If its
 * watch could resume there, the client would keep the rolled-back changes forever. A read at that
 * revision would wrongly return the contents of the backup.
 *
 * @module
 */
import { INDEX_LEAP, REVISION_LEAP } from "../../base/limits.ts";
import type { Index } from "../../base/types.ts";
import type { KeyValueHistory } from "./key_value_history.ts";

type HistoryReader = Pick<
  KeyValueHistory,
  "lastRevision" | "keptFrom" | "start" | "end" | "firstOf" | "revisionOf"
>;

/**
 * If a watch from `from` would resume after a rolled-back revision, returns the first revision at
 * which a new watch may start. Otherwise returns null.
 *
 * @param last The last applied entry and the last applied command. A list reports that command's
 * revision even if no key changed, and clients start watches after it.
 */
export function revisionAfterRollback(
  history: HistoryReader,
  from: Index,
  last: { readonly index: Index; readonly command: Index },
): Index | null {
  const number = history.firstOf(from);
  const isLast = number === history.end;
  const { lastRevision } = history;
  // The last case is for a history that does not record the restore, because of an older build.
  const next = !isLast
    ? history.revisionOf(number)
    : isRestoreGap(from, lastRevision)
    ? lastRevision
    : Math.max(last.index, last.command) + 1;
  if (!isRestoreGap(from, next)) return null;
  const before = isLast && isRestoreGap(last.command, next)
    ? last.command
    : number > history.start
    ? history.revisionOf(number - 1)
    : history.keptFrom - 1;
  return from > before + 1 ? next : null;
}

/** True if the gap shows that the revision was raised above `other` (see `REVISION_LEAP`). */
export function isFarAbove(revision: Index, other: Index): boolean {
  return revision - other >= REVISION_LEAP / 2;
}

/** True if the gap is so large that only a restore can have caused it. */
export function isRestoreGap(from: Index, to: Index): boolean {
  return to - from >= INDEX_LEAP / 2;
}
