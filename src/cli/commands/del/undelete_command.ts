/**
 * `raft undelete`: puts back what was deleted, from the history or a file of `raft del`.
 *
 * @module
 */
import { data, integer, optional, settings, text, toggle } from "../../../config/settings.ts";
import { UsageError } from "../../../config/usage_error.ts";
import { counted } from "../../../counted.ts";
import { DeniedError, RefusedError, RevisionCompactedError } from "../../../errors.ts";
import { LIST_ITEMS_MAX } from "../../../limits.ts";
import { FileError } from "../../../runtime/runtime.ts";
import { isInRange } from "../../../state_machine/key_value/key_range.ts";
import type { Index } from "../../../types.ts";
import type { KvCopiedEntry } from "../../../wire/messages/kv_messages.ts";
import { keyBytes, printable, toBytes } from "../../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { reportError } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { typedAgain } from "../../line/typed_again.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { onStopSignals, signalExitCode } from "../../terminal.ts";
import {
  DeletedFileWriter,
  findDeletedFiles,
  openDeletedFile,
  readOrigin,
  undoOfFile,
} from "./deleted_file.ts";
import { type CopiedPage, HistoryShare } from "./key_copies.ts";
import { type Entries, PutBack, type PutBackOptions } from "./put_back.ts";
import { fatesSince, findDeletions, type MeantKeys, rangeOf, readAsOf } from "./recent_changes.ts";

/** How many deletions, and how many files, are offered. */
const OFFERS_MAX = 5;

/** What was asked for. */
type Wanted = MeantKeys & Pick<PutBackOptions, "withPlaces" | "dryRun">;

/** Keys to put back. */
interface Source extends PutBackOptions {
  readonly entries: Entries;
  readonly count: number;
  /** What the source lacks. */
  readonly notes: readonly string[];
  /** How to go on where it ends early. */
  readonly again: string;
}

async function putBack(context: CommandContext, source: Source): Promise<CommandResult> {
  const { entries, count, dryRun, again } = source;
  const work = new PutBack(context, (await context.cluster()).keyValue, source);
  const show = (count: number): string => counted(count, "key");
  const release = onStopSignals(context, (signal) => {
    if (!dryRun) context.warn(`stopped, and not all keys are back: ${again}`);
    if (!context.isInShell) context.host.exitNow(signalExitCode(signal));
  });
  try {
    await withProgress(
      context,
      "putting back",
      (to) => work.run(entries, (n) => to(n, count)),
      show,
    );
  } catch (cause) {
    const report = reportError(cause, { isWrite: true, hasManyRequests: true });
    const before = dryRun ? 0 : work.counts.restored;
    throw new CommandFailure(`not all keys are back: ${report.message}`, {
      exit: report.exit,
      applied: before > 0 ? "unknown" : report.applied,
      why: [...report.why, `put back before: ${show(before)}`],
      fix: [...report.fix, again],
      isRetryable: report.retryable,
      cause,
    });
  } finally {
    release();
  }
  const { restored, written, ended, places } = work.counts;
  const place = printable(work.firstPlace ?? new Uint8Array());
  const left: readonly [number, string][] = [
    [written, "written since"],
    [ended, "whose lease or lifetime has ended"],
    [places, `in the queues of locks and elections, such as "${place}" (else: --with-places)`],
  ];
  return {
    document: { ...work.counts, ...(dryRun ? { dryRun } : {}) },
    text: `${dryRun ? "would put" : "put"} back ${show(restored)}`,
    askedText: dryRun ? `would put back ${show(restored)}` : "",
    notes: [
      ...left.filter(([n]) => n > 0).map(([n, why]) => `left alone: ${show(n)} ${why}`),
      ...source.notes,
    ],
  };
}

async function clusterIdOf(context: CommandContext): Promise<string> {
  const { timeoutMs } = context.globals;
  return (await (await context.cluster()).status({ timeoutMs })).clusterId;
}

