/**
 * Measures event loop pauses. The probe frequently sends each node a request that needs neither
 * disk nor peers, so the latency shows how long the node was busy with other work.
 *
 * @module
 */
import { Histogram } from "../../src/cli/commands/bench/histogram.ts";
import type { Clock } from "../../src/base/runtime/runtime.ts";

export interface ProbedNode {
  /** Sends one request and waits for the response. */
  ask(): Promise<void>;
  /** The total time that the node has waited for a CPU since it started. */
  waitedMs(): number;
}

export interface PauseProbeOptions {
  readonly clock: Clock;
  readonly nodes: readonly ProbedNode[];
  readonly intervalMs: number;
  /** Responses in this period are ignored, because JIT compilation slows them down. */
  readonly warmUpMs: number;
  readonly durationMs: number;
  /** The latency threshold for `longCount`. */
  readonly longMs: number;
}

export interface PauseFigures {
  readonly answers: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly mostMs: number;
  readonly longCount: number;
}

export interface NodePauseFigures extends PauseFigures {
  /** The maximum latency after subtracting the time that the node waited for a CPU. */
  readonly ownMostMs: number;
}

export interface PauseReport {
  readonly nodes: readonly NodePauseFigures[];
  /** How late the probe sent requests for lack of CPU. Latencies include a similar error. */
  readonly probe: PauseFigures;
}

class Latencies {
  readonly #histogram = new Histogram();
  readonly #longMs: number;
  #longCount = 0;

  constructor(longMs: number) {
    this.#longMs = longMs;
  }

  record(latencyMs: number): void {
    this.#histogram.record(latencyMs * 1000);
    if (latencyMs > this.#longMs) this.#longCount += 1;
  }

  figures(): PauseFigures {
    const percentileMs = (percent: number): number => this.#histogram.percentile(percent) / 1000;
    return {
      answers: this.#histogram.count,
      p50Ms: percentileMs(50),
      p99Ms: percentileMs(99),
      p999Ms: percentileMs(99.9),
      mostMs: this.#histogram.maxMicros / 1000,
      longCount: this.#longCount,
    };
  }
}

/**
 * Probes for the given duration, then waits for all responses. Rejects if a request fails.
 *
 * A request is sent in every interval, even if the previous one is still pending. A long pause
 * therefore counts once per interval, which avoids coordinated omission.
 */
export async function probePauses(options: PauseProbeOptions): Promise<PauseReport> {
  const { clock, nodes, intervalMs, warmUpMs, durationMs, longMs } = options;
  const latencies = nodes.map(() => new Latencies(longMs));
  const ownMostMs = nodes.map(() => 0);
  const lateness = new Latencies(longMs);
  const pending = new Set<Promise<void>>();
  const measureMs = clock.nowMs() + warmUpMs;
  const endMs = measureMs + durationMs;
  let dueMs = clock.nowMs();
  let failure: Error | null = null;
  for (;;) {
    const askedMs = clock.nowMs();
    if (askedMs >= endMs || failure !== null) break;
    const isMeasured = askedMs >= measureMs;
    if (isMeasured) lateness.record(Math.max(0, askedMs - dueMs));
    nodes.forEach((node, position) => {
      const waitedMs = node.waitedMs();
      const request: Promise<void> = node.ask().then(() => {
        if (!isMeasured) return;
        const latencyMs = clock.nowMs() - askedMs;
        latencies[position]!.record(latencyMs);
        const ownMs = latencyMs - (node.waitedMs() - waitedMs);
        ownMostMs[position] = Math.max(ownMostMs[position]!, ownMs);
      }, (error: Error) => {
        failure ??= error;
      }).finally(() => pending.delete(request));
      pending.add(request);
    });
    dueMs = askedMs + intervalMs;
    await new Promise<void>((resolve) => clock.setTimer(resolve, intervalMs));
  }
  await Promise.all(pending);
  if (failure !== null) throw failure;
  return {
    nodes: latencies.map((one, at) => ({ ...one.figures(), ownMostMs: ownMostMs[at]! })),
    probe: lateness.figures(),
  };
}
