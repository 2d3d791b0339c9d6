/**
 * `raft log …`: inspects and repairs a data directory. The node may be running during all commands
 * except `raft log repair`.
 *
 * @module
 */
import { errorMessage } from "../../../base/errors.ts";
import { integer, optional, settings, text, toggle } from "../../flags/settings.ts";
import { formatSize } from "../../../base/text/units.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { counted } from "../../../base/text/counted.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import {
  findSnapshots,
  readDirectoryIdentity,
  readHardStateCopies,
} from "../../../server/inspection/directory_contents.ts";
import { readEntries, type StoredEntry } from "../../../server/inspection/log_walk.ts";
import { type BadTail, cutTail, type TailFinding } from "../../../server/repair/cut_tail.ts";
import { shellPath } from "../../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import {
  directoryArgument,
  directoryText,
  problemFields,
  problemText,
  readReport,
  requireUsableDirectory,
  withLog,
} from "./data_directory.ts";
import { configurationFields } from "./command_decoding.ts";
import { directoryAdvice, findBlockingProblem } from "./directory_advice.ts";
import { entryItem, fullEntryFields, listEntries } from "./log_entries.ts";
import {
  infoFields,
  infoRows,
  logText,
  problemLines,
  segmentTable,
  tailText,
  verificationFields,
} from "./report_fields.ts";
import type { ItemPrinter, PrintableItem } from "../../format/item_printer.ts";
import { formatJson, type JsonObject } from "../../format/json.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { labeledLines } from "../../format/style.ts";

export const logInfo = declareCommand({
  name: "log info",
  summary: "Show the node and log details of a data directory, offline",
  description: "Shows the node and cluster, term and vote, first and last index, segments, " +
    "snapshots, the latest configuration, and the process that is using the directory. The " +
    "command reads the whole log, and exits with code 9 if it finds damage. --verbose lists " +
    "every segment.",
  examples: {
    "raft log info /var/lib/raft": "print a summary",
    "raft log info /var/lib/raft --field lastIndex": "print one field, for scripts",
  },
  arguments: directoryArgument,
  async run(context, { arguments: { directory } }) {
    const report = await readReport(context, directory, { isThorough: false });
    const isGood = report.problems.length === 0;
    const lines = [
      labeledLines(infoRows(report), context.style),
      ...(context.globals.verbose ? ["", segmentTable(report)] : []),
      ...problemLines(report),
    ];
    return {
      document: infoFields(report),
      text: lines.join("\n"),
      exit: isGood ? ExitCode.ok : ExitCode.badData,
      ...(isGood
        ? {}
        : { notes: [`fix: get repair advice: raft log verify ${shellPath(directory)}`] }),
    };
  },
});

export const logLs = declareCommand({
  name: "log ls",
  summary: "List the entries of a log, offline",
  description: "Prints one line per entry: index, term, kind, payload size and log time. Entries " +
    "at the end may be uncommitted. If the log is damaged, the command also lists the valid " +
    "entries after the damage, and exits with code 9.",
  examples: {
    "raft log ls /var/lib/raft --from 100 --to 120": "list entries 100 to 120",
    "raft log ls /var/lib/raft --decode": "also show the command in each entry",
    "raft log ls /var/lib/raft -o json --field index": "print only the indexes",
  },
  arguments: directoryArgument,
  options: settings({
    from: optional(integer({ placeholder: "I", summary: "The first index", min: 1 })),
    to: optional(integer({ placeholder: "I", summary: "The last index", min: 1 })),
    decode: toggle({
      summary: "Show key-value commands and configurations; long values are shortened",
    }),
  }),
  async run(context, { arguments: { directory }, options }) {
    const { from = 1, to = Infinity, decode } = options;
    if (from > to) {
      throw new UsageError(`Cannot list from ${from} to ${to}`, {
        fix: [`--from must not be greater than --to: --from ${to} --to ${from}`],
      });
    }
    const entry = (stored: StoredEntry): PrintableItem => entryItem(stored, decode);
    const list = { from, to, items: context.itemPrinter(), directory, entry };
    return await withLog(context, directory, (view) => listEntries(context, view, list));
  },
});