/** The commands that put back the latest deletions of these keys. */
async function offers(context: CommandContext, keys: MeantKeys): Promise<string[]> {
  const deletions = await findDeletions(context, keys).catch((error) => {
    // A cluster without a history.
    if (error instanceof RefusedError) return [];
    throw error;
  });
  // The largest one is often what is meant, and may be long ago.
  const largest = deletions.reduce((most, { count }) => Math.max(most, count), 0);
  const largestAt = deletions.findIndex(({ count }) => count === largest);
  const lines = deletions.filter((_, at) => at < OFFERS_MAX || at === largestAt).map((one) => {
    const { count, revision, firstKey, commonBytes } = one;
    // No more than went then: what was deleted beside it later may have been meant.
    const named = count > 1
      ? ["--prefix", firstKey.subarray(0, commonBytes)]
      : [...(printable(firstKey).startsWith("-") ? ["--"] : []), firstKey];
    const what = `"${printable(firstKey)}"${count === 1 ? "" : ` and ${count - 1} more`}`;
    const words = ["undelete", "--revision", String(revision - 1), ...named];
    return `${what} went at ${revision}: ${typedAgain(context, words)}`;
  });
  const clusterId = await clusterIdOf(context);
  const files: string[] = [];
  for (const { path, madeAtMs, isPartial } of await findDeletedFiles(context)) {
    if (isPartial) continue;
    const origin = await readOrigin(context, path).catch(() => null);
    if (origin?.clusterId !== clusterId) continue;
    files.push(`what was saved ${new Date(madeAtMs).toISOString()}: ${undoOfFile(context, path)}`);
  }
  return [...lines, ...files.slice(0, OFFERS_MAX)];
}

const NO_LIFETIMES = "an older node did not tell when keys end: those that had a --ttl now stay";
const BLIND = "the history does not go back to the deletion: keys that somebody has deleted once " +
  "more since then may be back";
const BACKUP_FIX = "a backup has what was: raft export --snapshot FILE";

/** Saves keys that the history forgets while they are put back; null where that fails. */
async function saveFirst(
  context: CommandContext,
  { entries, revision, logTimeMs, prefix }: CopiedPage & { readonly prefix: Uint8Array },
): Promise<DeletedFileWriter | null> {
  const clusterId = await clusterIdOf(context);
  let file: DeletedFileWriter | null = null;
  try {
    file = await DeletedFileWriter.create(context, { clusterId, revision, prefix });
    for (let at = 0; at < entries.length; at += LIST_ITEMS_MAX) {
      file.add(entries.slice(at, at + LIST_ITEMS_MAX));
    }
    await file.complete({ hasLifetimes: logTimeMs !== null });
    file.deletedAt(revision);
    await file.sync();
    context.talk(`should this be cut short, go on with: ${undoOfFile(context, file.path)}`);
    return file;
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    await file?.discard();
    context.talk(`do not stop this, as the keys cannot be saved first: ${error.message}`);
    return null;
  }
}

async function fromHistory(
  context: CommandContext,
  { revision, dryRun, withPlaces, ...keys }: Wanted & { readonly revision: Index },
): Promise<CommandResult> {
  const read = async () => {
    const fates = await fatesSince(context, { ...keys, after: revision, mayBeFewer: false });
    const names = fates.deleted;
    return { ...fates, ...await readAsOf(context, { names, keys: rangeOf(keys), revision }) };
  };
  const found = await read().catch(async (cause) => {
    if (!(cause instanceof RevisionCompactedError)) throw cause;
    throw new CommandFailure(`revision ${revision} is forgotten: nothing was put back`, {
      exit: ExitCode.notFound,
      why: [`the history is kept from revision ${cause.keptFrom} on`],
      fix: [...await offers(context, keys), BACKUP_FIX],
      cause,
    });
  });
  const { entries, created, logTimeMs } = found;
  const share = new HistoryShare();
  share.add(entries);
  const isSaved = !dryRun && share.exceeds(found);
  const file = isSaved ? await saveFirst(context, { ...found, revision, prefix: keys.key }) : null;
  const notes = entries.length === 0
    ? [`no key of revision ${revision} was deleted since: leave out --revision to see what was`]
    : logTimeMs === null
    ? [NO_LIFETIMES]
    : [];
  const again = file === null
    ? "then run the same command again"
    : `then go on: ${undoOfFile(context, file.path)}`;
  const source = {
    entries,
    count: entries.length,
    created,
    isForeign: false,
    withPlaces,
    dryRun,
    notes,
    again,
  };
  const result = await putBack(context, source).catch(async (error) => {
    await file?.close();
    throw error;
  });
  await file?.discard();
  return result;
}

