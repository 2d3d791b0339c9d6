/** Checks that the Prometheus rules and the Grafana dashboard refer only to things that exist. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { catalogue } from "../../../src/cli/catalogue.ts";
import { metricCatalogue } from "../../../src/server/observability/metric_catalogue.ts";
import { needsTool } from "../../kit/tools.ts";

const rules = readFileSync("ops/raft_alerts.yml", "utf8");
const dashboard = readFileSync("ops/grafana_dashboard.json", "utf8");

/** Captures a metric name without the `_bucket` suffix of histograms. */
const METRIC = /\b((?:raft|process)(?:_[a-z]+)+?)(?:_bucket)?\b/g;

describe("ops", () => {
  it("queries only metrics that nodes export", () => {
    const names = new Set<string>(metricCatalogue.map(({ name }) => name));
    for (const text of [rules.replaceAll("raft_alerts.yml", ""), dashboard]) {
      const asked = Array.from(text.matchAll(METRIC), ([, name = ""]) => name);
      assert.ok(asked.length > 5);
      assert.deepEqual(asked.filter((name) => !names.has(name)), []);
    }
  });

  it("gives each alert a description that mentions only existing commands", () => {
    const commands = new Set(catalogue.map(({ name }) => name));
    const [, ...each] = rules.split("- alert: ");
    assert.ok(each.length > 5);
    for (const rule of each) {
      assert.match(rule, /\n +expr: [^]*severity: \w+[^]*\n +summary: .+\n +description: >-\n +\S/);
      for (
        const [, words = ""] of rule.replaceAll(/\s+/g, " ").matchAll(/"raft (?:help )?([^"]+)"/g)
      ) {
        assert.ok(commands.has(words) || words === "recover", words);
      }
    }
  });

  it("has rules that promtool accepts", { skip: needsTool("promtool") }, () => {
    const words = ["check", "rules", "ops/raft_alerts.yml"];
    const { status, stdout, stderr } = spawnSync("promtool", words, { encoding: "utf8" });
    assert.equal(status, 0, stdout + stderr);
  });
});
