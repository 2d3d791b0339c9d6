/**
 * The page `/metrics`, which two ports have: that of `--http`, and etcd's.
 *
 * @module
 */
import { assessFromNode } from "../../client/health/verdict.ts";
import type { Metric } from "../../core/observability/metric_catalogue.ts";
import type { NodeReadings } from "../../core/observability/node_readings.ts";
import {
  loadPrometheusMetrics,
  type PrometheusMetrics,
} from "../../core/observability/prometheus_metrics.ts";
import type { ProcessUsage } from "../../base/runtime/process.ts";
import type { HttpAnswer } from "./http/calls.ts";

/** What the page is made of. */
export interface MetricsPageOptions {
  /** Null where nobody can tell. */
  readonly usage: () => ProcessUsage | null;
  /** Told beside the metrics that every node has; none unless given. */
  readonly moreMetrics?: readonly Metric[];
}

export class MetricsPage {
  readonly #options: MetricsPageOptions;
  /** Loaded with the first request for it. */
  #metrics: Promise<PrometheusMetrics> | null = null;
  /** What the text under way is made of. */
  #readings: NodeReadings | null = null;

  /** Loads nothing before it is asked. */
  constructor(options: MetricsPageOptions) {
    this.#options = options;
  }

  /** The page of a node that has counted this. */
  async answer(readings: NodeReadings): Promise<HttpAnswer> {
    this.#metrics ??= loadPrometheusMetrics(() => ({
      ...this.#readings!,
      process: this.#options.usage(),
      health: assessFromNode(this.#readings!.status),
    }), this.#options.moreMetrics);
    const metrics = await this.#metrics;
    this.#readings = readings;
    return { status: 200, contentType: metrics.contentType, body: await metrics.text() };
  }
}
