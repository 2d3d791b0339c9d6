/**
 * Renders metrics in the Prometheus text format with prom-client. This module keeps no counters.
 * All values are read from the node on each scrape.
 *
 * @module
 */
import type * as PrometheusClient from "prom-client";
import {
  type Metric,
  metricCatalogue,
  type MetricReadings,
  type Sample,
} from "./metric_catalogue.ts";
import type { DurationReadings } from "./node_readings.ts";

export interface PrometheusMetrics {
  /** The HTTP content type of the text. */
  readonly contentType: string;
  /** Renders the current metrics in the Prometheus text format. */
  text(): Promise<string>;
}

/**
 * Loads prom-client and registers every metric. `read` is called once per scrape. `more` lists
 * metrics to register in addition to the catalogue.
 */
export async function loadPrometheusMetrics(
  read: () => MetricReadings,
  more: readonly Metric[] = [],
): Promise<PrometheusMetrics> {
  // prom-client is a CommonJS module. Some runtimes expose named exports, and others only a default
  // export.
  const module: object = await import("prom-client");
  const client = ("default" in module ? module.default : module) as typeof PrometheusClient;
  const registry = new client.Registry();
  let latest: MetricReadings | null = null;
  for (const metric of [...metricCatalogue, ...more]) {
    const { name, help, type } = metric;
    const get = async () => ({
      name,
      help,
      type,
      aggregator: "sum",
      values: values(metric, latest),
    });
    // The registry needs only a metric's `name` and `get`. The library's metric classes are not
    // used, because they keep their own counters and the node already has the values.
    registry.registerMetric({ name, get } as unknown as PrometheusClient.Metric);
  }
  return {
    contentType: registry.contentType,
    text: async () => {
      latest = read();
      return await registry.metrics();
    },
  };
}

/** One line of the output. `metricName` defaults to the name of the metric. */
interface Line extends Sample {
  readonly metricName?: string;
}

function values(metric: Metric, latest: MetricReadings | null): readonly Line[] {
  if (latest === null) return [];
  if (metric.type !== "histogram") return metric.read(latest);
  return metric.read(latest).flatMap((sample) => histogramLines(metric.name, sample));
}

function histogramLines(
  name: string,
  { labels, value: readings }: Sample<DurationReadings>,
): readonly Line[] {
  const bucket = (le: string, value: number): Line => ({
    metricName: `${name}_bucket`,
    labels: { ...labels, le },
    value,
  });
  return [
    ...readings.buckets.map(({ seconds, count }) => bucket(String(seconds), count)),
    bucket("+Inf", readings.count),
    { metricName: `${name}_sum`, labels, value: readings.totalSeconds },
    { metricName: `${name}_count`, labels, value: readings.count },
  ];
}