export const logCat = declareCommand({
  name: "log cat",
  summary: "Print the payload of one entry, offline",
  description: "Prints the raw bytes. The payload of a command entry is a 16-byte id, followed " +
    "by the input of the state machine. With -o json, the payload is base64 in a JSON document.",
  examples: {
    "raft log cat 17 /var/lib/raft > payload": "save the raw bytes",
    "raft log cat 17 /var/lib/raft -o json": "also print the index, term and kind",
  },
  arguments: settings({
    index: integer({ placeholder: "INDEX", summary: "The index of the entry", min: 1 }),
    directory: directoryText,
  }),
  async run(context, { arguments: { index, directory } }) {
    return await withLog(context, directory, async (view) => {
      for await (const entry of readEntries(view, { from: index, to: index })) {
        return { document: fullEntryFields(entry, false), text: entry.payload.slice() };
      }
      const first = view.segments[0]?.firstIndex ?? 1;
      throw new CommandFailure(`Cannot find entry ${index} in the log of "${directory}"`, {
        exit: ExitCode.notFound,
        why: [
          index < first
            ? `the log starts at index ${first}: earlier entries were compacted into a snapshot`
            : "the log ends before that index",
        ],
        fix: [`show the range of the log: raft log info ${shellPath(directory)}`],
      });
    });
  },
});

export const logVerify = declareCommand({
  name: "log verify",
  isConfirmationOnly: true,
  summary: "Check everything in a data directory, offline",
  description: "Checks the log, the snapshots, the term and vote, the node identity and the SQL " +
    "database, and changes nothing. Exits with code 9 if it finds damage. A write in progress is " +
    "not damage, and neither is a torn tail (an unacknowledged write that a crash has " +
    "interrupted).",
  examples: {
    "raft log verify /var/lib/raft": "check the directory for damage",
    "raft log verify /var/lib/raft -o json": "print the problems as JSON",
  },
  arguments: directoryArgument,
  async run(context, { arguments: { directory } }) {
    const report = await readReport(context, directory, { isThorough: true });
    const { problems, snapshots } = report;
    const isGood = problems.length === 0;
    const complete = snapshots.filter(({ name }) => name.state === "snapshot").length;
    const count = counted(problems.length, "problem");
    const verdict = findBlockingProblem(report)?.verdict ?? "is damaged";
    const lines = [
      ...problemLines(report),
      `log: ${logText(report)}`,
      `tail: ${tailText(report)}`,
      `snapshots: ${complete}`,
      isGood ? `${directory} is intact` : `${directory} ${verdict}: ${count}`,
    ];
    return {
      document: verificationFields(report),
      text: lines,
      exit: isGood ? ExitCode.ok : ExitCode.badData,
      notes: directoryAdvice(report, directory).map((step) => `fix: ${step}`),
    };
  },
});

/** A dump is printed as JSON in every output format. */
function jsonItem(document: () => JsonObject): PrintableItem {
  return { document, line: () => formatJson(document(), false).trimEnd() };
}

/**
 * Prints a part that cannot be read with a `fault` field. Returns false if any part had a fault.
 */
async function dumpContents(runtime: Runtime, path: string, items: ItemPrinter): Promise<boolean> {
  const parts: readonly (readonly [string, () => Promise<JsonObject[]>])[] = [
    [
      "identity",
      async () => [{ ...await readDirectoryIdentity(runtime, path) } as unknown as JsonObject],
    ],
    ["hardState", async () => {
      const { copies } = await readHardStateCopies(runtime, path);
      return copies.map(({ name, found }) =>
        typeof found === "string"
          ? { copy: name, fault: found }
          : { copy: name, generation: found.generation, ...found.state }
      );
    }],
    ["snapshot", async () => {
      const found = await findSnapshots(runtime, path);
      return found.map(({ fileName, fileBytes, name, snapshot, error }) => ({
        file: fileName,
        bytes: fileBytes,
        state: name.state,
        ...(snapshot === null ? {} : {
          ...snapshot.meta,
          configuration: configurationFields(snapshot.meta.configuration),
        }),
        ...(error === null ? {} : { fault: error.message }),
      }));
    }],
  ];
  let isGood = true;
  for (const [type, read] of parts) {
    let documents: JsonObject[];
    try {
      documents = await read();
    } catch (error) {
      documents = [{ fault: errorMessage(error) }];
    }
    for (const document of documents) {
      if ("fault" in document) isGood = false;
      items.add(jsonItem(() => ({ type, ...document })));
    }
  }
  return isGood;
}

