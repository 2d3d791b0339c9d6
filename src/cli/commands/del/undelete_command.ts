/**
 * `raft undelete`: restores deleted keys from the cluster's key history, or from a file that `raft
 * del` saved.
 *
 * @module
 */
import { data, integer, optional, settings, text, toggle } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { counted } from "../../../base/text/counted.ts";
import { DeniedError, RefusedError, RevisionCompactedError } from "../../../base/errors.ts";
import { DELETIONS_LISTED_DEFAULT, LIST_ITEMS_MAX } from "../../../base/limits.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { toByteString } from "../../../base/text/byte_string.ts";
import { isInRange } from "../../../client/key_value/key_range.ts";
import type { Index } from "../../../base/types.ts";
import type { KvCopiedEntry } from "../../../wire/key_value/kv_messages.ts";
import { keyBytes, printable, toBytes } from "../../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { onStopSignals, signalExitCode } from "../../terminal.ts";
import { DeletedFileWriter, openDeletedFile, undoCommand } from "./deleted_file.ts";
import { fetchClusterId, listDeletions, undeleteCommand } from "./deletion_list.ts";
import { type CopiedPage, HistoryUsage } from "./key_copies.ts";
import { type Entries, type KeyRestoreOptions, KeyRestorer } from "./restore_keys.ts";
import {
  type KeySelector,
  rangeOf,
  readAsOf,
  readLastEntries,
  summarizeChanges,
} from "./recent_changes.ts";

type Selection = KeySelector & Pick<KeyRestoreOptions, "withPlaces" | "dryRun">;

interface RestoreSource extends KeyRestoreOptions {
  readonly entries: Entries;
  readonly count: number;
  readonly notes: readonly string[];
  /** Instructions for resuming after an interruption or a failure. */
  readonly resumeHint: string;
}

async function restore(context: CommandContext, source: RestoreSource): Promise<CommandResult> {
  const { entries, count, dryRun, resumeHint } = source;
  const work = new KeyRestorer(context, (await context.cluster()).keyValue, source);
  const show = (count: number): string => counted(count, "key");
  const release = onStopSignals(context, (signal) => {
    if (!dryRun) context.warn(`interrupted before all keys were restored; ${resumeHint}`);
    if (!context.isInShell) context.host.exitNow(signalExitCode(signal));
  });
  try {
    await withProgress(
      context,
      "restoring",
      (to) => work.run(entries, (n) => to(n, count)),
      show,
    );
  } catch (cause) {
    const report = toErrorReport(cause, { isWrite: true, hasManyRequests: true });
    const before = dryRun ? 0 : work.counts.restored;
    throw new CommandFailure(`not all keys were restored: ${report.message}`, {
      exit: report.exit,
      applied: before > 0 ? "unknown" : report.applied,
      why: [...report.why, `restored before the failure: ${show(before)}`],
      fix: [...report.fix, resumeHint],
      isRetryable: report.retryable,
      cause,
    });
  } finally {
    release();
  }
  const { restored, written, ended, places } = work.counts;
  const waiter = printable(work.firstQueueKey ?? new Uint8Array());
  const skipped: readonly [number, string][] = [
    [written, "created again after the deletion"],
    [ended, "whose lease or TTL has expired"],
    [
      places,
      `in lock or election queues, such as "${waiter}" (to restore them, add --with-places)`,
    ],
  ];
  return {
    document: { ...work.counts, ...(dryRun ? { dryRun } : {}) },
    text: `${dryRun ? "would restore" : "restored"} ${show(restored)}`,
    quietText: dryRun ? `would restore ${show(restored)}` : "",
    hasOnlyRead: dryRun,
    warnings: [
      ...skipped.filter(([n]) => n > 0).map(([n, why]) => `skipped ${show(n)} ${why}`),
      ...source.notes,
    ],
  };
}

const NO_LIFETIMES =
  "the file has no expiry times: restored keys that had a --ttl no longer expire";
const HISTORY_GAP =
  "the cluster no longer has all changes since this deletion: if a key was later " +
  "recreated and deleted on purpose, it may have been restored too";
