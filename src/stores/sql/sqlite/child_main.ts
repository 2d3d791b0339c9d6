/**
 * The program of a child process: it reads tasks, runs them and writes a report for each.
 *
 * @module
 */
import {
  abortIfOrphaned,
  guardProcess,
  scriptFile,
  serveInput,
  trackGarbage,
  writeOutput,
} from "../../../base/runtime/shared/script_host.ts";
import type { SqlReport, SqlTask } from "../protocol/sql_process.ts";
import { MIB, PROCESS_BYTES_MAX } from "./child_limits.ts";
import { Database } from "./database.ts";
import { decodeTask, encodeReport, FrameReader } from "./frames.ts";
import { decodeRequests } from "./requests.ts";
import { Stream } from "./stream.ts";

/** With more open streams, each one frees its caches after a pipeline. */
const CACHING_STREAMS_MAX = 16;

const streams = new Map<number, Stream>();
const encoder = new TextEncoder();
let opened: Database | undefined;

type Outcome = [status: SqlReport["status"], stream: SqlReport["stream"], body?: string];

function runTask(task: SqlTask, database: Database): Outcome {
  if (task.type === "checkpoint") return [database.checkpoint() ? "done" : "blocked", "closed"];
  const stream = streams.get(task.stream) ?? new Stream(database);
  streams.delete(task.stream);
  if (task.type === "drop") {
    stream.close();
    return ["done", "closed"];
  }
  try {
    if (stream.hasPipeline !== (task.type === "resume")) throw new Error(`Unexpected ${task.type}`);
    if (task.type === "run") stream.loadPipeline(decodeRequests(task.body));
  } catch (error) {
    stream.close();
    return ["invalid", "closed", (error as Error).message.slice(0, 200)];
  }
  const results = stream.runPipeline(task.type === "run" ? task.writes : "allow");
  if (stream.state !== "closed") streams.set(task.stream, stream);
  if (streams.size > CACHING_STREAMS_MAX && stream.state !== "writing") stream.shrinkCaches();
  return results === null ? ["blocked", stream.state] : ["done", stream.state, results];
}

const reader = new FrameReader((frame) => {
  // The pipe can still hold tasks after the parent has ended.
  abortIfOrphaned();
  opened ??= new Database(scriptFile);
  const [status, stream, text = "[]"] = runTask(decodeTask(frame), opened);
  const body = encoder.encode(text);
  writeOutput(encodeReport({ status, stream, position: opened.walPosition(), body }));
  // Decoding and encoding make several copies.
  if (frame.length + body.length > MIB) trackGarbage(4 * (frame.length + body.length));
});

const limit = `${PROCESS_BYTES_MAX / MIB} MiB`;
guardProcess(PROCESS_BYTES_MAX, `SQLITE_NOMEM: SQLite exceeded its memory limit of ${limit}`);
serveInput((chunk) => reader.push(chunk));
