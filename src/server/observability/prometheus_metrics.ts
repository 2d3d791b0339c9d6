/**
 * Renders metrics in the Prometheus text format. All values are read from the node on each scrape.
 *
 * @module
 */
import type * as PrometheusClient from "prom-client";
import {
  type Metric,
  metricCatalogue,
  type MetricReadings,
  type MetricSample,
} from "./metric_catalogue.ts";
import type { DurationReadings } from "../../core/driver/node_readings.ts";

export interface PrometheusMetrics {
  readonly contentType: string;
  text(): Promise<string>;
}

/**
 * Loads prom-client, and returns an object that renders the node's metrics in Prometheus format.
 * `read` is called once per scrape. The metrics in `more` are added to the catalogue.
 */
export async function loadPrometheusMetrics(
  read: () => MetricReadings,
  more: readonly Metric[] = [],
): Promise<PrometheusMetrics> {
  // prom-client is a CommonJS module, so some runtimes expose only a default export.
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
      values: metricLines(metric, latest),
    });
    // prom-client's metric classes keep their own counters, but the node already has the values.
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

interface Line extends MetricSample {
  readonly metricName?: string;
}

function metricLines(metric: Metric, latest: MetricReadings | null): readonly Line[] {
  if (latest === null) return [];
  if (metric.type !== "histogram") return metric.read(latest);
  return metric.read(latest).flatMap((sample) => histogramLines(metric.name, sample));
}

function histogramLines(
  name: string,
  { labels, value: readings }: MetricSample<DurationReadings>,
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