const BACKUP_FIX = "read the old keys from a backup: raft export --snapshot FILE";

/**
 * Saves the keys to a file, so that an interrupted restore can be resumed. The writes of a large
 * restore can push the deleted values out of the history. Returns null if saving fails.
 */
async function saveKeysForResume(
  context: CommandContext,
  { entries, revision, prefix }: CopiedPage & { readonly prefix: Uint8Array },
): Promise<DeletedFileWriter | null> {
  const clusterId = await fetchClusterId(context);
  let file: DeletedFileWriter | null = null;
  try {
    file = await DeletedFileWriter.create(context, { clusterId, revision, prefix });
    for (let at = 0; at < entries.length; at += LIST_ITEMS_MAX) {
      file.add(entries.slice(at, at + LIST_ITEMS_MAX));
    }
    await file.markComplete();
    file.deletedAt(revision);
    await file.sync();
    context.info(`if this command is interrupted, resume with: ${undoCommand(context, file.path)}`);
    return file;
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    await file?.discard();
    context.warn(
      "do not interrupt this command, because the keys could not be saved to a file " +
        `first: ${error.message}`,
    );
    return null;
  }
}

interface HistorySelection {
  /** A revision at which the keys existed. */
  readonly revision: Index;
  /** True to undo only the deletion at the next revision. */
  readonly isOneDeletion: boolean;
}

/** The selected keys, each as it was immediately before its deletion. */
interface DeletedKeys extends CopiedPage {
  readonly created: ReadonlySet<string>;
  /** The number of keys that were updated between the selected revision and their deletion. */
  readonly updatedCount: number;
  readonly deletionCount: number;
}

async function readDeletedKeys(
  context: CommandContext,
  { revision, isOneDeletion, ...keys }: KeySelector & HistorySelection,
): Promise<DeletedKeys> {
  const changes = await summarizeChanges(context, {
    ...keys,
    after: revision,
    skipCompacted: false,
  });
  const names = new Set<string>();
  for (const [name, deletedAt] of changes.deleted) {
    if (!isOneDeletion || deletedAt === revision + 1) names.add(name);
  }
  const range = rangeOf(keys);
  const page = await readAsOf(context, { names, keys: range, revision });
  const updated = new Map([...changes.updated].filter(([name]) => names.has(name)));
  const last = await readLastEntries(context, { updated, keys: range });
  const deletions = new Set(page.entries.map(({ key }) => changes.deleted.get(toByteString(key))));
  return {
    ...page,
    entries: page.entries.map((entry) => last.get(toByteString(entry.key)) ?? entry),
    created: changes.created,
    updatedCount: last.size,
    deletionCount: deletions.size,
  };
}

async function restoreFromHistory(
  context: CommandContext,
  { revision, isOneDeletion, dryRun, withPlaces, ...keys }: Selection & HistorySelection,
): Promise<CommandResult> {
  const selection = { ...keys, revision, isOneDeletion };
  const named = isOneDeletion ? revision + 1 : revision;
  const found = await readDeletedKeys(context, selection).catch(async (cause) => {
    if (!(cause instanceof RevisionCompactedError)) throw cause;
    const list = await listDeletions(context, { keys, limit: DELETIONS_LISTED_DEFAULT });
    throw new CommandFailure(`revision ${named} has been compacted: nothing was restored`, {
      exit: ExitCode.notFound,
      why: [`the history starts at revision ${cause.keptFrom}`],
      fix: [...list.lines, ...list.omissionNotes, BACKUP_FIX],
      cause,
    });
  });
  const { entries, created, updatedCount, deletionCount } = found;
  const listing = undeleteCommand(context, { keys });
  if (isOneDeletion && entries.length === 0) {
    throw new CommandFailure(`no matching key was deleted at revision ${named}`, {
      exit: ExitCode.notFound,
      fix: [`list the deletions: ${listing}`],
    });
  }
  const usage = new HistoryUsage();
  usage.add(entries);
  const isSaved = !dryRun && usage.exceedsHalf(found);
  const file = isSaved
    ? await saveKeysForResume(context, { ...found, revision, prefix: keys.key })
    : null;
  const notes: string[] = [];
  if (entries.length === 0) {
    notes.push(
      `no key that existed at revision ${revision} has been deleted since; omit --revision ` +
        "to list the deletions",
    );
  }
  if (updatedCount > 0) {
    notes.push(
      `${counted(updatedCount, "key")} changed after revision ${revision} and before the ` +
        "deletion: the newer value is restored; to read the older value, use raft get with " +
        `--revision ${revision}`,
    );
  }
  if (deletionCount > 1) {
    notes.push(`these keys are from ${deletionCount} separate deletions; to list them: ${listing}`);
  }
  const resumeHint = file === null
    ? "run the same command again to resume"
    : `resume with: ${undoCommand(context, file.path)}`;
  const source = {
    entries,
    count: entries.length,
    created,
    isFromOtherCluster: false,
    withPlaces,
    dryRun,
    notes,
    resumeHint,
  };
  const result = await restore(context, source).catch(async (error) => {
    await file?.close();
    throw error;
  });
  await file?.discard();
  return result;
}

