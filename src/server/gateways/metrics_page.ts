/**
 * The `/metrics` page. Both the `--http` port and the etcd port serve it.
 *
 * @module
 */
import { assessFromNode } from "../../client/health/verdict.ts";
import type { Metric } from "../observability/metric_catalogue.ts";
import type { NodeReadings } from "../../core/driver/node_readings.ts";
import {
  loadPrometheusMetrics,
  type PrometheusMetrics,
} from "../observability/prometheus_metrics.ts";
import type { ProcessUsage } from "../../base/runtime/process.ts";
import type { HttpResponse } from "./http/calls.ts";

export interface MetricsPageOptions {
  readonly usage: () => ProcessUsage | null;
  readonly moreMetrics?: readonly Metric[];
}

export class MetricsPage {
  readonly #options: MetricsPageOptions;
  #metrics: Promise<PrometheusMetrics> | null = null;
  /** The readings for the response that is being rendered. */
  #readings: NodeReadings | null = null;

  constructor(options: MetricsPageOptions) {
    this.#options = options;
  }

  /** Renders the readings in the Prometheus text format. */
  async render(readings: NodeReadings): Promise<HttpResponse> {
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
