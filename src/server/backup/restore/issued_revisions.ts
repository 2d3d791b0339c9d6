/**
 * Estimates the highest revision that an old cluster may have issued, from its surviving snapshot
 * and log. The storage layer knows only log indexes, but an import may have raised the revisions
 * far above the indexes.
 *
 * @module
 */
import { ProtocolError } from "../../../base/errors.ts";
import {
  APPEND_BYTES_MAX,
  INDEX_LEAP,
  REVISION_ABOVE_MAX,
  REVISION_LEAP,
} from "../../../base/limits.ts";
import { COMMAND_ID_BYTES } from "../../../wire/messages/command_id.ts";
import type { KeptState } from "../../../core/storage/directory/directory_steps.ts";
import type { Log } from "../../../core/storage/log/log.ts";
import { recordEnd, recordKind, recordPayload } from "../../../core/storage/log/record.ts";
import { EntryKind, type Index } from "../../../base/types.ts";
import { decodeKvCommand } from "../../../wire/key_value/kv_request_decoder.ts";
import { readStateContents } from "./read_contents.ts";

/**
 * Returns a revision so far above the old revisions that the key-value store treats the gap as
 * rolled back, and uses the new log index as its current revision.
 */
export async function issuedRevisions({ state, log }: KeptState): Promise<Index> {
  const contents = state && await readStateContents(state, { readsPages: true });
  const saved = contents?.keyValue?.revision ?? 0;
  if (log === null) return saved + INDEX_LEAP / 2;
  const entryCount = log.lastIndex - log.firstIndex + 1;
  return Math.max(saved, await highestRaisedRevision(log)) + entryCount + INDEX_LEAP / 2;
}

/**
 * Only the key-value store knows which `raiseRevision` commands took effect, but overestimating is
 * harmless.
 */
async function highestRaisedRevision(log: Log): Promise<Index> {
  const { lastIndex } = log;
  let highest = 0;
  for (let { firstIndex } = log; firstIndex <= lastIndex;) {
    const batch = await log.read({ firstIndex, lastIndex, bytesMax: APPEND_BYTES_MAX });
    const { bytes } = batch;
    for (let offset = 0; offset < bytes.length; offset = recordEnd(bytes, offset)) {
      if (recordKind(bytes, offset) !== EntryKind.command) continue;
      highest = Math.max(
        highest,
        revisionAfterRaise(recordPayload(bytes, offset).subarray(COMMAND_ID_BYTES)),
      );
    }
    firstIndex = batch.lastIndex + 1;
  }
  return highest;
}

function revisionAfterRaise(bytes: Uint8Array): Index {
  try {
    const command = decodeKvCommand(bytes);
    const isRaise = command.type === "raiseRevision" && command.above <= REVISION_ABOVE_MAX;
    return isRaise ? command.above + REVISION_LEAP : 0;
  } catch (error) {
    // The entry is a session command, or a command of a custom state machine.
    if (error instanceof ProtocolError) return 0;
    throw error;
  }
}
