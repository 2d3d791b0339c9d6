/** The most common step in tests of the log. */
import { type Log, type RecordBatch, syncLog } from "../../../../src/core/storage/log/log.ts";

/** Appends a batch and waits until it is durable. */
export function appendDurably(log: Log, batch: RecordBatch): Promise<void> {
  log.append(batch);
  return syncLog(log);
}
