/**
 * The revisions that an old cluster may have given out, as far as what is kept of it tells. An
 * import may have raised them far above its indexes, and storage knows only those.
 *
 * @module
 */
import { ProtocolError } from "../../base/errors.ts";
import {
  APPEND_BYTES_MAX,
  INDEX_LEAP,
  REVISION_ABOVE_MAX,
  REVISION_LEAP,
} from "../../base/limits.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { COMMAND_ID_BYTES } from "../../core/state_machine/exactly_once/command_id.ts";
import type { KeptState } from "../../core/storage/directory/directory_steps.ts";
import type { Log } from "../../core/storage/log/log.ts";
import { recordEnd, recordKind, recordPayload } from "../../core/storage/log/record.ts";
import { EntryKind, type Index } from "../../base/types.ts";
import { decodeKvCommand } from "../../core/wire/messages/kv_request_decoder.ts";
import { readContents } from "./read_contents.ts";

/**
 * A revision above them: so far that the store takes the revisions in between for undone ones, and
 * the new index for its newest revision.
 */
export async function givenRevisions(
  runtime: Runtime,
  { snapshotFile, log }: KeptState,
): Promise<Index> {
  const contents = snapshotFile === null
    ? null
    : await readContents(runtime, snapshotFile, await runtime.files.size(snapshotFile) ?? 0);
  const saved = contents?.keyValue?.revision ?? 0;
  if (log === null) return saved + INDEX_LEAP / 2;
  const entryCount = log.lastIndex - log.firstIndex + 1;
  return Math.max(saved, await highestRaise(log)) + entryCount + INDEX_LEAP / 2;
}

/** Only the store knows whether a raise took effect; to count one that did not does no harm. */
async function highestRaise(log: Log): Promise<Index> {
  const { lastIndex } = log;
  let highest = 0;
  for (let { firstIndex } = log; firstIndex <= lastIndex;) {
    const batch = await log.read({ firstIndex, lastIndex, bytesMax: APPEND_BYTES_MAX });
    const { bytes } = batch;
    for (let offset = 0; offset < bytes.length; offset = recordEnd(bytes, offset)) {
      if (recordKind(bytes, offset) !== EntryKind.command) continue;
      highest = Math.max(highest, raiseBy(recordPayload(bytes, offset).subarray(COMMAND_ID_BYTES)));
    }
    firstIndex = batch.lastIndex + 1;
  }
  return highest;
}

/** The revision to which a command raises; 0 for any other. */
function raiseBy(bytes: Uint8Array): Index {
  try {
    const command = decodeKvCommand(bytes);
    const isRaise = command.type === "raiseRevision" && command.above <= REVISION_ABOVE_MAX;
    return isRaise ? command.above + REVISION_LEAP : 0;
  } catch (error) {
    // Of a session, or of another state machine.
    if (error instanceof ProtocolError) return 0;
    throw error;
  }
}