async function fromFile(
  context: CommandContext,
  { path, force, dryRun, withPlaces, ...named }: Wanted & {
    readonly path: string;
    readonly force: boolean;
  },
): Promise<CommandResult> {
  const file = await openDeletedFile(context, path);
  const clusterId = await clusterIdOf(context);
  const isForeign = clusterId !== file.clusterId;
  if (isForeign && !force) {
    throw new CommandFailure("the file is of another cluster: nothing was put back", {
      exit: ExitCode.denied,
      why: [`its keys were deleted in cluster ${file.clusterId}, this is ${clusterId}`],
      fix: [
        "name the nodes of that one: -e HOST:PORT",
        "if this one has taken its place, put back the keys without lease or lifetime: --force",
      ],
    });
  }
  const keys = named.key.length === 0 ? { ...named, key: file.prefix } : named;
  let isBlind = false;
  const wanted = {
    ...keys,
    after: file.revision,
    mayBeFewer: true,
    onForgotten: () => isBlind = true,
  };
  const fates = isForeign ? null : await fatesSince(context, wanted).catch((error) => {
    // No history, or none for this user: keys that are there stay all the same.
    if (error instanceof RefusedError || error instanceof DeniedError) return null;
    throw error;
  });
  const range = rangeOf(keys);
  const entries = async function* (): AsyncGenerator<KvCopiedEntry, void> {
    for await (const entry of file.entries()) if (isInRange(entry.key, range)) yield entry;
  };
  return await putBack(context, {
    entries: entries(),
    count: file.count,
    created: fates?.created ?? new Set(),
    isForeign,
    withPlaces,
    dryRun,
    notes: [
      ...(file.isExact ? [] : ["the file may lack writes of the last moment before the deletion"]),
      ...(isBlind || fates === null ? [BLIND] : []),
      ...(file.hasLifetimes ? [] : [NO_LIFETIMES]),
    ],
    again: "then run the same command again",
  });
}

/** `raft undelete` */
export const undelete = declareCommand({
  name: "undelete",
  confirms: true,
  isWrite: true,
  summary: "Put back keys that were deleted",
  description: "Puts back what KEY, or the keys with --prefix, held at --revision, if anybody " +
    "has deleted them since. Without --revision it lists the latest deletions, each with its " +
    "command. That works while the history lasts: see raft history. Of a larger deletion raft " +
    "del has saved a file.\n\nWhat was written since stays, and so does a later deletion, as far " +
    "as the history tells. Keys keep their lease, and end when they would have; they get new " +
    "revisions. Keys whose lease or lifetime has ended, and places in the queues of locks and " +
    "elections, do not come back.\n\nThe keys come one by one, and the command may be repeated. " +
    "--timeout is the time for each request.",
  examples: {
    "raft undelete --prefix users/": "what was deleted there, and when?",
    "raft undelete --prefix users/ --revision 1200": "put back what was there then",
    "raft undelete greeting --revision 17 --dry-run": "would this key come back?",
  },
  arguments: settings({ key: optional(data({ placeholder: "KEY", summary: "The key" })) }),
  options: settings({
    prefix: optional(data({ placeholder: "P", summary: "Every key that begins with this" })),
    revision: optional(integer({
      placeholder: "N",
      summary: "A revision at which the keys were still there",
      min: 1,
    })),
    file: optional(text({ placeholder: "FILE", summary: "The file that raft del has saved" })),
    dryRun: toggle({ summary: "Only say how many keys would come back" }),
    withPlaces: toggle({
      summary: "Also keys that are named for their lease, as those of locks are",
    }),
    force: toggle({ summary: "Take a file of another cluster" }),
  }),
  async run(context, { arguments: { key }, options: { prefix, revision, file, force, ...how } }) {
    if (key !== undefined && prefix !== undefined) {
      throw new UsageError("Cannot use both KEY and --prefix: want one of them");
    }
    if (file !== undefined && revision !== undefined) {
      throw new UsageError("Cannot use both --file and --revision: want one of them");
    }
    const isPrefix = key === undefined;
    const keys = { key: isPrefix ? toBytes(prefix ?? "") : keyBytes(key), isPrefix, ...how };
    if (file !== undefined) return await fromFile(context, { ...keys, path: file, force });
    if (revision === undefined) {
      const fix = await offers(context, keys);
      if (fix.length > 0) throw new UsageError("Say which deletion to take back", { fix });
      throw new CommandFailure("the history has no deletion of such keys, and no file is saved", {
        exit: ExitCode.notFound,
        fix: ["see how far it goes back: raft history", BACKUP_FIX],
      });
    }
    if (key === undefined && prefix === undefined) {
      throw new UsageError("raft undelete takes a KEY or --prefix P with --revision", {
        fix: ["every key there was: --prefix ''"],
      });
    }
    return await fromHistory(context, { ...keys, revision });
  },
});
