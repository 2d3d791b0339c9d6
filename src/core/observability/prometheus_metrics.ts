/**
 * Metrics by prom-client, in the text format of Prometheus. Nothing is counted here: each metric is
 * read off the node when it is asked for.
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

/** The metrics of one node. */
export interface PrometheusMetrics {
  /** The type of the text. */
  readonly contentType: string;
  /** The metrics as they are now. */
  text(): Promise<string>;
}

/**
 * Loads prom-client and declares every metric; `read` is called once for each text. `more` are
 * metrics beside those of the catalogue.
 */
export async function loadPrometheusMetrics(
  read: () => MetricReadings,
  more: readonly Metric[] = [],
): Promise<PrometheusMetrics> {
  // A CommonJS module: some runtimes hand out its names, others its default.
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
    // Of a metric a registry uses its name, and what it is when it is asked for. The library's own
    // metrics count themselves; here all is counted already.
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

/** A line of the text: without a name of its own it has that of its metric. */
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
