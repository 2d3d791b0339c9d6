/**
 * Sends a database file to the leader in chunks. The upload continues after a lost reply or a change
 * of leader, because the cluster replicates each chunk.
 *
 * @module
 */
import { sleep } from "../../../../base/runtime/next_turn.ts";
import type { Runtime } from "../../../../base/runtime/runtime.ts";
import type { ByteSource } from "../../../../core/state_machine/byte_source.ts";
import { type PartOutcome, PartWindow } from "../../../../stores/sql/protocol/part_window.ts";
import {
  encodeImport,
  type ImportChunk,
  isLastChunk,
} from "../../../../stores/sql/protocol/sql_call.ts";
import { IMPORT_CHUNK_BYTES, PAGE_BYTES } from "../../../../stores/sql/protocol/sql_limits.ts";
import { CommandFailure } from "../../../errors/exit_codes.ts";
import type { ProgressCallback } from "../../../output/progress_bar.ts";
import { hasSqlCode, type SqlError, sqlFailure } from "../sql_failure.ts";
import type { SendCall } from "../sql_stream.ts";

const RETRY_PAUSE_MS = 500;
/** Counted from a chunk's first failure. */
const RETRY_MS_MAX = 120_000;

const REPLY_LOST: SqlError = {
  code: "STREAM_EXPIRED",
  message: "Nothing was imported, because the leader or its connection failed. Retry the import.",
};

export interface Upload extends Pick<ImportChunk, "pageCount" | "replaces"> {
  readonly runtime: Pick<Runtime, "clock" | "random">;
  readonly send: SendCall;
  readonly progress: ProgressCallback;
  /** The last chunk commits the import, so it is sent only after this promise has resolved. */
  readonly sourceSynced?: Promise<void>;
}

/**
 * Resolves after the file has replaced the database. Rejects with a `CommandFailure`, or with the
 * error of `sourceSynced`.
 */
export async function uploadDatabase(source: ByteSource, upload: Upload): Promise<void> {
  const { runtime, pageCount, replaces, progress } = upload;
  // The id is new for each upload, so that no upload continues the file of another.
  const importId = runtime.random.uint32();
  const bytes = pageCount * PAGE_BYTES;
  const window = new PartWindow<ImportChunk>(runtime.clock, {
    attempt: (chunk) => sendChunkEarly(chunk, upload),
    repeat: (chunk) => sendChunk(chunk, upload),
  });
  for (let offset = 0; offset < bytes; offset += IMPORT_CHUNK_BYTES) {
    const pages = await source.read(Math.min(IMPORT_CHUNK_BYTES, bytes - offset));
    const firstPage = 1 + offset / PAGE_BYTES;
    const chunk = { importId, firstPage, pageCount, replaces, pages };
    if (isLastChunk(chunk)) {
      await window.drain();
      await upload.sourceSynced;
    }
    const goesAlone = firstPage === 1 || isLastChunk(chunk);
    await (goesAlone ? sendChunk(chunk, upload) : window.add(chunk));
    progress(offset + pages.length, bytes);
  }
}

/** Sends a chunk once. The chunks before it may still be in flight. */
async function sendChunkEarly(chunk: ImportChunk, { send }: Upload): Promise<PartOutcome> {
  try {
    await send(encodeImport(chunk));
    return "applied";
  } catch (error) {
    if (hasSqlCode(error, "STREAM_EXPIRED")) return "void";
    if (isTransient(error)) return "failed";
    // After a lack of space, the leader has discarded the import, and a repetition would hide why.
    throw error;
  }
}

function isTransient(error: unknown): boolean {
  return hasSqlCode(error, "OUTCOME_UNKNOWN") || hasSqlCode(error, "UNAVAILABLE");
}

async function sendChunk(chunk: ImportChunk, { runtime: { clock }, send }: Upload): Promise<void> {
  const call = encodeImport(chunk);
  let endMs: number | null = null;
  for (;; await sleep(clock, RETRY_PAUSE_MS)) {
    try {
      // With `cannotCommit`, a lost reply would look like the leader's final `STREAM_EXPIRED`.
      await send(call);
      return;
    } catch (error) {
      const isReplyLost = hasSqlCode(error, "OUTCOME_UNKNOWN");
      // After a finished import, the leader would reply that nothing was imported.
      if (isReplyLost && isLastChunk(chunk)) throw unknownOutcome(error);
      // A repetition would begin a new import, which could erase another client's write.
      const isFirst = chunk.firstPage === 1;
      const mayRepeat = !isFirst && isTransient(error);
      endMs ??= clock.nowMs() + RETRY_MS_MAX;
      if (!mayRepeat || clock.nowMs() >= endMs) throw isReplyLost ? sqlFailure(REPLY_LOST) : error;
    }
  }
}

/** The general advice for an unknown outcome applies only to statements. */
function unknownOutcome(failure: CommandFailure): CommandFailure {
  const message = "OUTCOME_UNKNOWN: The leader did not confirm the last chunk. The cluster has " +
    "either its previous database or the whole file.";
  const fix = ["query the database, and repeat the import if it still has the previous data"];
  return new CommandFailure(message, { ...failure, fix });
}
