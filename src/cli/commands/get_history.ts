/**
 * `raft get KEY --history`: lists the revisions of a key.
 *
 * @module
 */
import { AbortedError } from "../../base/errors.ts";
import {
  type KeyHistory,
  keyHistory,
  type KeyHistoryOptions,
  type KeyRevision,
} from "../../client/key_value/key_history.ts";
import { formatDuration } from "../../base/text/units.ts";
import { keyFields, printable, valueFields } from "../bytes_text.ts";
import type { CommandContext, CommandResult } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import type { JsonObject } from "../format/json.ts";
import { alignColumns } from "../format/draw_table.ts";
import { readOptions } from "../key_value_requests.ts";
import { commandHint } from "../line/suggested_command.ts";
import { OP_NAMES } from "./watch/change_fields.ts";

const COLUMNS = ["revision", "op", "version", "value"];

/** Lets a request that times out report its own, more specific error first. */
const DEADLINE_GRACE_MS = 100;

export async function getHistory(
  context: CommandContext,
  key: Uint8Array,
  { limit, revision: asOf }: Readonly<Record<"limit" | "revision", number | undefined>>,
): Promise<CommandResult> {
  const { revisions, more, revision, keptFrom } = await readHistory(context, key, {
    ...(limit === undefined ? {} : { limit }),
    ...(asOf === undefined ? {} : { revision: asOf }),
  });
  const oldest = revisions.at(-1);
  if (oldest === undefined) {
    const oldestRevision = Math.min(keptFrom ?? 1, revision);
    throw new CommandFailure(`key "${printable(key)}" has no revisions in the history`, {
      exit: ExitCode.notFound,
      why: [`the key did not exist at any revision from ${oldestRevision} to ${revision}`],
      fix: [`check the name: ${commandHint(context, ["ls"])}`],
    });
  }
  const notes: string[] = [];
  const warnings: string[] = [];
  if (more) {
    const flags = `--history --limit ${limit} --revision ${oldest.revision - 1}`;
    notes.push(`next page: ${commandHint(context, ["get", key, flags])}`);
  } else if (oldest.version !== 1) {
    warnings.push(
      `older revisions are compacted: the history is retained from revision ${keptFrom}`,
    );
  }
  const rows = revisions.map(revisionRow);
  return {
    document: {
      ...keyFields(key),
      revisions: revisions.map(revisionToJson),
      more,
      revision,
      keptFrom,
    },
    text: alignColumns([COLUMNS.map((column) => column.toUpperCase()), ...rows]),
    table: { columns: COLUMNS, rows },
    warnings,
    notes,
  };
}

/** Enforces the deadline of the command, because a watch reconnects without a time limit. */
async function readHistory(
  context: CommandContext,
  key: Uint8Array,
  options: KeyHistoryOptions,
): Promise<KeyHistory> {
  const { keyValue } = await context.cluster();
  const { clock } = await context.runtime();
  const deadline = new AbortController();
  const timer = clock.setTimer(() => deadline.abort(), context.remainingMs() + DEADLINE_GRACE_MS);
  const signal = AbortSignal.any([context.signal, deadline.signal]);
  try {
    return await keyHistory(keyValue, key, { ...readOptions(context), ...options, signal });
  } catch (error) {
    if (!(error instanceof AbortedError) || !deadline.signal.aborted) throw error;
    const timeout = formatDuration(context.globals.timeoutMs);
    throw new CommandFailure(`Cannot read the history of "${printable(key)}" within ${timeout}`, {
      exit: ExitCode.unreachable,
      why: ["the history is long, or the node stopped responding"],
      fix: ["read fewer revisions with --limit N, or allow more time with --timeout"],
      cause: error,
    });
  } finally {
    clock.clearTimer(timer);
  }
}

function revisionToJson({ op, value, revision, createRevision, version }: KeyRevision): JsonObject {
  if (op !== "put") return { op: OP_NAMES[op], revision };
  return { op, ...valueFields(value), revision, createRevision, version };
}

function revisionRow({ op, value, revision, version }: KeyRevision): string[] {
  return [String(revision), OP_NAMES[op], op === "put" ? String(version) : "", printable(value)];
}
