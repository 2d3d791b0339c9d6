/** Runs the ablation briefly, because its patches depend on the internals of the state machine. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { variants } from "../../scripts/bench/ablation/variants.ts";
import { repositoryRoot, toolsPath } from "../../scripts/bench/repository.ts";

describe("measure_ablation", () => {
  it("removes the named part in each variant and prints its figures", () => {
    const script = join(repositoryRoot, "scripts", "bench", "measure_ablation.ts");
    const flags = ["--rounds", "1", "--puts", "1000", "--warm-up", "0"];
    // A variant exits with an error if its patch has no effect.
    const table = execFileSync(join(toolsPath, "bun"), [script, ...flags], {
      encoding: "utf8",
      stdio: "pipe",
    });
    for (const { name } of variants) {
      assert.match(table, new RegExp(`^${name}( +[-\\d.]+){5}$`, "m"));
    }
  });
});
