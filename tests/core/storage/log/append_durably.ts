import { type Log, type RecordBatch, syncLog } from "../../../../src/core/storage/log/log.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";

export function appendDurably(log: Log, batch: RecordBatch): Promise<void> {
  log.append(batch);
  return syncLog(log);
}

/** Appends generated entries and waits until they are durable. */
export function appendTestEntries(
  log: Log,
  shape: Parameters<typeof createBatch>[0],
): Promise<void> {
  return appendDurably(log, createBatch(shape));
}