async function dump(context: CommandContext, directory: string, decode: boolean) {
  const runtime = await context.runtime();
  return await withLog(context, directory, async (view) => {
    const items = context.itemPrinter();
    const isGood = await dumpContents(runtime, directory, items);
    for (const { name, firstIndex, fileBytes, header } of view.segments) {
      const { sequence, startsLog } = header;
      const fields = { name, firstIndex, bytes: fileBytes, sequence, startsLog };
      items.add(jsonItem(() => ({ type: "segment", ...fields })));
      if (items.isFull) await items.flush();
    }
    const listed = await listEntries(context, view, {
      from: 1,
      to: Infinity,
      items,
      directory,
      entry: (entry) => jsonItem(() => ({ type: "entry", ...fullEntryFields(entry, decode) })),
      problem: (problem) => jsonItem(() => ({ type: "problem", ...problemFields(problem) })),
    });
    return isGood ? listed : { ...listed, exit: ExitCode.badData };
  });
}

export const logDump = declareCommand({
  name: "log dump",
  summary: "Print everything in a data directory as JSON Lines, offline",
  description: "The type of each line is identity, hardState, snapshot (the header only), " +
    "segment, entry or problem. Without --decode, entry payloads are base64. Exits with code 9 " +
    "if there is damage.",
  examples: {
    "raft log dump /var/lib/raft > log.jsonl": "dump everything, with raw payloads",
    "raft log dump /var/lib/raft --decode": "decode commands into fields",
  },
  arguments: directoryArgument,
  options: settings({
    decode: toggle({ summary: "Show key-value commands and configurations as fields" }),
  }),
  run: (context, { arguments: { directory }, options: { decode } }) =>
    dump(context, directory, decode),
});

const ACKNOWLEDGED =
  "this node may have acknowledged these entries: if it votes without them, it can elect a " +
  "leader that lacks them, and the cluster loses committed writes";

function lostEntriesText({ lastIndexKept, lastIndex: lastIndexLost }: BadTail): string {
  const first = lastIndexKept + 1;
  if (lastIndexLost === null) return `an unknown number of entries starting at index ${first}`;
  return lastIndexLost === first
    ? `entry ${first}`
    : `entries ${first} to ${lastIndexLost} (${lastIndexLost - first + 1} in total)`;
}

function describeBadTail({ segment, offset, bytes, fault }: BadTail): string {
  return `${formatSize(bytes)} starting at offset ${offset} of ${segment}: ${fault}`;
}

function confirmationRequiredError(tail: BadTail, directory: string): CommandFailure {
  const command = `raft log repair ${shellPath(directory)} --truncate-tail --yes`;
  if (tail.state === "torn") {
    return new CommandFailure(
      "nothing was truncated: the log has a torn tail, and removing it requires --yes",
      {
        exit: ExitCode.refused,
        why: [
          describeBadTail(tail),
          "a torn tail is an incomplete write left by a crash: no acknowledged data is lost, " +
          `and the log ends at index ${tail.lastIndexKept}`,
        ],
        fix: [
          "start the node: it removes a torn tail automatically",
          `or truncate the log now: ${command}`,
        ],
      },
    );
  }
  const first = tail.lastIndexKept + 1;
  return new CommandFailure(`nothing was truncated: ${lostEntriesText(tail)} would be lost`, {
    exit: ExitCode.refused,
    why: [describeBadTail(tail), ACKNOWLEDGED],
    fix: [
      "if the cluster has a quorum, do not truncate; repair this node from the other nodes: " +
      `raft recover rejoin --data ${shellPath(directory)}`,
      `as a last resort, if no other copy exists: ${command} --confirm ${first}`,
    ],
  });
}

function damageNotAtTailError(
  finding: Extract<TailFinding, { type: "elsewhere" }>,
  directory: string,
): CommandFailure {
  const obstacle = findBlockingProblem(finding);
  if (obstacle !== null) {
    return new CommandFailure(`nothing was truncated: "${directory}" ${obstacle.verdict}`, {
      exit: obstacle.exit,
      why: [problemText(obstacle.problem)],
      fix: obstacle.fix,
    });
  }
  return new CommandFailure("nothing was truncated: the damage is not at the tail of the log", {
    exit: ExitCode.badData,
    why: finding.problems.length === 0
      ? ["the log has no segment"]
      : finding.problems.map(problemText),
    fix: [
      "truncating the log at the damage would lose valid entries",
      "if the cluster has a quorum, repair this node from the other nodes: raft recover " +
      `rejoin --data ${shellPath(directory)}`,
      "if the quorum is lost, compare the data directories: raft recover plan DIR…",
    ],
  });
}

