/** `raft ls`: lists keys in byte order, page by page. */
import { RevisionCompactedError } from "../../base/errors.ts";
import { LIST_READ_AHEAD_BYTES_MAX } from "../../base/limits.ts";
import type { KvListResult } from "../../wire/key_value/kv_messages.ts";
import {
  itemsBytes,
  type ListingSource,
  type ListOptions,
  listPages,
  readAhead,
  readAtKnownRevision,
} from "../../client/key_value/listing.ts";
import {
  type LevelEntry,
  type LevelPage,
  listLevel,
  reduceToLevel,
} from "../../client/key_value/list_level.ts";
import { data, integer, optional, settings, toggle } from "../flags/settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import { keyFields, printable, startsWithBytes, toBytes, valueFields } from "../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { pageOptions, revisionSetting } from "../key_value_requests.ts";
import { commandHint, flagWithValue } from "../line/suggested_command.ts";
import type { JsonObject } from "../format/json.ts";
import { KeyPattern } from "./key_pattern.ts";
import { padToWidth, widestOf } from "../format/text_width.ts";

/** How often a listing starts if its revision is compacted before the first output. */
const LIST_TRIES = 3;

interface ListFlags {
  readonly prefix: string;
  readonly after: string | undefined;
  readonly limit: number | undefined;
  readonly values: boolean;
  readonly revision: number | undefined;
  readonly match: string | undefined;
  readonly oneLevel: boolean;
  readonly separator: string | undefined;
  /** True if an earlier try of this listing has failed because its revision was compacted. */
  readonly isRetry: boolean;
}

/** False if the flags let the listing skip some keys of its prefix. */
function needsEveryKey({ limit, oneLevel, separator }: ListFlags): boolean {
  return limit === undefined && !oneLevel && separator === undefined;
}

interface ListSelection {
  readonly prefix: Uint8Array;
  /** Null lists the keys of all levels. */
  readonly separator: string | null;
  readonly pattern: KeyPattern | null;
}

/** Throws if the flags cannot select any key, before a request is sent. */
function selectKeys(flags: ListFlags): ListSelection {
  if (flags.separator === "") {
    throw new UsageError("Cannot use an empty --separator", {
      fix: ["pass the text that separates the levels of a key, such as / or :"],
    });
  }
  const prefix = toBytes(flags.prefix);
  const separator = flags.separator ?? (flags.oneLevel ? "/" : null);
  if (flags.match === undefined) return { prefix, separator, pattern: null };
  const pattern = new KeyPattern(flags.match);
  if (startsWithBytes(prefix, pattern.prefix)) return { prefix, separator, pattern };
  if (startsWithBytes(pattern.prefix, prefix)) {
    // The prefix of a level defines the level, so only a full listing can use a longer one.
    return { prefix: separator === null ? pattern.prefix : prefix, separator, pattern };
  }
  throw new UsageError(`No key with the prefix "${printable(prefix)}" can match the pattern`, {
    fix: ["--match applies to the whole key: start the pattern with the prefix, or with *"],
  });
}

function toLevelPage({ items, more, revision }: KvListResult): LevelPage {
  return { entries: items.map((item) => ({ isPrefix: false, ...item })), more, revision };
}

async function readPage(
  { list }: ListingSource,
  { prefix, separator }: ListSelection,
  options: ListOptions,
): Promise<LevelPage> {
  if (separator === null) return toLevelPage(await readAtKnownRevision(list, options));
  const store = { list: (_prefix: unknown, page: ListOptions) => list(page) };
  return await listLevel(store, prefix, { ...options, separator: toBytes(separator) });
}

async function* readAllPages(
  source: ListingSource,
  { prefix, separator }: ListSelection,
  options: ListOptions,
): AsyncGenerator<LevelPage, void> {
  const pages = listPages(source, options);
  if (separator !== null) {
    return yield* reduceToLevel(pages, prefix, { ...options, separator: toBytes(separator) });
  }
  for await (const page of pages) yield toLevelPage(page);
}

