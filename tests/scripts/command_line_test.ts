/** All scripts share one command-line parser, so testing one script is enough. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { runtimeCommand } from "../kit/runtime_command.ts";

const script = fileURLToPath(
  new URL("../../scripts/simulation/enumerate_crashes.ts", import.meta.url),
);

function run(...words: string[]): { status: number | null; stdout: string; stderr: string } {
  const [program, ...first] = runtimeCommand(script);
  return spawnSync(program, [...first, ...words], { encoding: "utf8" });
}

describe("a script's command line", () => {
  it("prints the script's header comment for --help", () => {
    const { status, stdout } = run("--help");
    assert.match(stdout, /^Crashes at every call.*\n\nUsage: bun scripts\/simulation/);
    assert.doesNotMatch(stdout, /\*|import/);
    assert.equal(status, 0);
  });

  it("rejects an unknown option or invalid value with a one-line error", () => {
    const refused = [
      { words: ["--crushes=0"], reason: "Unknown option" },
      { words: ["--crashes=0"], reason: "not" },
      { words: ["--crashes", "-1"], reason: "ambiguous" },
    ];
    for (const { words, reason } of refused) {
      const { status, stderr } = run(...words);
      assert.match(
        stderr,
        new RegExp(`^enumerate_crashes: .*${reason}.* \\(see --help\\)\n$`, "i"),
      );
      assert.equal(status, 2);
    }
  });
});
