/**
 * Fetches flight recorder data for `raft incident save`, from running nodes and from data
 * directories.
 *
 * @module
 */
import { isDirectory } from "../../../server/backup/destination/saved_file.ts";
import { joinBytes } from "../../../base/bytes.ts";
import type { MemberStatus } from "../../../client/administration/probe_members.ts";
import { Link } from "../../../client/connections/link.ts";
import { securedRuntime } from "../../../client/connections/secured_runtime.ts";
import { BadDataError, ProtocolError, RaftError } from "../../../base/errors.ts";
import type { RecorderData } from "../../../tools/incident/make_incident.ts";
import { BLACK_BOX_BYTES_MAX } from "../../../base/limits.ts";
import { BLACK_BOX_FILE } from "../../../core/storage/directory/data_directory.ts";
import { isFileMissing } from "../../../core/storage/storage_errors.ts";
import type { NodeId } from "../../../base/types.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { describeFailure } from "../../errors/unanswered.ts";

/** The result of fetching one node's recording. `source` is an address or a path. */
export interface FetchedRecording extends RecorderData {
  readonly nodeId: NodeId | null;
  /** The explanation to show if `pages` contains no usable data. */
  readonly reason: string;
  /** The data directory of an unreachable node may still contain a recording. */
  readonly isDown: boolean;
}

const NOTHING = new Uint8Array(0);

/** Reads a data directory or a copied file. Does not lock or modify the directory. */
export async function readRecording(
  context: CommandContext,
  source: string,
): Promise<FetchedRecording> {
  const isFolder = await isDirectory(await context.runtime(), source);
  const path = isFolder ? `${source}/${BLACK_BOX_FILE}` : source;
  const chunks: Uint8Array[] = [];
  let bytesCount = 0;
  try {
    for await (const chunk of context.host.files.chunks(path)) {
      chunks.push(new Uint8Array(chunk));
      bytesCount += chunk.length;
      if (bytesCount <= BLACK_BOX_BYTES_MAX) continue;
      throw new BadDataError(`Cannot use "${path}" as a flight recorder file: it is too large`, [
        `pass a data directory, or a copy of its ${BLACK_BOX_FILE} file`,
        `a flight recorder file has at most ${BLACK_BOX_BYTES_MAX} bytes`,
      ]);
    }
  } catch (error) {
    if (!isFileMissing(error)) throw error;
    const what = isFolder ? `a file ${BLACK_BOX_FILE} in "${source}"` : `"${source}"`;
    throw new CommandFailure(`Cannot find ${what}: nothing was saved`, {
      exit: ExitCode.notFound,
      fix: [
        `pass a node's data directory, or a copy of its ${BLACK_BOX_FILE} file`,
        ...(isFolder
          ? [
            "the file does not exist if the node uses --black-box-bytes 0",
          ]
          : []),
      ],
      cause: error,
    });
  }
  const reason = "it is not a flight recorder file, or it is completely damaged";
  return { source, pages: joinBytes(chunks), nodeId: null, reason, isDown: false };
}

/**
 * Downloads a member's flight recorder, or returns the reason why it cannot. It skips a member that
 * did not respond to the status request.
 */
export async function fetchRecording(
  context: CommandContext,
  { address, id: nodeId, status, failure }: MemberStatus,
): Promise<FetchedRecording> {
  const none = { source: address, pages: NOTHING, nodeId, isDown: false };
  if (status === null) {
    const reason = describeFailure(failure);
    return { ...none, reason, isDown: true };
  }
  const { clusterId, clusterName } = status;
  const runtime = securedRuntime(await context.runtime(), context.connection.tls);
  const link = new Link(runtime, { address, clusterId, clusterName });
  const { timeoutMs } = context.globals;
  try {
    const reason = "it has recorded nothing: it is not a member yet, or runs with " +
      "--black-box-bytes 0";
    return { ...none, pages: await downloadRecording(link, timeoutMs), reason };
  } catch (failure) {
    if (!(failure instanceof RaftError)) throw failure;
    return { ...none, reason: failure.message, isDown: true };
  } finally {
    link.close();
  }
}

async function downloadRecording(link: Link, timeoutMs: number): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  let fromStretch = 0;
  let bytesCount = 0;
  // Limit the download, because a busy node may record faster than a slow network can transfer.
  while (bytesCount < 2 * BLACK_BOX_BYTES_MAX) {
    const request = { type: "readBlackBox", correlationId: 0, fromStretch } as const;
    const response = await link.request(request, { timeoutMs });
    if (response.type !== "blackBoxData") {
      throw new ProtocolError(`Unexpected response "${response.type}"`);
    }
    parts.push(new Uint8Array(response.bytes));
    bytesCount += response.bytes.length;
    if (response.nextStretch <= fromStretch || response.bytes.length === 0) break;
    fromStretch = response.nextStretch;
  }
  return joinBytes(parts);
}
