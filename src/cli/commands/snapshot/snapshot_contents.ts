/**
 * Opens a snapshot given on the command line (a file, a pipe or standard input), and formats
 * snapshot metadata as JSON.
 *
 * @module
 */
import { readBytes } from "../../../base/runtime/read_bytes.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { toByteString } from "../../../base/text/byte_string.ts";
import { refuseEtcdDirectory } from "../../../core/storage/directory/etcd_directory.ts";
import type { StoredSnapshot } from "../../../core/storage/snapshots/snapshot_store.ts";
import { refuseTerminalInput } from "../../binary_data.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { MAGIC_BYTES, refuseForeignBackup } from "./wrong_format.ts";
import type { JsonObject } from "../../format/json.ts";
import { copyTo, withTemporaryDirectory } from "../../temporary_copy.ts";
import { requireStandardInput } from "../../terminal.ts";
import { machineVersionOf } from "../../../base/types.ts";
import { configurationFields } from "../log/command_decoding.ts";

/**
 * Calls `readFile` with the path of a seekable file that contains the snapshot. A pipe or standard
 * input (`-`) is first copied to a temporary file, because it must be read more than once.
 */
export async function readSnapshotFile<Result>(
  context: CommandContext,
  path: string,
  readFile: (path: string) => Promise<Result>,
): Promise<Result> {
  const { host } = context;
  const read = async (copy: string): Promise<Result> => {
    const { files } = await context.runtime();
    refuseForeignBackup(toByteString(await readBytes(files, copy, MAGIC_BYTES)));
    return await readFile(copy);
  };
  refuseTerminalInput(context, path, "snapshot");
  const isInput = path === "-";
  if (!isInput && !await host.files.isStream(path)) {
    await requireFile(await context.runtime(), path);
    return await read(path);
  }
  const chunks = isInput
    ? requireStandardInput(host, ["pass a file name, or redirect standard input: < FILE"])
    : host.files.chunks(path);
  return await withTemporaryDirectory(context, "raft-snapshot-", async (directory) => {
    return await read(await copyTo(await context.runtime(), `${directory}/snapshot`, chunks));
  });
}

async function requireFile(runtime: Runtime, path: string): Promise<void> {
  await refuseEtcdDirectory(runtime.files, path);
  if (await runtime.files.size(path) !== null) return;
  throw new CommandFailure(`Cannot find the snapshot "${path}"`, {
    exit: ExitCode.notFound,
    fix: [
      "use a file written by raft snapshot save, or a file in snapshots/ in a data directory",
    ],
  });
}

export function snapshotFields(path: string, { meta, totalBytes }: StoredSnapshot): JsonObject {
  return {
    file: path,
    bytes: totalBytes,
    index: meta.lastIncludedIndex,
    term: meta.lastIncludedTerm,
    timestampMs: meta.logTimeMs,
    clusterId: meta.clusterId,
    snapshotId: meta.snapshotId,
    machineVersion: machineVersionOf(meta.configuration),
    configurationIndex: meta.configurationIndex,
    configuration: configurationFields(meta.configuration),
    ...(meta.isBase && { base: true }),
  };
}
