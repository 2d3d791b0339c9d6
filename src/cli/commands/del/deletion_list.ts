/**
 * Builds the output of `raft undelete` if no deletion is selected. It lists recent deletions and
 * saved files, each with the command that restores its keys.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import { RefusedError } from "../../../base/errors.ts";
import type { Index } from "../../../base/types.ts";
import { keyFields, printable, startsWithBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { commandHint, flagWithValue } from "../../line/suggested_command.ts";
import type { JsonObject } from "../../format/json.ts";
import { findDeletedFiles, readHeader, undoCommand } from "./deleted_file.ts";
import { type Deletion, findDeletions, type KeySelector } from "./recent_changes.ts";

export interface DeletionList {
  readonly document: JsonObject;
  /** The deletions, then the saved files, both newest first. */
  readonly lines: readonly string[];
  /** Notes about the deletions that exceed the limit. */
  readonly omissionNotes: readonly string[];
  /** Notes for a history that is compacted or unavailable. */
  readonly historyNotes: readonly string[];
}

export async function fetchClusterId(context: CommandContext): Promise<string> {
  const { timeoutMs } = context.globals;
  return (await (await context.cluster()).status({ timeoutMs })).clusterId;
}

export function undeleteCommand(
  context: CommandContext,
  { keys: { key, isPrefix }, flags = [] }: {
    readonly keys: KeySelector;
    readonly flags?: readonly string[];
  },
): string {
  const selection = key.length === 0 ? [] : [isPrefix ? flagWithValue("--prefix", key) : key];
  return commandHint(context, ["undelete", ...selection, ...flags]);
}

type SavedFile = { readonly file: string; readonly savedAt: string; readonly undo: string };

/** Returns this cluster's complete saved files that may contain the selected keys, newest first. */
async function savedFiles(context: CommandContext, keys: KeySelector): Promise<SavedFile[]> {
  const clusterId = await fetchClusterId(context);
  const files: SavedFile[] = [];
  for (const { path, createdAtMs, isPartial } of await findDeletedFiles(context)) {
    if (isPartial) continue;
    const header = await readHeader(context, path).catch(() => null);
    if (header?.clusterId !== clusterId) continue;
    const isWholeFile = keys.isPrefix && startsWithBytes(header.prefix, keys.key);
    if (!isWholeFile && !startsWithBytes(keys.key, header.prefix)) continue;
    const undo = isWholeFile
      ? undoCommand(context, path)
      : undeleteCommand(context, { keys, flags: [flagWithValue("--file", path)] });
    files.push({ file: path, savedAt: new Date(createdAtMs).toISOString(), undo });
  }
  return files;
}

/** Lists the latest `limit` deletions of the selected keys, and all matching saved files. */
export async function listDeletions(
  context: CommandContext,
  { keys, limit }: { readonly keys: KeySelector; readonly limit: number },
): Promise<DeletionList> {
  let historyNotes: string[] = [];
  const onCompacted = (keptFrom: Index): void => {
    historyNotes = [`the history starts at revision ${keptFrom}: earlier deletions are not listed`];
  };
  const deletions = await findDeletions(context, { ...keys, onCompacted }).catch((error) => {
    if (!(error instanceof RefusedError)) throw error;
    historyNotes = ["this cluster keeps no history: only saved files are listed"];
    return [];
  });
  const undoOf = ({ revision }: Deletion): string =>
    undeleteCommand(context, { keys, flags: [`--deleted-at ${revision}`] });
  const lineOf = (deletion: Deletion): string => {
    const { firstKey, count, revision } = deletion;
    const others = count === 1 ? "" : ` and ${count - 1} more`;
    return `"${printable(firstKey)}"${others} deleted at revision ${revision}: ${undoOf(deletion)}`;
  };
  const shown = deletions.slice(0, limit);
  const omissionNotes: string[] = [];
  if (shown.length < deletions.length) {
    const all = undeleteCommand(context, { keys, flags: [`--limit ${deletions.length}`] });
    const count = counted(deletions.length - shown.length, "older deletion");
    omissionNotes.push(`${count} not shown; to list all: ${all}`);
    // Always mention the largest deletion, because routine ones may have pushed it off the list.
    const largest = deletions.reduce((most, other) => other.count > most.count ? other : most);
    if (!shown.includes(largest)) omissionNotes.push(`the largest of them: ${lineOf(largest)}`);
  }
  const files = await savedFiles(context, keys);
  return {
    document: {
      deletions: shown.map((deletion) => ({
        revision: deletion.revision,
        deleted: deletion.count,
        ...keyFields(deletion.firstKey),
        undo: undoOf(deletion),
      })),
      more: omissionNotes.length > 0,
      files,
    },
    lines: [
      ...shown.map(lineOf),
      ...files.map(({ savedAt, undo }) => `file saved at ${savedAt}: ${undo}`),
    ],
    omissionNotes,
    historyNotes,
  };
}
