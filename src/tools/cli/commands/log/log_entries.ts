/**
 * The entries of a log as lines and documents.
 *
 * @module
 */
import type { LogView } from "../../../../core/storage/inspection/log_view.ts";
import {
  entriesOf,
  type StoredEntry,
  walkLog,
} from "../../../../core/storage/inspection/log_walk.ts";
import type { Problem } from "../../../../core/storage/inspection/problem.ts";
import { EntryKind } from "../../../../base/types.ts";
import { toBase64 } from "../../../../base/runtime/base64.ts";
import { shellPath } from "../../bytes_text.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { BROKEN_PIPE_EXIT, ExitCode } from "../../errors/exit_codes.ts";
import type { Item, ItemPrinter } from "../../format/item_printer.ts";
import type { JsonObject } from "../../format/json.ts";
import { type Progress, withProgress } from "../../output/progress_bar.ts";
import { problemText, problemWord } from "./data_directory.ts";
import { decodeEntry } from "./command_decoding.ts";

/** What an entry is called. */
const KINDS: Readonly<Record<EntryKind, string>> = {
  [EntryKind.noop]: "noop",
  [EntryKind.command]: "command",
  [EntryKind.configuration]: "configuration",
  [EntryKind.tick]: "tick",
};

const INDEX_WIDTH = 10;
const KIND_WIDTH = 13;
const BYTES_WIDTH = 8;

/** What an entry is, without what it says. */
function entryFields(entry: StoredEntry): JsonObject {
  const { index, term, kind, timestampMs, payload, segment, offset } = entry;
  return { index, term, kind: KINDS[kind], timestampMs, bytes: payload.length, segment, offset };
}

/** An entry in a list: the document or the line that shows it. */
export function entryItem(entry: StoredEntry, decode: boolean): Item {
  return {
    document: () => ({
      ...entryFields(entry),
      ...(decode ? decodeEntry(entry, { isWhole: false })?.document : {}),
    }),
    line: () => {
      const { index, term, kind, timestampMs, payload } = entry;
      const seconds = (timestampMs / 1000).toFixed(3);
      const text = decode ? decodeEntry(entry, { isWhole: false })?.text ?? "" : "";
      return `${String(index).padStart(INDEX_WIDTH)}  term ${term}  ` +
        `${KINDS[kind].padEnd(KIND_WIDTH)}  ${`${payload.length}B`.padStart(BYTES_WIDTH)}  ` +
        `${seconds}s${text === "" ? "" : `  ${text}`}`;
    },
  };
}

/** An entry as a document that holds everything: what it says, or its payload as it is. */
export function wholeEntry(entry: StoredEntry, decode: boolean): JsonObject {
  const decoded = decode ? decodeEntry(entry, { isWhole: true }) : null;
  if (decoded !== null) return { ...entryFields(entry), ...decoded.document };
  return { ...entryFields(entry), payload: toBase64(entry.payload) };
}

/** What is printed of a log. */
export interface ListOptions {
  readonly from: number;
  readonly to: number;
  readonly entry: (entry: StoredEntry) => Item;
  /** How a problem is printed among the entries; said on stderr alone where this is missing. */
  readonly problem?: (problem: Problem) => Item;
  /** The data directory. */
  readonly directory: string;
  /** Where the items go. */
  readonly items: ItemPrinter;
}

/**
 * Prints the entries of a log one by one, in the memory of a few. Damage is said on stderr, and
 * what is good behind it is printed.
 *
 * @returns Exit code 9 if there was damage, and the problems in a document. Where the reader went
 * away nobody knows whether there is any.
 */
export async function listEntries(
  context: CommandContext,
  view: LogView,
  options: ListOptions,
): Promise<CommandResult> {
  const { items, directory } = options;
  const print = (progress: Progress) => printEntries(context, view, { ...options, progress });
  // Lines that run through on the same terminal are progress enough.
  const problems = context.host.standardOutput.isTerminal
    ? await print(() => {})
    : await withProgress(context, "reading the log", print);
  if (problems > 0) {
    context.talk(`fix: get repair advice: raft log verify ${shellPath(directory)}`);
  }
  const exit = problems > 0 ? ExitCode.badData : items.isAbandoned ? BROKEN_PIPE_EXIT : ExitCode.ok;
  return { document: { ok: problems === 0, problems }, exit, isPrinted: true };
}

/** Prints the entries, and says how many problems there were. */
async function printEntries(
  context: CommandContext,
  view: LogView,
  { from, to, entry: itemOf, problem: problemItem, items, progress }: ListOptions & {
    readonly progress: Progress;
  },
): Promise<number> {
  const totalBytes = view.segments.reduce((sum, { fileBytes }) => sum + fileBytes, 0);
  let doneBytes = 0;
  let problems = 0;
  for await (const event of walkLog(view, from)) {
    if (event.type === "segment" && event.segment.firstIndex > to) break;
    if (event.type === "segmentEnd") doneBytes += event.segment.fileBytes;
    if (event.type === "problem" && (event.problem.index ?? 0) <= to) {
      problems += 1;
      context.talk(`${problemWord(event.problem)}: ${problemText(event.problem)}`);
      if (problemItem !== undefined) items.add(problemItem(event.problem));
    }
    if (event.type !== "unit") continue;
    const { header } = event.unit;
    if (header.firstIndex > to) break;
    if (header.firstIndex + header.recordCount <= from) continue;
    progress(doneBytes + header.position, totalBytes);
    for (const entry of entriesOf(event.segment.name, event.unit)) {
      if (entry.index < from) continue;
      if (entry.index > to) break;
      items.add(itemOf(entry));
      if (items.isFull) await items.flush();
    }
    if (items.isAbandoned) break;
  }
  await items.flush();
  return problems;
}
