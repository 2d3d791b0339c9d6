/**
 * Prints the keys or the typed state of a snapshot, from the cluster, a file or a backup.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";
import { counted } from "../../../base/text/counted.ts";
import { MachineKind } from "../../../base/types.ts";
import { ByteSource } from "../../../core/state_machine/byte_source.ts";
import { SNAPSHOT_FRAME_BYTES_MAX } from "../../../core/state_machine/snapshot_frames.ts";
import { kindOfSnapshot } from "../../../server/node/options/machine_kind.ts";
import { exportKeyValues, skipTables } from "../../../stores/key_value/export_key_values.ts";
import { readTypedState, stateToJson } from "../../../stores/typed/export_state.ts";
import type { Container } from "../../../stores/typed/state/values.ts";
import { withArchivedKeys } from "./archived_keys.ts";
import { printExportedKeys } from "./print_exported_keys.ts";
import { toBytes } from "../../bytes_text.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { BROKEN_PIPE_EXIT } from "../../errors/exit_codes.ts";
import { explainOutage } from "../backup/backup_arguments.ts";
import { planExport } from "../backup/plan_export.ts";
import { readExportSource, type SourceOptions } from "../backup/export_source.ts";
import { escapeControls } from "../../format/json.ts";
import { interruptible } from "../../terminal.ts";
import { skipPages } from "../../../core/state_machine/sql_magic.ts";

/** Prints keys while they arrive. Typed state is returned, because it must be complete first. */
async function readState(
  context: CommandContext,
  source: ByteSource,
  prefix: string | undefined,
): Promise<{ readonly keys: number | null } | { readonly root: Container }> {
  const etcdIds = await skipTables(source);
  const kind = kindOfSnapshot(await source.peek(SNAPSHOT_FRAME_BYTES_MAX));
  const hasBoth = kind === MachineKind.sql && await skipPages(source);
  if (hasBoth) {
    context.warn("the export does not contain the SQL database; save it with raft sql export FILE");
  }
  if (hasBoth || kind === MachineKind.keyValue) {
    const batches = exportKeyValues(source, etcdIds);
    return { keys: await printExportedKeys(context, batches, toBytes(prefix ?? "")) };
  }
  if (kind === MachineKind.sql) {
    throw new UsageError("Cannot export the SQL store as JSON", {
      fix: ["save the database as a SQLite file: raft sql export FILE"],
    });
  }
  const root = await readTypedState(source);
  if (root === null) {
    throw new UsageError(
      "Cannot export a custom state machine: only its own code can read its data",
      {
        fix: ["read the data with raft query, or save it with raft snapshot save FILE"],
      },
    );
  }
  if (prefix === undefined && context.globals.field === undefined) return { root };
  throw new UsageError("Cannot use --prefix or --field with a typed state machine", {
    fix: ["select a part with a JSON tool: raft export | jq .state"],
  });
}

/** Returns false if the output pipe closed early. */
async function printState(
  { host }: CommandContext,
  root: Container,
  index: number,
): Promise<boolean> {
  for (const part of stateToJson(root, index)) {
    await host.standardOutput.write(escapeControls(part));
    if (host.standardOutput.readerIsGone) return false;
  }
  return true;
}

export interface SnapshotSelection {
  readonly prefix: string | undefined;
  /** Called before anything is printed. */
  readonly onOpened?: () => void;
}

export async function exportSnapshot(
  context: CommandContext,
  values: SourceOptions,
  { prefix, onOpened }: SnapshotSelection,
): Promise<CommandResult> {
  const { source, replay } = await planExport(context, { ...values, verifiesFirst: true })
    .catch(explainOutage);
  const read = (state: AsyncIterable<Uint8Array>): ReturnType<typeof readState> => {
    onOpened?.();
    const bytes = new ByteSource(state);
    return readState(context, bytes, prefix).finally(() => bytes.close());
  };
  const exported = await readExportSource(context, source, async (state, controls) => {
    const { abort, meta, progress } = controls;
    if (abort !== undefined) return await interruptible(context, () => read(state), abort);
    if (replay === null) return await read(state);
    return await withArchivedKeys(context, {
      machineKind: replay.machineKind,
      state,
      configuration: meta!.configuration,
      entries: replay.entries(progress),
    }, read);
  });
  const { result, from } = exported;
  const index = replay?.lastIndex ?? exported.index;
  const isTyped = "root" in result;
  const document = isTyped ? { index } : { ...result, index };
  const isComplete = isTyped ? await printState(context, result.root, index) : result.keys !== null;
  if (!isComplete) return { document, exit: BROKEN_PIPE_EXIT, isPrinted: true };
  const what = isTyped ? "the state" : counted(result.keys!, "key");
  context.info(`exported ${what} as of index ${index}, from ${from}`);
  return { document, isPrinted: true };
}
