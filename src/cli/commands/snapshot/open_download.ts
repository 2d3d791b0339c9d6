/**
 * Opens the snapshot download for the export commands, `raft snapshot save` and `raft backup`.
 *
 * @module
 */
import { cliText } from "../../../base/advice.ts";
import { credentialFlags, withSqlStore } from "../../../base/advice/tls_advice.ts";
import { saveWholeLogFix } from "../../../client/administration/snapshot_advice.ts";
import type { SnapshotDownload } from "../../../client/administration/snapshot_download.ts";
import { verifySnapshot } from "../../../server/backup/verified_state.ts";
import type { CommandContext } from "../../command.ts";
import type { ProgressCallback } from "../../output/progress_bar.ts";

/**
 * Starts to download a snapshot from the cluster. Warns if the snapshot lacks log entries of its
 * node that may have been acknowledged.
 */
export async function openDownload(
  context: CommandContext,
  options?: { readonly timeoutMs: number; readonly signal?: AbortSignal },
): Promise<SnapshotDownload> {
  const cluster = await context.cluster();
  const { level: consistency } = context.globals.consistency;
  const limits = options ?? { timeoutMs: context.remainingMs() };
  const download = await cluster.openSnapshot({ consistency, ...limits });
  const { source } = download;
  if (source.uncommittedEntries !== undefined) {
    const lastIndex = source.index + source.uncommittedEntries;
    context.warn(
      `warning: the data ends at index ${source.index}, but the log of node ${source.nodeId} ends ` +
        `at ${lastIndex}. The node does not know whether the ` +
        "remaining entries are committed, so they may contain acknowledged writes",
    );
    const status = await cluster.status({ ...limits, endpoint: source.address }).catch(() => null);
    const flags = context.connection.tls === undefined ? [] : credentialFlags(status?.secret);
    const steps = saveWholeLogFix({ ...source, lastIndex, flags });
    for (const step of steps.map(cliText)) {
      context.warn(`fix: ${status?.runsSql ? withSqlStore(step) : step}`);
    }
  }
  return download;
}

/** Verifies a snapshot while it is downloaded, and yields the state machine data in it. */
export async function* streamMachineState(
  download: SnapshotDownload,
  progress: ProgressCallback,
): AsyncGenerator<Uint8Array, void> {
  const { address, totalBytes } = download.source;
  let done = 0;
  for await (const chunk of verifySnapshot(download.chunks(), address)) {
    done += chunk.bytes.length;
    progress(done, totalBytes);
    yield* chunk.stateChunks;
  }
}
