/** `raft ls`: lists keys in byte order, page by page. */
import type { KeyValueClient, ListOptions } from "../../../client/key_value/key_value_client.ts";
import {
  type LevelEntry,
  type LevelPage,
  listLevel,
} from "../../../client/key_value/list_level.ts";
import { data, integer, optional, settings, toggle } from "../../../core/config/settings.ts";
import { UsageError } from "../../../core/config/usage_error.ts";
import { keyFields, printable, startsWithBytes, toBytes, valueFields } from "../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../command.ts";
import { pageOptions, revisionSetting } from "../key_value_requests.ts";
import { commandHint, flagWithValue } from "../line/suggested_command.ts";
import type { JsonObject } from "../format/json.ts";
import { KeyPattern } from "./key_pattern.ts";

interface ListFlags {
  readonly prefix: string;
  readonly after: string | undefined;
  readonly limit: number | undefined;
  readonly values: boolean;
  readonly revision: number | undefined;
  readonly match: string | undefined;
  readonly oneLevel: boolean;
  readonly separator: string | undefined;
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

async function readPage(
  context: CommandContext,
  { prefix, separator }: ListSelection,
  options: ListOptions,
): Promise<LevelPage> {
  const { keyValue } = await context.cluster();
  const list: KeyValueClient["list"] = (keys, page) =>
    keyValue.list(keys, { ...pageOptions(context), ...page });
  if (separator !== null) {
    return await listLevel({ list }, prefix, { ...options, separator: toBytes(separator) });
  }
  const { items, more, revision } = await list(prefix, options);
  const entries = items.map((item) => ({ isPrefix: false as const, ...item }));
  return { entries, more, revision, revisionEnd: revision };
}

async function* readPages(
  context: CommandContext,
  flags: ListFlags,
): AsyncGenerator<LevelPage, void> {
  const selection = selectKeys(flags);
  const { pattern } = selection;
  let after = toBytes(flags.after ?? "");
  let left = flags.limit ?? Infinity;
  for (;;) {
    const page = await readPage(context, selection, {
      after,
      // A limit of 0 lets the node use its maximum page size.
      limit: left === Infinity || pattern !== null ? 0 : left,
      withValues: flags.values,
      ...(flags.revision === undefined ? {} : { revision: flags.revision }),
    });
    const entries = page.entries.filter(({ key }) => pattern?.matches(key) ?? true);
    yield { ...page, entries: entries.slice(0, left), more: page.more || entries.length > left };
    left -= entries.length;
    const last = page.entries.at(-1);
    if (!page.more || last === undefined || left <= 0) return;
    after = last.key;
  }
}

/** Tracks a listing across pages and formats its text output, without storing the items. */
class ListingProgress {
  readonly #flags: ListFlags;
  more = false;
  lastEntry: LevelEntry | undefined;
  /** The lowest revision of any page. The listing includes every write up to this revision. */
  revision = Infinity;
  /** The highest revision of any page. Writes after `revision` may be missing from the listing. */
  revisionEnd = 0;
  /** The width of the key column so far. */
  #keyColumnWidth = 0;

  constructor(flags: ListFlags) {
    this.#flags = flags;
  }

  addPage({ entries, more, revision, revisionEnd }: LevelPage): void {
    this.more = more;
    this.lastEntry = entries.at(-1) ?? this.lastEntry;
    this.revision = Math.min(this.revision, revision);
    this.revisionEnd = Math.max(this.revisionEnd, revisionEnd);
  }

  formatLines(entries: readonly LevelEntry[]): string[] {
    const names = entries.map(({ key }) => printable(key));
    if (!this.#flags.values) return names;
    this.#keyColumnWidth = names.reduce(
      (width, name) => Math.max(width, name.length),
      this.#keyColumnWidth,
    );
    return entries.map((entry, position) =>
      entry.isPrefix
        ? names[position]!
        : `${names[position]!.padEnd(this.#keyColumnWidth)}  ${printable(entry.value)}`
    );
  }

  warnings(): string[] {
    if (this.revision >= this.revisionEnd) return [];
    return [
      "keys changed during the listing: it includes every write up to revision " +
      `${this.revision}, and possibly some up to revision ${this.revisionEnd}; for a ` +
      "consistent view, use raft export",
    ];
  }

  notes(context: CommandContext): string[] {
    const { prefix, limit, values, revision, match, oneLevel, separator } = this.#flags;
    const notes: string[] = [];
    if (this.more && this.lastEntry !== undefined) {
      const next = commandHint(context, [
        "ls",
        ...(values ? ["--values"] : []),
        ...(limit === undefined ? [] : [`--limit ${limit}`]),
        ...(revision === undefined ? [] : [`--revision ${revision}`]),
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

/** Prints each page as it arrives, because the full listing may not fit in memory. */
async function printLines(context: CommandContext, flags: ListFlags): Promise<CommandResult> {
  const listing = new ListingProgress(flags);
  const sink = context.itemPrinter();
  for await (const page of readPages(context, flags)) {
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
  listing.warnings().forEach(context.warn);
  listing.notes(context).forEach((note) => context.info(note));
  return { document: {}, isPrinted: true };
}

async function collectListing(context: CommandContext, flags: ListFlags): Promise<CommandResult> {
  const listing = new ListingProgress(flags);
  const entries: LevelEntry[] = [];
  for await (const page of readPages(context, flags)) {
    listing.addPage(page);
    entries.push(...page.entries);
  }
  const { values } = flags;
  const { more, revision, revisionEnd, lastEntry } = listing;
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
      ...(revision < revisionEnd ? { revisionEnd } : {}),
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
    warnings: listing.warnings(),
    notes: listing.notes(context),
  };
}

export const ls = declareCommand({
  name: "ls",
  summary: "List keys",
  description: "Prints every key, sorted in byte order. With --limit, it stops after that many " +
    "keys and prints the command for the next page on stderr.\n\n--match takes a pattern for " +
    "the whole key: * matches any text including /, ? matches one character, and [a-z] or [!a-z] " +
    "matches one character of a set. A backslash makes the next character literal.\n\n" +
    "--one-level lists the keys like a directory: keys that have another / after PREFIX appear " +
    "as one line that ends with that /. In JSON, these lines are in the field prefixes, and the " +
    "field last has the key for --after.\n\nLong lists are read page by " +
    "page. A key that exists throughout the listing appears exactly once. A key written during " +
    "the listing may be missing; a note on stderr reports such writes. For a consistent view at " +
    "one revision, use --revision or raft export.\n\n--timeout applies to the whole listing. " +
    "Without it, each page may take 5s.",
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
  run(context, { arguments: { prefix }, options }) {
    const flags = { ...options, prefix: prefix ?? "" };
    const { output, field } = context.globals;
    // `raft shell` may need the JSON document even if the output is text.
    const isText = !context.isJson && output === "text" && field === undefined &&
      !context.isInShell;
    return isText ? printLines(context, flags) : collectListing(context, flags);
  },
});