/** Yields the selected entries. All pages have the same revision. */
async function* readPages(
  context: CommandContext,
  flags: ListFlags,
  isNamesOnly: boolean,
): AsyncGenerator<LevelPage, void> {
  const selection = selectKeys(flags);
  const { prefix, pattern } = selection;
  const { keyValue } = await context.cluster();
  const withTimeout = (page: ListOptions): ListOptions => ({ ...pageOptions(context), ...page });
  const source: ListingSource = {
    list: (page) => keyValue.list(prefix, withTimeout(page)),
    listAndCount: (page) => keyValue.listAndCount(prefix, withTimeout(page)),
    isNamesOnly,
  };
  const matching = (entries: readonly LevelEntry[]): LevelEntry[] =>
    entries.filter(({ key }) => pattern?.matches(key) ?? true);
  let options: ListOptions = {
    consistency: context.globals.consistency.level,
    after: toBytes(flags.after ?? ""),
    withValues: flags.values,
    ...(flags.revision === undefined ? {} : { revision: flags.revision }),
  };
  let left = flags.limit ?? Infinity;
  // `listPages` can outlast a compaction, but only if it reads every key to the end.
  if (needsEveryKey(flags) || flags.isRetry) {
    for await (const page of readAllPages(source, selection, options)) {
      const entries = matching(page.entries);
      const listed = entries.slice(0, Math.max(0, left));
      left -= entries.length;
      yield { ...page, entries: listed, more: page.more || left < 0 };
    }
    return;
  }
  for (;;) {
    // A limit of 0 lets the node use its maximum page size.
    const limit = left === Infinity || pattern !== null ? 0 : left;
    const page = await readPage(source, selection, { ...options, limit });
    const entries = matching(page.entries);
    yield { ...page, entries: entries.slice(0, left), more: page.more || entries.length > left };
    left -= entries.length;
    const last = page.entries.at(-1);
    if (!page.more || last === undefined || left <= 0) return;
    options = { ...options, after: last.key, revision: page.revision };
  }
}

/** Tracks a listing across pages and formats its text output, without storing the items. */
class ListingProgress {
  readonly #flags: ListFlags;
  more = false;
  lastEntry: LevelEntry | undefined;
  revision = 0;
  /** True if a part of the listing was printed, so that it cannot start again. */
  hasOutput = false;
  /** The width of the key column so far. */
  #keyColumnWidth = 0;

  constructor(flags: ListFlags) {
    this.#flags = flags;
  }

  addPage({ entries, more, revision }: LevelPage): void {
    this.more = more;
    this.lastEntry = entries.at(-1) ?? this.lastEntry;
    this.revision = revision;
  }

