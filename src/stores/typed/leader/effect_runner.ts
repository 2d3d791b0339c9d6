/**
 * Runs the pending effects during one term of a leader, and proposes their outcomes.
 *
 * An effect stays in the agenda until its outcome is applied, so the next leader runs it again if
 * this one fails. Attempts are not logged, so that a receiver's outage does not fill the log.
 *
 * @module
 */
import { Fifo } from "../../../base/collections/fifo.ts";
import { counted } from "../../../base/counted.ts";
import { EFFECT_BACKOFF_MS_MAX } from "../../../base/limits.ts";
import { orElse } from "../../../base/or_else.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import {
  EFFECT_BLOCKED,
  type EffectPolicy,
  type PendingEffect,
} from "../../../core/state_machine/machine_agenda.ts";
import { type AgendaHost, PROPOSAL_RETRY_MS } from "./agenda_host.ts";

/** Health reports an effect after this many failures in a row. */
const FAILURES_REPORTED = 3;
/** How long health reports effects that have used all of their attempts. */
const REPORT_MS = 300_000;
const WARNING_INTERVAL_MS = 10_000;

interface EffectJob {
  readonly id: string;
  readonly queue: EffectQueue;
  failureCount: number;
}

/** The effects of one name. A slow receiver does not delay the effects of other names. */
class EffectQueue {
  readonly name: string;
  readonly readyJobs: Fifo<EffectJob> = new Fifo();
  /** The jobs that have failed at least `FAILURES_REPORTED` times. */
  readonly failingJobs: Set<EffectJob> = new Set();
  runningCount = 0;
  /** The failed attempts of all jobs since the last success. */
  failureCount = 0;
  failedAtMs = -Infinity;
  warnedAtMs = -Infinity;

  constructor(name: string) {
    this.name = name;
  }
}

export class EffectRunner {
  readonly #host: AgendaHost;
  readonly #queues = new Map<string, EffectQueue>();
  readonly #runningAttempts = new Set<AbortController>();
  readonly #timers = new Set<TimerHandle>();
  #isStartDue = false;
  #isClosed = false;

  constructor(host: AgendaHost) {
    this.#host = host;
    host.agenda.setEffectListener((effect) => this.#addEffect(effect));
  }

  /** The notes omit the error, because it may contain a secret, and health needs no credential. */
  get notes(): Note[] {
    const nowMs = this.#host.clock.nowMs();
    return [...this.#queues.values()].flatMap(({ name, failingJobs, failureCount, failedAtMs }) => {
      const isRecent = failureCount >= FAILURES_REPORTED && nowMs - failedAtMs < REPORT_MS;
      if (failingJobs.size === 0 && !isRecent) return [];
      const detail = failingJobs.size === 0
        ? `its last ${failureCount} attempts failed`
        : `${counted(failingJobs.size, "request")} failed at least ${FAILURES_REPORTED} times`;
      return { code: "effect_failing", message: `The effect "${name}" keeps failing: ${detail}` };
    });
  }

  close(): void {
    const { agenda, clock } = this.#host;
    this.#isClosed = true;
    agenda.setEffectListener(null);
    for (const timer of this.#timers) clock.clearTimer(timer);
    // The application's listeners must not run inside the driver.
    queueMicrotask(() => this.#runningAttempts.forEach((attempt) => attempt.abort()));
  }

  #addEffect({ id, name }: PendingEffect): void {
    const queue = this.#queues.get(name) ?? new EffectQueue(name);
    this.#queues.set(name, queue);
    this.#enqueue({ id, queue, failureCount: 0 });
  }

  #enqueue(job: EffectJob): void {
    job.queue.readyJobs.add(job);
    this.#startSoon();
  }

