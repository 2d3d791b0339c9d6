/**
 * The program of a child process: it reads tasks, runs them and writes a report for each.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import {
  abortIfOrphaned,
  finishTask,
  guardProcess,
  scriptFile,
  serveInput,
  setYieldsEarly,
  trackGarbage,
  writeOutput,
} from "../../../adapters/process/script_host.ts";
import {
  type SqlReport,
  type SqlTask,
  STALL_MS,
  TASKS_PER_PROCESS_MAX,
} from "../protocol/sql_process.ts";
import { startPageCheck } from "./checked_pages.ts";
import { MIB, PROCESS_BYTES_MAX } from "./child_limits.ts";
import { Database } from "./database.ts";
import { decodeTask, encodeReport, FrameReader } from "./frames.ts";
import { EMPTY_OUTCOME, type Outcome, Stream } from "./stream.ts";

/** With more open streams, each one frees its caches after a pipeline. */
const CACHING_STREAMS_MAX = 16;

/** The runtime collects the garbage of smaller messages in time by itself. */
const TRACKED_BYTES_MIN = 64 * 1024;

const streams = new Map<number, Stream>();
let opened: Database | undefined;
let checksPages = false;

/** The total run time of all tasks, and its value before each of the latest tasks. */
let busyMs = 0;
const earlierBusyMs: number[] = [];
let lastStatus: SqlReport["status"] = "done";

/** After one task is skipped, the tasks behind it are skipped too, so that their order is kept. */
function hasWaitedTooLong(tasksAhead: number): boolean {
  if (tasksAhead === 0) return false;
  // The run time of the last `tasksAhead` tasks, which were queued when this task was sent.
  const waitedMs = busyMs - (earlierBusyMs.at(-tasksAhead) ?? earlierBusyMs[0] ?? 0);
  return lastStatus === "skipped" || waitedMs >= STALL_MS;
}

function runTask(task: SqlTask, database: Database): Outcome {
  if (task.type === "checkpoint") return { ...EMPTY_OUTCOME, ...database.checkpoint() };
  let stream = streams.get(task.stream);
  streams.delete(task.stream);
  if (task.type === "drop") {
    stream?.close();
    return EMPTY_OUTCOME;
  }
  if (task.type === "run") {
    if (stream === undefined && hasWaitedTooLong(task.tasksAhead)) {
      return { ...EMPTY_OUTCOME, status: "skipped", stream: "detached" };
    }
    stream ??= new Stream(database);
  }
  assert(stream !== undefined, "stream {} was resumed, but is not open", task.stream);
  const outcome = task.type === "run" ? stream.run(task) : stream.resume();
  if (outcome.stream === "closed" || outcome.stream === "detached") return outcome;
  streams.set(task.stream, stream);
  if (streams.size > CACHING_STREAMS_MAX && outcome.stream !== "writing") stream.shrinkCaches();
  return outcome;
}

const reader = new FrameReader((frame) => {
  // The pipe can still hold tasks after the parent has ended.
  abortIfOrphaned();
  const startMs = performance.now();
  if (opened === undefined) {
    checksPages = startPageCheck(scriptFile);
    opened = new Database(scriptFile);
  }
  const task = decodeTask(frame);
  setYieldsEarly(task.type === "run" && task.yieldsEarly === true);
  const outcome = runTask(task, opened);
  const report = encodeReport(outcome, outcome.position ?? opened.walPosition(), checksPages);
  writeOutput(report);
  finishTask();
  lastStatus = outcome.status;
  if (earlierBusyMs.push(busyMs) > TASKS_PER_PROCESS_MAX) earlierBusyMs.shift();
  busyMs += performance.now() - startMs;
  // Decoding and encoding make several copies.
  const messageBytes = frame.length + report.length;
  if (messageBytes > TRACKED_BYTES_MIN) trackGarbage(4 * messageBytes);
});

const limit = `${PROCESS_BYTES_MAX / MIB} MiB`;
guardProcess(PROCESS_BYTES_MAX, `SQLITE_NOMEM: SQLite exceeded its memory limit of ${limit}`);
serveInput((chunk) => reader.push(chunk));
