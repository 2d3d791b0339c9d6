/**
 * `raft txn`: reads and changes several keys in one atomic transaction.
 *
 * @module
 */
import type {
  DeleteStepResult,
  ListStepResult,
  PutStepResult,
  Transaction,
  TransactionResult,
  TransactionStep,
} from "../../../client/key_value/transaction.ts";
import { parseTransactionJson } from "../../../client/key_value/transaction_parser.ts";
import { optional, settings, text } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import type { Bytes } from "../../../base/types.ts";
import type { KvEntry } from "../../../wire/key_value/kv_messages.ts";
import { keyFields, printable, valueFields } from "../../bytes_text.ts";
import { type CommandContext, declareCommand } from "../../command.ts";
import { counted } from "../../../base/text/counted.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import {
  explainLeaseError,
  readOptions,
  requestIdSetting,
  writeOptions,
} from "../../key_value_requests.ts";
import type { JsonObject } from "../../format/json.ts";
import { readAllLines } from "../../read_lines.ts";
import { requireStandardInput } from "../../terminal.ts";
import { emptyPrefixError } from "../empty_prefix.ts";
import { parseTransactionText } from "./transaction_text.ts";

async function readTransaction(context: CommandContext, file: string): Promise<Transaction> {
  const { host, isInShell } = context;
  const isInput = file === "-";
  if (isInput && isInShell) {
    throw new UsageError("Cannot read a transaction from standard input inside the shell", {
      fix: ["pass a file name: txn FILE"],
    });
  }
  if (isInput && host.standardInput.isTerminal) {
    context.info("Type the transaction, then press Ctrl-D; for the syntax, see: raft help txn");
  }
  const chunks = isInput
    ? requireStandardInput(host, ["pass a file name, or redirect standard input: raft txn < FILE"])
    : host.files.chunks(file);
  const input = (await readAllLines(chunks)).join("\n");
  // An empty transaction would succeed, and hide a failure of the script that produces the input.
  if (input.trim() === "") {
    const source = isInput ? "standard input" : `"${file}"`;
    throw new UsageError(`Cannot read a transaction: ${source} is empty`, {
      fix: ["see the syntax: raft help txn"],
    });
  }
  // No line of the text format starts like this, and the JSON parser explains these mistakes.
  const isJson = /^(?:[{[]|\/[/*]|```)/.test(input.trimStart());
  return isJson ? parseTransactionJson(input, { hasRawBytes: true }) : parseTransactionText(input);
}

/** True if a step in any branch has an empty prefix to delete. */
function deletesEveryKey({ then = [], else: otherwise = [] }: Transaction): boolean {
  return [...then, ...otherwise].some((step) =>
    "deletePrefix" in step ? step.deletePrefix.length === 0 : deletesEveryKey(step as Transaction)
  );
}

interface StepOutput {
  readonly document: JsonObject | null;
  readonly lines: readonly string[];
  /** The lines that contain data, which are printed even with `--quiet`. Default: `lines`. */
  readonly quietLines?: readonly string[];
}

function quietOutputLines(described: readonly StepOutput[]): string[] {
  return described.flatMap(({ lines, quietLines = lines }) => quietLines);
}

function describeSteps(
  steps: readonly TransactionStep[],
  results: readonly unknown[],
): StepOutput[] {
  return results.map((result, index) => describeStep(steps[index]!, result));
}

/** The kind of `step` determines the type of `result`. */
function describeStep(step: TransactionStep, result: unknown): StepOutput {
  if ("put" in step) {
    const { created, previous } = result as PutStepResult;
    const was = previous === null ? {} : { previous: entryFields(previous) };
    const name = printable(step.put as Uint8Array);
    const quietLines = previous === null
      ? []
      : [entryLine({ ...previous, key: step.put as Bytes })];
    return { document: { created, ...was }, lines: [`put ${name}`, ...quietLines], quietLines };
  }
  if ("get" in step) {
    const entry = result as KvEntry | null;
    if (entry !== null) return { document: entryFields(entry), lines: [entryLine(entry)] };
    return { document: null, lines: [`${printable(step.get as Uint8Array)} does not exist`] };
  }
  if ("list" in step) {
    const { items, more } = result as ListStepResult;
    const lines = [...items.map(entryLine), ...(more ? ["(more keys not shown)"] : [])];
    return { document: { items: items.map(entryFields), more }, lines };
  }
  if ("delete" in step || "deletePrefix" in step) {
    const { count, previous } = result as DeleteStepResult;
    const was = step.returnPrevious ? { previous: previous.map(entryFields) } : {};
    const lines = [`deleted ${counted(count, "key")}`, ...previous.map(entryLine)];
    return { document: { deleted: count, ...was }, lines, quietLines: lines.slice(1) };
  }
  const { succeeded, results } = result as TransactionResult;
  const inner = describeSteps((succeeded ? step.then : step.else) ?? [], results);
  return {
    document: { succeeded, results: inner.map(({ document }) => document) },
    lines: inner.flatMap(({ lines }) => lines),
    quietLines: quietOutputLines(inner),
  };
}

function entryFields({ key, value, revision, createRevision, version }: KvEntry): JsonObject {
  return { ...keyFields(key), ...valueFields(value), revision, createRevision, version };
}

function entryLine({ key, value }: KvEntry): string {
  return `${printable(key)} = ${printable(value)}`;
}

export const txn = declareCommand({
  name: "txn",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Read and change several keys in one atomic transaction",
  description: "A transaction is applied completely or not at all. The transaction comes from a " +
    "file or from standard input, with a line for each condition and each step:\n\n" +
    "if KEY = VALUE (also !=, <, >), if KEY exists, if KEY absent\n\n" +
    "if KEY revision N (also created, version, lease; =, !=, < or > may come before N)\n\n" +
    "then put KEY VALUE [--ttl DUR | --lease ID] [--previous]\n\n" +
    "then get KEY, then ls PREFIX, then del KEY [--prefix]\n\n" +
    "else … with the same steps\n\n" +
    "Values are compared as text, so < and > refuse a plain number. Pad numbers " +
    "with zeros to the same length, or put the number in quotes to compare it as text. Deleting " +
    "an empty prefix requires --yes.\n\n" +
    "Words with spaces are quoted, as in a shell. Put JSON values in single quotes.\n\n" +
    "The input of etcdctl txn is accepted too, with the quoting of etcdctl: an unquoted word " +
    'such as {"a":1} is stored unchanged, and double quotes allow Go escapes such as \\n and ' +
    "\\xff. In that form, a lease id of 16 digits is hexadecimal, as etcdctl prints it, and a " +
    "shorter id is decimal. The JSON format of POST /v1/txn is also accepted. An unknown, " +
    "misplaced or duplicate field is an error.\n\n" +
    "If a condition is false, the else steps run and the exit code is 4. A transaction can " +
    "write each key only once.",
  examples: {
    "printf 'if a = 7\\nthen put a 3\\nthen put b 4\\n' | raft txn": "write both keys, or neither",
    "raft txn move.txt": "read the transaction from a file",
    'echo \'{"then":[{"get":"a"},{"list":"b/"}]}\' | raft txn -o json':
      "read several keys at one revision",
  },
  arguments: settings({
    file: optional(text({ placeholder: "FILE", summary: "The transaction; - is standard input" })),
  }),
  options: settings({ requestId: requestIdSetting() }),
  async run(context, { arguments: { file }, options }) {
    const transaction = await readTransaction(context, file ?? "-");
    if (!context.globals.yes && deletesEveryKey(transaction)) throw emptyPrefixError();
    const { keyValue } = await context.cluster();
    const { consistency, maxAgeMs } = readOptions(context);
    const send = {
      ...writeOptions(context, options.requestId),
      ...(consistency === undefined ? {} : { consistency }),
      ...(maxAgeMs === undefined ? {} : { maxAgeMs }),
    };
    const result = await keyValue.transaction(transaction, send).catch(explainLeaseError);
    const { succeeded, revision, results } = result as TransactionResult;
    const steps = (succeeded ? transaction.then : transaction.else) ?? [];
    const described = describeSteps(steps, results);
    return {
      document: { succeeded, revision, results: described.map(({ document }) => document) },
      text: described.flatMap(({ lines }) => lines).map((line) => `${line}\n`).join(""),
      quietText: quietOutputLines(described).join("\n"),
      notes: succeeded
        ? [`done, revision ${revision}`]
        : ['a condition was false, so the "then" steps were not run'],
      exit: succeeded ? ExitCode.ok : ExitCode.condition,
    };
  },
});
