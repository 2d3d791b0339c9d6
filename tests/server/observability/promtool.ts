/** Evaluates ops/raft_alerts.yml with promtool. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

/** A time series in promtool's notation, with one value for each minute. */
export interface Series {
  readonly series: string;
  readonly values: string;
}

/** Asserts that exactly these alerts, named without `Raft`, fire in the twelfth minute. */
export function assertAlerts(series: readonly Series[], alerts: readonly string[]): void {
  const check = {
    "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
    "eval_time": "12m",
    "exp_samples": alerts.map((name) => ({ labels: `{alertname="Raft${name}"}`, value: 1 })),
  };
  const test = { "interval": "1m", "input_series": series, "promql_expr_test": [check] };
  const folder = mkdtempSync(join(tmpdir(), "raft-alerts-"));
  try {
    const file = join(folder, "test.yml");
    const rules = [resolve("ops/raft_alerts.yml")];
    writeFileSync(file, JSON.stringify({ "rule_files": rules, "tests": [test] }));
    const result = spawnSync("promtool", ["test", "rules", file], { encoding: "utf8" });
    assert.equal(result.status, 0, result.stdout + result.stderr);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
