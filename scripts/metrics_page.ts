/**
 * The generator of the tables of docs/METRICS.md, from the alarms and metrics that a node has; the
 * prose around them is written there. A test holds page and node equal.
 *
 * Usage: npm run metrics
 */
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { alarms, metricCatalogue } from "../src/observability/metric_catalogue.ts";

/** A table that `deno fmt` leaves as narrow as it is. */
const table = /(?<=<!-- deno-fmt-ignore-start -->\n\n)[^]*?(?=\n\n<!-- deno-fmt-ignore-end -->)/g;

const page = new URL("../docs/METRICS.md", import.meta.url);

function printTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
}

/** The page as it stands, and as it should. */
export function readMetricsPage(): { readonly found: string; readonly wanted: string } {
  const tables = [
    printTable(["alarm", "what is wrong"], alarms.map(({ name, help }) => [`\`${name}\``, help])),
    printTable(
      ["metric", "meaning", "when to worry"],
      metricCatalogue.map(({ name, labels, help, worry }) => {
        const labelled = labels.length === 0 ? name : `${name}{${labels.join(", ")}}`;
        return [`\`${labelled}\``, help, worry];
      }),
    ),
  ];
  const found = readFileSync(page, "utf8");
  return { found, wanted: found.replace(table, () => tables.shift() ?? "") };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  writeFileSync(page, readMetricsPage().wanted);
}
