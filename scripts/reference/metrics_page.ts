/**
 * Generates the alarm and metric tables of docs/reference/metrics.md from the metric catalogue. The
 * rest of that page is written by hand. A test checks that the tables are up to date.
 *
 * Usage: npm run metrics
 */
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { alarms, metricCatalogue } from "../../src/server/observability/metric_catalogue.ts";

/** Matches a table between the markers that stop `deno fmt` from padding it. */
const table = /(?<=<!-- deno-fmt-ignore-start -->\n\n)[^]*?(?=\n\n<!-- deno-fmt-ignore-end -->)/g;

const page = new URL("../../docs/reference/metrics.md", import.meta.url);

function printTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
}

/** Returns the current and the expected text of the page. */
export function readMetricsPage(): { readonly found: string; readonly wanted: string } {
  const tables = [
    printTable(["Alarm", "Problem"], alarms.map(({ name, help }) => [`\`${name}\``, help])),
    printTable(
      ["Metric", "Meaning", "When to worry"],
      metricCatalogue.map(({ name, labels, help, alert }) => {
        const labelled = labels.length === 0 ? name : `${name}{${labels.join(", ")}}`;
        return [`\`${labelled}\``, help, alert];
      }),
    ),
  ];
  const found = readFileSync(page, "utf8");
  return { found, wanted: found.replace(table, () => tables.shift() ?? "") };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  writeFileSync(page, readMetricsPage().wanted);
}