/** Truncation needs `--yes`. For a damaged tail, `confirm` must also equal the first lost index. */
async function repairLogTail(
  context: CommandContext,
  directory: string,
  confirm: number | undefined,
): Promise<CommandResult> {
  const runtime = await context.runtime();
  await requireUsableDirectory(runtime, directory);
  let found: TailFinding | null = null;
  const shouldCut = (finding: TailFinding): boolean => {
    found = finding;
    if (finding.type !== "bad tail" || !context.globals.yes) return false;
    const { state, lastIndexKept } = finding.tail;
    return state === "torn" || confirm === lastIndexKept + 1;
  };
  const file = await withProgress(
    context,
    "reading the log",
    (onProgress) => cutTail(runtime, directory, { shouldCut, onProgress }),
  );
  return repairResult(found!, file, directory);
}

function repairResult(finding: TailFinding, file: string | null, directory: string): CommandResult {
  if (finding.type === "elsewhere") throw damageNotAtTailError(finding, directory);
  if (finding.type === "clean") {
    const { lastIndex } = finding;
    return {
      document: { repaired: false, state: "clean", lastIndex },
      text: `nothing to truncate: the log ends cleanly at index ${lastIndex}`,
    };
  }
  const { tail } = finding;
  if (file === null) throw confirmationRequiredError(tail, directory);
  const { state, segment, offset, bytes, lastIndexKept, lastIndex: lastIndexLost } = tail;
  const lost = state === "torn"
    ? { firstIndexLost: null, lastIndexLost: null }
    : { firstIndexLost: lastIndexKept + 1, lastIndexLost };
  return {
    document: {
      repaired: true,
      state,
      segment,
      offset,
      bytes,
      lastIndex: lastIndexKept,
      ...lost,
      file: `${directory}/${file}`,
    },
    text: `truncated ${formatSize(bytes)} from ${segment}: the log now ends at index ` +
      `${lastIndexKept}; the removed bytes are saved in ${directory}/${file}`,
    warnings: state === "torn" ? [] : [
      `warning: removed ${lostEntriesText(tail)} from the log; ${ACKNOWLEDGED}`,
      "fix: if the cluster has a quorum, do not start this node yet; first run: raft recover " +
      `rejoin --data ${shellPath(directory)}`,
    ],
  };
}

export const logRepair = declareCommand({
  name: "log repair",
  isConfirmationOnly: true,
  summary: "Truncate a torn or damaged tail of the log, offline",
  description: "Removes invalid data at the very end of the log, and saves it in the " +
    "subdirectory cut/. Without --yes, the command only reports what would be lost, and exits " +
    "with code 10. A node removes a torn tail (an incomplete, unacknowledged write) by itself " +
    "when it starts.\n\n" +
    "Warning: a damaged tail may have been acknowledged, so truncating it can lose committed " +
    "writes. The command therefore also needs --confirm. Do it only if no other copy exists. " +
    "While the cluster has a quorum, use raft recover rejoin instead.",
  examples: {
    "raft log repair /var/lib/raft --truncate-tail":
      "show what truncating would lose, and change nothing",
    "raft log repair /var/lib/raft --truncate-tail --yes":
      "remove an incomplete write from the end of the log",
  },
  arguments: settings({
    directory: text({ placeholder: "DIR", summary: "The data directory of a stopped node" }),
  }),
  options: settings({
    truncateTail: toggle({ summary: "Truncate the tail; this is the only available repair" }),
    confirm: optional(integer({
      placeholder: "INDEX",
      summary: "For a damaged tail: the first index that will be lost",
      min: 1,
    })),
  }),
  run(context, { arguments: { directory }, options: { truncateTail, confirm } }) {
    if (!truncateTail) {
      throw new UsageError("Missing --truncate-tail: raft log repair needs the kind of repair", {
        fix: [`check the directory first: raft log verify ${shellPath(directory)}`],
      });
    }
    return repairLogTail(context, directory, confirm);
  },
});