async function restoreFromFile(
  context: CommandContext,
  { path, force, dryRun, withPlaces, ...named }: Selection & {
    readonly path: string;
    readonly force: boolean;
  },
): Promise<CommandResult> {
  const file = await openDeletedFile(context, path);
  const clusterId = await fetchClusterId(context);
  const isFromOtherCluster = clusterId !== file.clusterId;
  if (isFromOtherCluster && !force) {
    throw new CommandFailure("the file belongs to another cluster: nothing was restored", {
      exit: ExitCode.denied,
      why: [`the keys were deleted in cluster ${file.clusterId}, but this is cluster ${clusterId}`],
      fix: [
        "connect to the original cluster: -e HOST:PORT",
        "if this cluster replaces the original, add --force; keys that had a lease or TTL " +
        "are skipped",
      ],
    });
  }
  const keys = named.key.length === 0 ? { ...named, key: file.prefix } : named;
  let hasGap = false;
  const query = {
    ...keys,
    after: file.revision,
    skipCompacted: true,
    onCompacted: () => hasGap = true,
  };
  const changes = isFromOtherCluster
    ? null
    : await summarizeChanges(context, query).catch((error) => {
      // Continuing without the history is safe, because the restore never overwrites a key.
      if (error instanceof RefusedError || error instanceof DeniedError) return null;
      throw error;
    });
  const range = rangeOf(keys);
  // If the deletion was delayed or never applied, a key may have changed after the file was saved.
  const last = await readLastEntries(context, {
    updated: changes?.updated ?? new Map(),
    keys: range,
  });
  const entries = async function* (): AsyncGenerator<KvCopiedEntry, void> {
    for await (const entry of file.entries()) {
      if (isInRange(entry.key, range)) yield last.get(toByteString(entry.key)) ?? entry;
    }
  };
  return await restore(context, {
    entries: entries(),
    count: file.count,
    created: changes?.created ?? new Set(),
    isFromOtherCluster,
    withPlaces,
    dryRun,
    notes: [
      ...(file.isExact ? [] : ["the file may not include writes made just before the deletion"]),
      ...(hasGap || changes === null ? [HISTORY_GAP] : []),
      ...(file.hasLifetimes ? [] : [NO_LIFETIMES]),
    ],
    resumeHint: "run the same command again to resume",
  });
}

async function showDeletions(
  context: CommandContext,
  { keys, limit }: { readonly keys: KeySelector; readonly limit: number },
): Promise<CommandResult> {
  const { document, lines, omissionNotes, historyNotes } = await listDeletions(context, {
    keys,
    limit,
  });
  if (lines.length === 0 && !keys.isPrefix) {
    throw new CommandFailure(`no deletion of key "${printable(keys.key)}" was found`, {
      exit: ExitCode.notFound,
      why: historyNotes,
      fix: ["see how far back the history goes: raft history", BACKUP_FIX],
    });
  }
  const text = lines.map((line) => `${line}\n`).join("");
  const summary = lines.length === 0
    ? "no deletions found"
    : "nothing was restored yet: run the command next to a deletion to restore its keys";
  const warnings = [...omissionNotes, ...historyNotes];
  return { document, text, quietText: text, warnings, notes: [summary], hasOnlyRead: true };
}