  #startSoon(): void {
    if (this.#isStartDue || this.#isClosed) return;
    this.#isStartDue = true;
    this.#host.deferDetached(() => {
      this.#isStartDue = false;
      for (const lane of this.#queues.values()) this.#startReadyJobs(lane);
    });
  }

  #startReadyJobs(lane: EffectQueue): void {
    const policy = this.#host.agenda.effectPolicy(lane.name, this.#host.version());
    if (policy === null || (this.#host.isDrill && !policy.runsInDrill)) return;
    while (!this.#isClosed && lane.readyJobs.size > 0 && lane.runningCount < policy.concurrency) {
      const job = lane.readyJobs.first!;
      lane.readyJobs.delete(job);
      lane.runningCount += 1;
      void this.#runJob(job, policy).then(() => {
        lane.runningCount -= 1;
        this.#startSoon();
      });
    }
  }

  /** A job counts as running until its outcome is applied. That bounds the repeats after a crash. */
  async #runJob(job: EffectJob, policy: EffectPolicy): Promise<void> {
    let outcome: Uint8Array;
    try {
      outcome = await this.#runAttempt(job, policy);
      job.queue.failureCount = 0;
    } catch (thrown) {
      if (this.#isClosed || this.#maybeScheduleRetry(job, policy, thrown)) return;
      outcome = this.#host.agenda.failureCommand(job.id, thrown);
    }
    job.queue.failingJobs.delete(job);
    while (!this.#isClosed && !await this.#host.propose(outcome)) {
      if (this.#isClosed) return;
      await new Promise<void>((resolve) => this.#setTimer(PROPOSAL_RETRY_MS, resolve));
    }
  }

  /** Rejects at the timeout, even if the application's function ignores its signal. */
  async #runAttempt(
    { id, failureCount }: EffectJob,
    { timeoutMs }: EffectPolicy,
  ): Promise<Uint8Array> {
    const { agenda, clock } = this.#host;
    const controller = new AbortController();
    const context = { id, attempt: failureCount + 1, signal: controller.signal };
    this.#runningAttempts.add(controller);
    let timer!: TimerHandle;
    try {
      return await new Promise<Uint8Array>((resolve, reject) => {
        timer = this.#setTimer(timeoutMs, () => {
          const error = new Error(`The attempt timed out after ${timeoutMs} ms`);
          reject(Object.assign(error, { code: "timeout" }));
          controller.abort(error);
        });
        agenda.runEffect(context, this.#host.version()).then(resolve, reject);
      });
    } finally {
      this.#runningAttempts.delete(controller);
      this.#timers.delete(timer);
      clock.clearTimer(timer);
    }
  }

  /** Records a failure. Returns true if it has planned another attempt. */
  #maybeScheduleRetry(
    job: EffectJob,
    { attempts, backoffMs }: EffectPolicy,
    thrown: unknown,
  ): boolean {
    const { id, queue } = job;
    const nowMs = this.#host.clock.nowMs();
    const count = job.failureCount += 1;
    const isPermanent = orElse(() => Object(thrown).permanent === true, false);
    // A permanent failure, such as a declined card, shows that the receiver works.
    queue.failureCount = isPermanent ? 0 : queue.failureCount + 1;
    queue.failedAtMs = nowMs;
    const isBlocked = orElse(() => Object(thrown).code === EFFECT_BLOCKED, false);
    const isLast = isPermanent || (count >= attempts && !isBlocked);
    if (isLast || nowMs - queue.warnedAtMs >= WARNING_INTERVAL_MS) {
      queue.warnedAtMs = nowMs;
      const next = isLast ? "giving up" : "retrying";
      this.#host.effectFailed(
        `Effect "${queue.name}" failed in attempt ${count}, ${next} (id ${id})`,
        orElse(() => String(thrown), "unknown error"),
        thrown,
      );
    }
    if (isLast) return false;
    if (count >= FAILURES_REPORTED) queue.failingJobs.add(job);
    const limitMs = Math.max(backoffMs, EFFECT_BACKOFF_MS_MAX);
    const delayMs = Math.min(backoffMs * 2 ** (count - 1), limitMs);
    this.#setTimer(delayMs * (1 + this.#host.jitter() / 4), () => this.#enqueue(job));
    return true;
  }

  #setTimer(delayMs: number, callback: () => void): TimerHandle {
    const timer = this.#host.clock.setTimer(() => {
      this.#timers.delete(timer);
      callback();
    }, delayMs);
    this.#timers.add(timer);
    return timer;
  }
}
