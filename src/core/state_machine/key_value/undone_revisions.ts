/**
 * Revisions that a backup has undone. A cluster that was made of one goes on
 * {@linkcode INDEX_LEAP} behind it, so that no revision is given out twice. Whoever has heard of
 * what the old cluster wrote after the backup would keep that for ever, if a watch went on from
 * there; and would take what the backup has for what was there at such a revision.
 *
 * @module
 */
import { INDEX_LEAP, REVISION_LEAP } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import type { KeyValueHistory } from "./key_value_history.ts";

/** What is looked at. */
type LookedAt = Pick<
  KeyValueHistory,
  "lastRevision" | "keptFrom" | "start" | "end" | "firstOf" | "revisionOf"
>;

/**
 * Where a watch may begin again that would go on from an undone revision; null where `from` is
 * none.
 *
 * @param last What was applied last: an entry of any kind, and a command. Lists tell the latter as
 * their revision, whether or not it has changed a key, and watches go on behind that.
 */
export function revisionBehindUndone(
  history: LookedAt,
  from: Index,
  last: { readonly index: Index; readonly command: Index },
): Index | null {
  const number = history.firstOf(from);
  const isLast = number === history.end;
  const { lastRevision } = history;
  // Else the history does not know of the restore: an older build has made it, or may be a member.
  const next = !isLast
    ? history.revisionOf(number)
    : isLeap(from, lastRevision)
    ? lastRevision
    : Math.max(last.index, last.command) + 1;
  if (!isLeap(from, next)) return null;
  const before = isLast && isLeap(last.command, next)
    ? last.command
    : number > history.start
    ? history.revisionOf(number - 1)
    : history.keptFrom - 1;
  return from > before + 1 ? next : null;
}

/** Whether a revision is one of a store that was raised above another one, or above a later one. */
export function isFarAbove(revision: Index, other: Index): boolean {
  return revision - other >= REVISION_LEAP / 2;
}

/** Whether a restore lies between two revisions: no cluster lives for so many entries. */
export function isLeap(from: Index, to: Index): boolean {
  return to - from >= INDEX_LEAP / 2;
}