export const undelete = declareCommand({
  name: "undelete",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Restore deleted keys",
  description: "Without --deleted-at, --revision or --file, the command only lists the latest " +
    "deletions, each with the command that undoes it. It omits deletions of only keys with a " +
    "lease. --revision also restores keys that were later deleted on purpose.\n\n" +
    "A key gets its last value, its lease, its expiry time and a new revision. These keys are " +
    "not restored: keys that were created again, keys that have expired, and entries in the " +
    "queues of locks and elections.\n\n" +
    "Keys are restored one by one, and the command is safe to repeat. --timeout applies to each " +
    "request.",
  examples: {
    "raft undelete --prefix users/": "list the deletions under users/",
    "raft undelete --deleted-at 1201": "restore the keys that were deleted at revision 1201",
    "raft undelete --prefix users/ --revision 1200":
      "restore the keys under users/ that existed at revision 1200",
    "raft undelete greeting --revision 17 --dry-run":
      "check whether a deletion after revision 17 can be undone; change nothing",
  },
  arguments: settings({ key: optional(data({ placeholder: "KEY", summary: "The key" })) }),
  options: settings({
    prefix: optional(data({ placeholder: "P", summary: "Select every key with this prefix" })),
    deletedAt: optional(integer({
      placeholder: "N",
      summary: "Undo only the deletion at this revision",
      min: 1,
    })),
    revision: optional(integer({
      placeholder: "N",
      summary: "Undo all deletions of keys that existed at this revision",
      min: 1,
    })),
    file: optional(
      text({ placeholder: "FILE", summary: "Restore from this file, saved by raft del" }),
    ),
    limit: optional(integer({
      placeholder: "N",
      summary: "List at most this many deletions",
      min: 1,
      defaultNote: String(DELETIONS_LISTED_DEFAULT),
    })),
    dryRun: toggle({ summary: "Only print how many keys would be restored" }),
    withPlaces: toggle({
      summary: "Also restore keys that look like lock queue entries (named after their lease)",
    }),
    force: toggle({ summary: "Accept a file that was saved from another cluster" }),
  }),
  async run(context, { arguments: { key }, options }) {
    const { prefix, deletedAt, revision, file, limit, force, ...how } = options;
    if (key !== undefined && prefix !== undefined) {
      throw new UsageError("Cannot use both KEY and --prefix: choose one");
    }
    const modes = {
      "--file": file,
      "--revision": revision,
      "--deleted-at": deletedAt,
      "--limit": limit,
    };
    const [mode, other] = Object.entries(modes).filter(([, value]) => value !== undefined);
    if (other !== undefined) {
      throw new UsageError(`Cannot use both ${mode![0]} and ${other[0]}: choose one`);
    }
    const isPrefix = key === undefined;
    const keys = { key: isPrefix ? toBytes(prefix ?? "") : keyBytes(key), isPrefix, ...how };
    if (file !== undefined) return await restoreFromFile(context, { ...keys, path: file, force });
    if (deletedAt !== undefined) {
      return await restoreFromHistory(context, {
        ...keys,
        revision: deletedAt - 1,
        isOneDeletion: true,
      });
    }
    if (revision === undefined) {
      return await showDeletions(context, { keys, limit: limit ?? DELETIONS_LISTED_DEFAULT });
    }
    if (key === undefined && prefix === undefined) {
      throw new UsageError("raft undelete --revision needs a KEY or --prefix P", {
        fix: ["to select all keys: --prefix ''"],
      });
    }
    return await restoreFromHistory(context, { ...keys, revision, isOneDeletion: false });
  },
});
