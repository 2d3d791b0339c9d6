/**
 * Formats and prints Raft log entries for the `raft log` commands, as text lines or as JSON.
 *
 * @module
 */
import type { LogView } from "../../../server/inspection/log_view.ts";
import { entriesInUnit, type StoredEntry, walkLog } from "../../../server/inspection/log_walk.ts";
import type { Problem } from "../../../core/storage/problem.ts";
import { EntryKind } from "../../../base/types.ts";
import { shellPath } from "../../bytes_text.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { BROKEN_PIPE_EXIT, ExitCode } from "../../errors/exit_codes.ts";
import type { ItemPrinter, PrintableItem } from "../../format/item_printer.ts";
import type { JsonObject } from "../../format/json.ts";
import { type ProgressCallback, withProgress } from "../../output/progress_bar.ts";
import { problemLabel, problemText } from "./data_directory.ts";
import { decodeEntry } from "./command_decoding.ts";

const KINDS: Readonly<Record<EntryKind, string>> = {
  [EntryKind.noop]: "noop",
  [EntryKind.command]: "command",
  [EntryKind.configuration]: "configuration",
  [EntryKind.tick]: "tick",
};

const INDEX_WIDTH = 10;
const KIND_WIDTH = 13;
const BYTES_WIDTH = 8;

function entryFields(entry: StoredEntry): JsonObject {
  const { index, term, kind, timestampMs, payload, segment, offset } = entry;
  return { index, term, kind: KINDS[kind], timestampMs, bytes: payload.length, segment, offset };
}

export function entryItem(entry: StoredEntry, decode: boolean): PrintableItem {
  return {
    document: () => ({
      ...entryFields(entry),
      ...(decode ? decodeEntry(entry, { isFull: false })?.document : {}),
    }),
    line: () => {
      const { index, term, kind, timestampMs, payload } = entry;
      const seconds = (timestampMs / 1000).toFixed(3);
      const text = decode ? decodeEntry(entry, { isFull: false })?.text ?? "" : "";
      return `${String(index).padStart(INDEX_WIDTH)}  term ${term}  ` +
        `${KINDS[kind].padEnd(KIND_WIDTH)}  ${`${payload.length}B`.padStart(BYTES_WIDTH)}  ` +
        `${seconds}s${text === "" ? "" : `  ${text}`}`;
    },
  };
}

/**
 * Returns the JSON fields of a log entry, including its payload. The payload is base64, unless
 * `decode` is true and its format is known.
 */
export function fullEntryFields(entry: StoredEntry, decode: boolean): JsonObject {
  const decoded = decode ? decodeEntry(entry, { isFull: true }) : null;
  if (decoded !== null) return { ...entryFields(entry), ...decoded.document };
  return { ...entryFields(entry), payload: entry.payload.toBase64() };
}

export interface ListOptions {
  readonly from: number;
  readonly to: number;
  readonly entry: (entry: StoredEntry) => PrintableItem;
  /** Formats a problem for printing among the entries. Default: problems go only to stderr. */
  readonly problem?: (problem: Problem) => PrintableItem;
  readonly directory: string;
  readonly items: ItemPrinter;
}

/**
 * Streams the entries of a log. Reports corruption on stderr and continues after it.
 *
 * If the output pipe closes before any problem is found, the exit code is `BROKEN_PIPE_EXIT`,
 * because the rest of the log was not checked.
 */
export async function listEntries(
  context: CommandContext,
  view: LogView,
  options: ListOptions,
): Promise<CommandResult> {
  const { items, directory } = options;
  const print = (progress: ProgressCallback) =>
    printEntries(context, view, { ...options, progress });
  // No progress indicator is needed if the entries are printed to the terminal.
  const problems = context.host.standardOutput.isTerminal
    ? await print(() => {})
    : await withProgress(context, "reading the log", print);
  if (problems > 0) {
    context.info(`fix: get repair advice: raft log verify ${shellPath(directory)}`);
  }
  const exit = problems > 0
    ? ExitCode.badData
    : items.isPipeClosed
    ? BROKEN_PIPE_EXIT
    : ExitCode.ok;
  return { document: { ok: problems === 0, problems }, exit, isPrinted: true };
}

/** Returns the number of problems found. */
async function printEntries(
  context: CommandContext,
  view: LogView,
  { from, to, entry: itemOf, problem: problemItem, items, progress }: ListOptions & {
    readonly progress: ProgressCallback;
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
      context.warn(`${problemLabel(event.problem)}: ${problemText(event.problem)}`);
      if (problemItem !== undefined) items.add(problemItem(event.problem));
    }
    if (event.type !== "unit") continue;
    const { header } = event.unit;
    if (header.firstIndex > to) break;
    if (header.firstIndex + header.recordCount <= from) continue;
    progress(doneBytes + header.position, totalBytes);
    for (const entry of entriesInUnit(event.segment.name, event.unit)) {
      if (entry.index < from) continue;
      if (entry.index > to) break;
      items.add(itemOf(entry));
      if (items.isFull) await items.flush();
    }
    if (items.isPipeClosed) break;
  }
  await items.flush();
  return problems;
}
