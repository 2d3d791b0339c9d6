/**
 * The job queue as a state machine. Every node applies the same commands in the same order to its
 * own copy of the queue. It needs `npm install zod`. To run it, see worker.ts.
 */
import { defineStateMachine } from "raft";
import { z } from "zod";

/** A URL to fetch. */
interface Job {
  id: number;
  url: string;
  /**
   * The number of times that a worker has taken the job. It distinguishes the current worker from
   * earlier workers whose deadline has passed.
   */
  tries: number;
  /** The time at which the current worker loses the job, in log time (the cluster's own clock). */
  deadlineMs: number;
  /** The outcome of the job. Empty until the job is done. */
  result: string;
}

/** The state of the queue. Each job is in exactly one list. */
interface Jobs {
  waiting: Job[];
  taken: Job[];
  /** The most recently finished jobs, up to `DONE_MAX`. */
  done: Job[];
}

const TRIES_MAX = 5;
const DONE_MAX = 1_000;

function finish({ taken, done }: Jobs, job: Job, result: string): void {
  taken.splice(taken.indexOf(job), 1);
  done.push({ ...job, result });
  if (done.length > DONE_MAX) done.shift();
}

/** Returns the jobs whose deadline has passed, because their workers have crashed or hung. */
function overdue({ taken }: Jobs, nowMs: number): Job[] {
  return taken.filter(({ deadlineMs }) => deadlineMs <= nowMs);
}

/** Requeues the overdue jobs. Gives up on a job after `TRIES_MAX` tries. */
function requeue(jobs: Jobs, nowMs: number): void {
  for (const job of overdue(jobs, nowMs)) {
    if (job.tries >= TRIES_MAX) finish(jobs, job, `given up after ${job.tries} tries`);
    else jobs.waiting.push(...jobs.taken.splice(jobs.taken.indexOf(job), 1));
  }
}

const outcome = z.object({ id: z.int(), tries: z.int(), result: z.string() });

export const queue = defineStateMachine<Jobs>({ waiting: [], taken: [], done: [] })
  // Returns the job id. Log indexes are unique, so the index of this entry serves as the id.
  .command("add", z.string(), ({ waiting }, url, { index }) => {
    waiting.push({ id: index, url, tries: 0, deadlineMs: 0, result: "" });
    return index;
  })
  // Reserves the first waiting job for `forMs`. Returns null if no job is waiting.
  .command("take", z.number().positive(), (jobs, forMs, { logTimeMs }) => {
    requeue(jobs, logTimeMs);
    const job = jobs.waiting.shift();
    if (job === undefined) return null;
    job.tries += 1;
    job.deadlineMs = logTimeMs + forMs;
    jobs.taken.push(job);
    return job;
  })
  // Returns false if the worker has lost the job because its deadline passed.
  .command("finish", outcome, (jobs, { id, tries, result }) => {
    const job = jobs.taken.find((job) => job.id === id && job.tries === tries);
    if (job !== undefined) finish(jobs, job, result);
    return job !== undefined;
  })
  .query(
    "hasWork",
    (jobs, { logTimeMs }) => jobs.waiting.length + overdue(jobs, logTimeMs).length > 0,
  )
  .query("list", (jobs) => jobs);
