/**
 * The job queue as a state machine, and `JobClient`, which sends commands to it. Every node applies
 * the same commands in the same order to its own copy of the queue. To run it, see worker.ts.
 */
import { type ApplyContext, joinChunks, type Proposer, type StateMachine } from "raft";

/** A URL to fetch. */
export interface Job {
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
export interface Jobs {
  waiting: Job[];
  taken: Job[];
  /** The most recently finished jobs, up to `DONE_MAX`. */
  done: Job[];
}

type Command =
  | { do: "add"; url: string }
  | { do: "take"; forMs: number }
  | { do: "finish"; id: number; tries: number; result: string };

const TRIES_MAX = 5;
const DONE_MAX = 1_000;

const encode = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array) => JSON.parse(new TextDecoder().decode(bytes));

/** Validates a parsed command, because any client that can connect may send arbitrary data. */
function isCommand({ do: what, url, forMs, result }: Record<string, unknown>): boolean {
  if (what === "add") return typeof url === "string";
  if (what === "take") return typeof forMs === "number";
  return what === "finish" && typeof result === "string";
}

/**
 * The state machine. It must be deterministic, so it never uses the system clock or random numbers.
 */
export class JobQueue implements StateMachine {
  #jobs: Jobs = { waiting: [], taken: [], done: [] };

  /** True if this node's copy of the queue has a waiting job. The copy may be out of date. */
  get hasWaiting(): boolean {
    return this.#jobs.waiting.length > 0;
  }

  apply(bytes: Uint8Array, { index, logTimeMs }: ApplyContext): Uint8Array {
    this.#takeBack(logTimeMs);
    const { waiting, taken } = this.#jobs;
    const command: Command = decode(bytes);
    switch (command.do) {
      case "add":
        // Log indexes are unique, so the index of this entry serves as the job id.
        waiting.push({ id: index, url: command.url, tries: 0, deadlineMs: 0, result: "" });
        return encode(index);
      case "take": {
        const job = waiting.shift() ?? null;
        if (job !== null) {
          job.tries += 1;
          job.deadlineMs = logTimeMs + command.forMs;
          taken.push(job);
        }
        return encode(job);
      }
      case "finish": {
        const job = taken.find(({ id, tries }) => id === command.id && tries === command.tries);
        if (job !== undefined) this.#finish(job, command.result);
        return encode(job !== undefined);
      }
    }
  }

  /**
   * Rejects a malformed command before it is appended to the log. Otherwise `apply` would throw,
   * and every node would stop applying entries.
   */
  refusal(bytes: Uint8Array): string | null {
    try {
      return isCommand(decode(bytes)) ? null : "No such command";
    } catch {
      return "The command is no JSON";
    }
  }

  /**
   * Returns the earliest deadline of a taken job, or null. At that time, the leader appends an
   * entry that calls `tick` on every node.
   */
  nextDeadlineMs(): number | null {
    const { taken } = this.#jobs;
    return taken.length === 0 ? null : Math.min(...taken.map(({ deadlineMs }) => deadlineMs));
  }

  tick({ logTimeMs }: ApplyContext): void {
    this.#takeBack(logTimeMs);
  }

  query(): Uint8Array {
    return encode(this.#jobs);
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield encode(this.#jobs);
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#jobs = decode(await joinChunks(chunks));
  }

  /**
   * Requeues the jobs whose deadline has passed, because their workers have crashed or hung. Gives
   * up on a job after `TRIES_MAX` tries.
   */
  #takeBack(nowMs: number): void {
    for (const job of this.#jobs.taken.filter(({ deadlineMs }) => deadlineMs <= nowMs)) {
      if (job.tries >= TRIES_MAX) {
        this.#finish(job, `given up after ${job.tries} tries`);
      } else {
        this.#jobs.taken.splice(this.#jobs.taken.indexOf(job), 1);
        this.#jobs.waiting.push(job);
      }
    }
  }

  #finish(job: Job, result: string): void {
    const { taken, done } = this.#jobs;
    taken.splice(taken.indexOf(job), 1);
    done.push({ ...job, result });
    if (done.length > DONE_MAX) done.shift();
  }
}

/**
 * Sends commands and queries to the job queue. Pass `raft.client` of an embedded node, or a
 * `RaftClient` to connect from another process.
 */
export class JobClient {
  readonly #cluster: Proposer;

  constructor(cluster: Proposer) {
    this.#cluster = cluster;
  }

  /** Adds a job and returns its id. */
  add(url: string): Promise<number> {
    return this.#propose({ do: "add", url });
  }

  /** Takes the first waiting job and reserves it for `forMs`. Returns null if no job is waiting. */
  take(forMs: number): Promise<Job | null> {
    return this.#propose({ do: "take", forMs });
  }

  /**
   * Records the result of a job. Returns false if this worker has already lost the job because its
   * deadline passed.
   */
  finish({ id, tries }: Job, result: string): Promise<boolean> {
    return this.#propose({ do: "finish", id, tries, result });
  }

  /** Returns the waiting, taken and recently finished jobs. */
  async list(): Promise<Jobs> {
    return decode((await this.#cluster.query(new Uint8Array())).result);
  }

  async #propose(command: Command) {
    return decode((await this.#cluster.propose(encode(command))).result);
  }
}
