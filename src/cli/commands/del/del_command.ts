/**
 * The `raft del` command. It deletes keys and, after deleting a prefix, prints how to restore them.
 *
 * @module
 */
import type { AppliedCommand } from "../../../client/key_value/key_value_client.ts";
import { data, integer, optional, settings, toggle } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { counted } from "../../../base/text/counted.ts";
import { RaftError } from "../../../base/errors.ts";
import { DELETED_FILE_DAYS } from "../../../base/limits.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import {
  type KvCondition,
  type KvDeleteResult,
  NO_CONDITION,
} from "../../../wire/key_value/kv_messages.ts";
import { keyBytes, toBytes } from "../../bytes_text.ts";
import { type CommandContext, type CommandResult, declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import {
  explainConditionError,
  prefixHint,
  readOptions,
  requestIdSetting,
  writeOptions,
} from "../../key_value_requests.ts";
import { commandHint, flagWithValue } from "../../line/suggested_command.ts";
import type { JsonObject } from "../../format/json.ts";
import { undoCommand } from "./deleted_file.ts";
import { confirmDeleteAll } from "../empty_prefix.ts";
import { historyCapacity, SavedDeletion } from "./saved_deletion.ts";

type AppliedDeletion = KvDeleteResult & AppliedCommand;

interface DeleteFlags {
  readonly prefix: string | undefined;
  readonly ifRevision: number | undefined;
  readonly dryRun: boolean;
  readonly force: boolean;
  readonly requestId: string | undefined;
}

function deletionResult(
  { count: deleted, revision }: { readonly count: number; readonly revision: number },
  dryRun: boolean,
): CommandResult {
  const count = counted(deleted, "key");
  return {
    document: { deleted, revision, ...(dryRun ? { dryRun } : {}) },
    text: dryRun ? `would delete ${count}` : `deleted ${count}, revision ${revision}`,
    quietText: dryRun ? `would delete ${count}` : "",
    hasOnlyRead: dryRun,
  };
}

/** Saves the keys to a file. Returns null if that failed but the deletion should proceed anyway. */
async function saveKeysForUndo(
  context: CommandContext,
  prefix: Uint8Array,
): Promise<SavedDeletion | null> {
  try {
    return await SavedDeletion.begin(context, prefix);
  } catch (cause) {
    if (!(cause instanceof FileError)) throw cause;
    const why =
      "the keys do not fit into the cluster's history of changes, and saving them to a file " +
      `failed: ${cause.message}`;
    // Proceed, because the user may be deleting keys to free a full disk.
    if (prefix.length > 0 || context.globals.yes) {
      context.warn(`warning: this deletion cannot be undone: ${why}`);
      return null;
    }
    throw new CommandFailure("nothing was deleted", {
      exit: ExitCode.refused,
      why: ["the prefix is empty, so it matches every key", why],
      fix: [
        "to save the keys elsewhere, set XDG_STATE_HOME to a writable directory with free space",
        "to delete the keys without saving them, add --force",
      ],
      cause,
    });
  }
}

/** Keeps the saved file unless it is certain that this request deleted nothing. */
async function deleteSavedKeys(
  context: CommandContext,
  { saved, send }: { readonly saved: SavedDeletion; readonly send: () => Promise<AppliedDeletion> },
): Promise<AppliedDeletion> {
  const finish = (revision: number | null): Promise<void> =>
    saved.finish(revision).catch((error) => {
      if (!(error instanceof FileError)) throw error;
      context.warn(
        "the file of deleted keys may not include writes made just before the deletion: " +
          `${error.message}`,
      );
    });
  const deleted = await send().catch(async (error) => {
    if (error instanceof RaftError && error.applied === "no") await saved.discard();
    else {
      await finish(null);
      context.warn(
        `if the keys were deleted, restore them with: ${undoCommand(context, saved.path)}`,
      );
    }
    throw error;
  });
  await (deleted.count === 0 || deleted.duplicate ? saved.discard() : finish(deleted.revision));
  return deleted;
}

function undoHint(
  context: CommandContext,
  { prefix, deleted: { count, revision, duplicate }, saved }: {
    readonly prefix: Uint8Array;
    readonly deleted: AppliedDeletion;
    readonly saved: SavedDeletion | null;
  },
): { readonly lines: readonly string[]; readonly fields: JsonObject } {
  const them = count === 1 ? "it" : "them";
  // An earlier attempt with the same request id deleted the keys, and may have saved its own file.
  if (duplicate) {
    const listing = commandHint(context, ["undelete", flagWithValue("--prefix", prefix)]);
    return {
      lines: [`to restore ${them}, find the deletion with: ${listing}`],
      fields: {},
    };
  }
  if (saved === null) {
    const undo = commandHint(context, [
      "undelete",
      flagWithValue("--prefix", prefix),
      `--revision ${revision - 1}`,
    ]);
    return {
      lines: [`to restore ${them} before the history is compacted: ${undo}`],
      fields: { undo },
    };
  }
  const { path: file } = saved;
  const undo = undoCommand(context, saved.path);
  const kept = `the deletion is too large to be undone from the history: saved ${them} to ` +
    `${file}, which is kept for ${DELETED_FILE_DAYS} days`;
  return { lines: [kept, `to restore ${them}: ${undo}`], fields: { undo, file } };
}

async function deletePrefix(
  context: CommandContext,
  { dryRun, force, requestId, ...flags }: DeleteFlags & { readonly prefix: string },
): Promise<CommandResult> {
  const { keyValue } = await context.cluster();
  const { quiet, timeoutMs } = context.globals;
  const prefix = toBytes(flags.prefix);
  const options = { ...writeOptions(context, requestId), dryRun };
  if (dryRun) return deletionResult(await keyValue.deletePrefix(prefix, options), dryRun);
  const isAll = prefix.length === 0;
  if (isAll) await confirmDeleteAll(context);
  const capacity = force ? null : await historyCapacity(context, prefix);
  const saved = capacity === null || capacity === "enough"
    ? null
    : await saveKeysForUndo(context, prefix);
  // Use a fresh timeout, because the prompt and the saving may have used up the first one.
  const send = (): Promise<AppliedDeletion> =>
    keyValue.deletePrefix(prefix, { ...options, timeoutMs });
  const deleted = saved === null ? await send() : await deleteSavedKeys(context, { saved, send });
  const { count } = deleted;
  const result = deletionResult(deleted, dryRun);
  if (count === 0) return result;
  const canUndo = capacity === "enough" || saved !== null;
  const { lines = [], fields = {} } = canUndo ? undoHint(context, { prefix, deleted, saved }) : {};
  const all = count === 1 ? "the only key" : `all ${count} keys`;
  const notes = [...(isAll ? [`the prefix is empty, so this deleted ${all}`] : []), ...lines];
  // Override `--quiet` if the deletion needed a file.
  if (quiet && capacity === "too little") notes.forEach(context.warn);
  return { ...result, document: { ...result.document, ...fields }, notes };
}

async function deleteKey(
  context: CommandContext,
  { key, ifRevision, dryRun, requestId }: DeleteFlags & { readonly key: string },
): Promise<CommandResult> {
  const bytes = keyBytes(key);
  const { keyValue } = await context.cluster();
  // Suggest `--prefix` only with `--dry-run`, because the prefix may match unrelated keys.
  const withHint = async (
    deleted: Parameters<typeof deletionResult>[0],
  ): Promise<CommandResult> => ({
    ...deletionResult(deleted, dryRun),
    notes: deleted.count > 0 ? [] : await prefixHint(context, {
      key: bytes,
      words: ["del --dry-run", flagWithValue("--prefix", bytes)],
    }),
  });
  if (dryRun) {
    const { found, revision } = await keyValue.get(bytes, readOptions(context));
    return await withHint({ count: found ? 1 : 0, revision });
  }
  const condition: KvCondition = ifRevision === undefined
    ? NO_CONDITION
    : { type: "revision", revision: ifRevision };
  const options = { ...writeOptions(context, requestId), condition };
  const result = await keyValue.delete(bytes, options)
    .catch((error) => explainConditionError(error, { context, key: bytes, condition }));
  return await withHint(result);
}

export const del = declareCommand({
  name: "del",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Delete a key, or every key with a prefix",
  description: "Deleting a key that does not exist is not an error. An empty prefix matches " +
    "every key, so it needs a confirmation or --yes. Without either, the exit code is 10.\n\n" +
    "With --prefix, the command prints how to restore the keys. If they would fill more than " +
    "half of the history, they are first saved to a private file in ~/.local/state/raft. Each " +
    `save removes such files older than ${DELETED_FILE_DAYS} days. --timeout applies to each ` +
    "request.",
  examples: {
    "raft del greeting": "delete one key",
    "raft del --prefix tmp/ --dry-run": "count the keys under tmp/ without deleting them",
    "raft del --prefix tmp/": "delete all keys under tmp/ atomically",
    "raft del tmp/ --prefix": "etcdctl's form of --prefix tmp/; KEY must not be empty",
    "raft del greeting --if-revision 17": "delete only if the key is still at revision 17",
  },
  arguments: settings({ key: optional(data({ placeholder: "KEY", summary: "The key" })) }),
  options: settings({
    prefix: optional(data({ placeholder: "P", summary: "Delete every key with this prefix" })),
    ifRevision: optional(integer({
      placeholder: "N",
      summary: "Delete only if the key has this revision",
    })),
    dryRun: toggle({ summary: "Only print how many keys would be deleted" }),
    force: toggle({
      summary: "Do not save the keys to a file, even if they then cannot be restored",
    }),
    requestId: requestIdSetting(),
  }),
  run(context, { arguments: { key }, options }) {
    const { prefix } = options;
    if (key !== undefined && prefix === undefined) return deleteKey(context, { ...options, key });
    if (key !== undefined || prefix === undefined) {
      throw new UsageError("raft del takes either a KEY or --prefix P", {
        fix: ["raft del KEY", "raft del --prefix P", "to delete all keys: --prefix '' --yes"],
      });
    }
    if (options.ifRevision !== undefined) {
      throw new UsageError(
        "Cannot use --if-revision with --prefix: the condition applies to a single key",
      );
    }
    return deletePrefix(context, { ...options, prefix });
  },
});
