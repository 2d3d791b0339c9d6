/** A small, strict parser for the Prometheus text format. */
import assert from "node:assert/strict";

export interface ParsedMetric {
  readonly help: string;
  readonly type: string;
  /** The values, keyed by the sample name with its labels. */
  readonly samples: Map<string, number>;
}

const SAMPLE =
  /^([a-z_]+)((?:\{(?:[A-Za-z_]+="(?:[^"\\\n]|\\["\\n])*",?)+\})?) (-?[\d.e+-]+|NaN|\+Inf)$/;
const SUFFIXES = /_(?:bucket|sum|count)$/;

/** Returns the metrics by name. Throws if any line is malformed. */
export function parsePrometheusText(text: string): Map<string, ParsedMetric> {
  const metrics = new Map<string, ParsedMetric>();
  let help = { name: "", text: "" };
  assert.ok(text.endsWith("\n"), "no final newline");
  for (const line of text.split("\n")) {
    if (line === "") continue;
    const [, comment, name = "", rest = ""] = /^# (HELP|TYPE) (\S+) (.+)$/.exec(line) ?? [];
    if (comment === "HELP") help = { name, text: rest };
    else if (comment === "TYPE") {
      assert.equal(help.name, name, `no help before ${line}`);
      assert.ok(!metrics.has(name), `duplicate ${name}`);
      metrics.set(name, { help: help.text, type: rest, samples: new Map() });
    } else {
      const [, full = "", labels = "", value = ""] = SAMPLE.exec(line) ?? [];
      assert.ok(full !== "", `cannot read ${JSON.stringify(line)}`);
      const metric = metrics.get(full) ?? metrics.get(full.replace(SUFFIXES, ""));
      assert.ok(metric !== undefined, `no type before ${line}`);
      assert.ok(!metric.samples.has(full + labels), `duplicate ${full}${labels}`);
      metric.samples.set(full + labels, value === "+Inf" ? Infinity : Number(value));
    }
  }
  return metrics;
}

export function sampleOf(text: string, sample: string): number | undefined {
  for (const { samples } of parsePrometheusText(text).values()) {
    if (samples.has(sample)) return samples.get(sample);
  }
  return undefined;
}