  formatLines(entries: readonly LevelEntry[]): string[] {
    const names = entries.map(({ key }) => printable(key));
    if (!this.#flags.values) return names;
    this.#keyColumnWidth = Math.max(this.#keyColumnWidth, widestOf(names));
    return entries.map((entry, position) =>
      entry.isPrefix
        ? names[position]!
        : `${padToWidth(names[position]!, this.#keyColumnWidth)}  ${printable(entry.value)}`
    );
  }

  notes(context: CommandContext): string[] {
    const { prefix, limit, values, match, oneLevel, separator } = this.#flags;
    const notes: string[] = [];
    if (this.more && this.lastEntry !== undefined) {
      const next = commandHint(context, [
        "ls",
        ...(values ? ["--values"] : []),
        ...(limit === undefined ? [] : [`--limit ${limit}`]),
        `--revision ${this.revision}`,
        ...(match === undefined ? [] : [flagWithValue("--match", match)]),
        ...(oneLevel ? ["--one-level"] : []),
        ...(separator === undefined ? [] : [flagWithValue("--separator", separator)]),
        flagWithValue("--after", this.lastEntry.key),
        ...(prefix === "" ? [] : [toBytes(prefix)]),
      ]);
      notes.push(`next page: ${next}`);
    }
    if (this.lastEntry === undefined && match === undefined && prefix.includes("*")) {
      const command = commandHint(context, ["ls", flagWithValue("--match", prefix)]);
      notes.push(`no key has this prefix; to use the text as a pattern: ${command}`);
    }
    return notes;
  }
}

function entryToJson(item: LevelEntry, values: boolean): JsonObject {
  if (item.isPrefix) return keyFields(item.key);
  return {
    ...keyFields(item.key),
    ...(values ? valueFields(item.value) : {}),
    revision: item.revision,
  };
}

/** Yields no page before the last one was read, unless the pages need too much memory. */
async function* holdBack(pages: AsyncIterable<LevelPage>): AsyncGenerator<LevelPage, void> {
  const held: LevelPage[] = [];
  let bytes = 0;
  for await (const page of pages) {
    held.push(page);
    bytes += itemsBytes(page.entries);
    if (bytes > LIST_READ_AHEAD_BYTES_MAX) yield* held.splice(0);
  }
  yield* held;
}

/** Prints each page as it arrives, because the full listing may not fit in memory. */
async function printLines(
  context: CommandContext,
  flags: ListFlags,
  listing: ListingProgress,
): Promise<CommandResult> {
  const sink = context.itemPrinter();
  const read = readPages(context, flags, !flags.values);
  // A listing that skips keys must start again after a compaction, so it delays its output.
  const pages = needsEveryKey(flags) ? read : holdBack(read);
  for await (const page of readAhead(pages, ({ entries }) => itemsBytes(entries))) {
    listing.hasOutput ||= page.entries.length > 0;
    listing.addPage(page);
    listing.formatLines(page.entries).forEach((line, position) =>
      sink.add({
        document: () => entryToJson(page.entries[position]!, flags.values),
        line: () => line,
      })
    );
    await sink.flush();
    if (sink.isPipeClosed) return { document: {}, isPrinted: true };
  }
  listing.notes(context).forEach((note) => context.info(note));
  return { document: {}, isPrinted: true };
}

async function collectListing(
  context: CommandContext,
  flags: ListFlags,
  listing: ListingProgress,
): Promise<CommandResult> {
  const entries: LevelEntry[] = [];
  for await (const page of readPages(context, flags, false)) {
    listing.addPage(page);
    entries.push(...page.entries);
  }
  const { values } = flags;
  const { more, revision, lastEntry } = listing;
  const documents = (isPrefix: boolean): JsonObject[] =>
    entries.filter((entry) => entry.isPrefix === isPrefix).map((entry) =>
      entryToJson(entry, values)
    );
  const isLevel = flags.oneLevel || flags.separator !== undefined;
  return {
    document: {
      items: documents(false),
      ...(isLevel
        ? { prefixes: documents(true), last: lastEntry ? keyFields(lastEntry.key) : null }
        : {}),
      more,
      revision,
    },
    text: listing.formatLines(entries).map((line) => `${line}\n`).join(""),
    table: {
      columns: values ? ["key", "value", "revision"] : ["key", "revision"],
      rows: entries.map((item) => [
        printable(item.key),
        ...(values ? [item.isPrefix ? "" : printable(item.value)] : []),
        item.isPrefix ? "" : String(item.revision),
      ]),
    },
    notes: listing.notes(context),
  };
}

function compactedFailure(cause: RevisionCompactedError): CommandFailure {
  return new CommandFailure("the listing is incomplete: its revision has been compacted", {
    exit: ExitCode.notFound,
    why: ["keys changed during the listing, and the history no longer has their earlier state"],
    fix: [
      "run the command again; if a slow program reads its output, write to a file first",
      "or read the keys from a snapshot: raft export",
      "or retain more changes: raft help history",
    ],
    isRetryable: true,
    cause,
  });
}

export const ls = declareCommand({
  name: "ls",
  summary: "List keys",
  description: "Prints the keys at one revision, in byte order. If that revision is compacted " +
    "during the listing, the exit code is 3. With --limit, the command for the next page is " +
    "printed on stderr.\n\n" +
    "--match takes a pattern for the whole key: * matches any text including /, ? matches one " +
    "character, and [a-z] or [!a-z] matches one character of a set. A backslash makes the next " +
    "character literal.\n\n" +
    "With --one-level, JSON output has the sub-prefixes in the field prefixes, and the key for " +
    "--after in the field last.\n\n" +
    "--timeout applies to the whole listing. Without it, each page may take 5s.",
  examples: {
    "raft ls": "every key",
    "raft ls users/ --values": "keys with a prefix, and their values",
    "raft ls --match 'users/*/email'": "keys that match a pattern",
    "raft ls users/ --one-level": "the keys and sub-prefixes directly below users/",
    "raft ls --limit 100 --after users/7": "list the next 100 keys after users/7",
    "raft ls users/ --revision 17": "the keys as of revision 17",
  },
  arguments: settings({
    prefix: optional(data({ placeholder: "PREFIX", summary: "Only keys with this prefix" })),
  }),
  options: settings({
    values: toggle({ summary: "Show the values too" }),
    match: optional(
      data({ placeholder: "PATTERN", summary: "Only keys that match this glob pattern" }),
    ),
    oneLevel: toggle({ summary: "Show each sub-prefix as one line instead of its keys" }),
    separator: optional(data({
      placeholder: "TEXT",
      summary: "The text that ends a level (default /); implies --one-level",
    })),
    limit: optional(integer({
      placeholder: "N",
      summary: "List at most this many keys",
      min: 1,
      defaultNote: "all",
    })),
    after: optional(data({ placeholder: "KEY", summary: "Only keys after this one" })),
    revision: revisionSetting(),
  }),
  async run(context, { arguments: { prefix }, options }) {
    const { output, field } = context.globals;
    // `raft shell` may need the JSON document even if the output is text.
    const isText = !context.isJson && output === "text" && field === undefined &&
      !context.isInShell;
    for (let tries = 1;; tries += 1) {
      const flags = { ...options, prefix: prefix ?? "", isRetry: tries > 1 };
      const listing = new ListingProgress(flags);
      try {
        return await (isText ? printLines : collectListing)(context, flags, listing);
      } catch (error) {
        if (!(error instanceof RevisionCompactedError) || flags.revision !== undefined) throw error;
        if (listing.hasOutput || tries === LIST_TRIES) throw compactedFailure(error);
      }
    }
  },
});
