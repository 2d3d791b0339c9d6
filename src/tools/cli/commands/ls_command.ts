/** `raft ls`: lists keys in byte order, page by page. */
import { data, integer, optional, settings, toggle } from "../../../core/config/settings.ts";
import type { KvItem } from "../../../core/wire/messages/kv_messages.ts";
import { keyFields, printable, toBytes, valueFields } from "../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../command.ts";
import { pageOptions, revisionSetting } from "../key_value_requests.ts";
import { commandHint, flagWithValue } from "../line/suggested_command.ts";
import type { JsonObject } from "../format/json.ts";

interface ListFlags {
  readonly prefix: string;
  readonly after: string | undefined;
  readonly limit: number | undefined;
  readonly values: boolean;
  readonly revision: number | undefined;
}

interface Page {
  readonly items: readonly KvItem[];
  readonly more: boolean;
  readonly revision: number;
}

async function* readPages(context: CommandContext, flags: ListFlags): AsyncGenerator<Page, void> {
  const { keyValue } = await context.cluster();
  const prefix = toBytes(flags.prefix);
  let after = toBytes(flags.after ?? "");
  let count = 0;
  for (;;) {
    const page = await keyValue.list(prefix, {
      ...pageOptions(context),
      after,
      // A limit of 0 lets the node use its maximum page size.
      limit: flags.limit === undefined ? 0 : flags.limit - count,
      withValues: flags.values,
      ...(flags.revision === undefined ? {} : { revision: flags.revision }),
    });
    yield page;
    count += page.items.length;
    const last = page.items.at(-1);
    if (!page.more || last === undefined || count === flags.limit) return;
    after = last.key;
  }
}

/** Tracks a listing across pages and formats its text output, without storing the items. */
class Listing {
  readonly #flags: ListFlags;
  more = false;
  last: KvItem | undefined;
  /** The lowest revision of any page. The listing includes every write up to this revision. */
  revision = Infinity;
  /** The highest revision of any page. Writes after `revision` may be missing from the listing. */
  revisionEnd = 0;
  /** The width of the key column so far. */
  #width = 0;

  constructor(flags: ListFlags) {
    this.#flags = flags;
  }

  add({ items, more, revision }: Page): void {
    this.more = more;
    this.last = items.at(-1) ?? this.last;
    this.revision = Math.min(this.revision, revision);
    this.revisionEnd = Math.max(this.revisionEnd, revision);
  }

  lines(items: readonly KvItem[]): string[] {
    const names = items.map(({ key }) => printable(key));
    if (!this.#flags.values) return names;
    this.#width = names.reduce((width, name) => Math.max(width, name.length), this.#width);
    return items.map(({ value }, position) =>
      `${names[position]!.padEnd(this.#width)}  ${printable(value)}`
    );
  }

  notes(context: CommandContext): string[] {
    const { prefix, limit, values, revision } = this.#flags;
    const notes: string[] = [];
    if (this.revision < this.revisionEnd) {
      notes.push(
        "keys changed during the listing: it includes every write up to revision " +
          `${this.revision}, and possibly some up to revision ${this.revisionEnd}; for a ` +
          "consistent view, use raft export",
      );
    }
    if (this.more && this.last !== undefined) {
      const next = commandHint(context, [
        "ls",
        ...(values ? ["--values"] : []),
        ...(limit === undefined ? [] : [`--limit ${limit}`]),
        ...(revision === undefined ? [] : [`--revision ${revision}`]),
        flagWithValue("--after", this.last.key),
        ...(prefix === "" ? [] : [toBytes(prefix)]),
      ]);
      notes.push(`next page: ${next}`);
    }
    return notes;
  }
}

function itemOf(item: KvItem, values: boolean): JsonObject {
  return {
    ...keyFields(item.key),
    ...(values ? valueFields(item.value) : {}),
    revision: item.revision,
  };
}

/** Prints each page as it arrives, because the full listing may not fit in memory. */
async function printLines(context: CommandContext, flags: ListFlags): Promise<CommandResult> {
  const listing = new Listing(flags);
  const sink = context.items();
  for await (const page of readPages(context, flags)) {
    listing.add(page);
    listing.lines(page.items).forEach((line, position) =>
      sink.add({ document: () => itemOf(page.items[position]!, flags.values), line: () => line })
    );
    await sink.flush();
    if (sink.isAbandoned) return { document: {}, isPrinted: true };
  }
  listing.notes(context).forEach((note) => context.info(note));
  return { document: {}, isPrinted: true };
}

async function collect(context: CommandContext, flags: ListFlags): Promise<CommandResult> {
  const listing = new Listing(flags);
  const items: KvItem[] = [];
  for await (const page of readPages(context, flags)) {
    listing.add(page);
    for (const item of page.items) items.push(item);
  }
  const { values } = flags;
  const { more, revision, revisionEnd } = listing;
  return {
    document: {
      items: items.map((item) => itemOf(item, values)),
      more,
      revision,
      ...(revision < revisionEnd ? { revisionEnd } : {}),
    },
    text: listing.lines(items).map((line) => `${line}\n`).join(""),
    table: {
      columns: values ? ["key", "value", "revision"] : ["key", "revision"],
      rows: items.map((item) => [
        printable(item.key),
        ...(values ? [printable(item.value)] : []),
        String(item.revision),
      ]),
    },
    notes: listing.notes(context),
  };
}

export const ls = declareCommand({
  name: "ls",
  summary: "List keys",
  description: "Prints every key, sorted in byte order. With --limit, it stops after that many " +
    "keys and prints the command for the next page on stderr.\n\nLong lists are read page by " +
    "page. A key that exists throughout the listing appears exactly once. A key written during " +
    "the listing may be missing; a note on stderr reports such writes. For a consistent view at " +
    "one revision, use --revision or raft export.\n\n--timeout applies to the whole listing. " +
    "Without it, each page may take 5s.",
  examples: {
    "raft ls": "every key",
    "raft ls users/ --values": "keys with a prefix, and their values",
    "raft ls --limit 100 --after users/7": "list the next 100 keys after users/7",
    "raft ls users/ --revision 17": "the keys as of revision 17",
  },
  arguments: settings({
    prefix: optional(data({ placeholder: "PREFIX", summary: "Only keys with this prefix" })),
  }),
  options: settings({
    values: toggle({ summary: "Show the values too" }),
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
    return isText ? printLines(context, flags) : collect(context, flags);
  },
});
