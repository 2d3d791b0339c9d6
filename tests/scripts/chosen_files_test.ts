import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** Runs the test runner as npm does if the user is in the folder tests/. */
function run(...words: string[]): { status: number | null; stdout: string } {
  return spawnSync(process.execPath, ["scripts/test_runner/test.ts", ...words], {
    cwd: root,
    encoding: "utf8",
    env: { ...process.env, INIT_CWD: join(root, "tests") },
  });
}

const stagesOf = (...paths: string[]) => run("--list", ...paths).stdout.match(/^\w+/gm);

describe("npm test -- FILE", () => {
  it("runs only that file", () => {
    const { status, stdout } = run("scripts/skip_summary_test.ts");
    assert.match(stdout, /^[1-9] passed, 0 failed\n$/m);
    assert.equal(status, 0);
  });

  it("selects the stages of files and folders, and builds only what they use", () => {
    assert.deepEqual(stagesOf("tools/browser/", "mutations_test.ts"), ["unit_slow", "browser"]);
    assert.deepEqual(stagesOf("e2e/compose_test.ts"), ["build", "e2e"]);
    assert.deepEqual(stagesOf("e2e/package_test.ts"), ["build", "package", "e2e"]);
  });

  it("refuses a path without tests", () => {
    assert.equal(run("kit/tools.ts").status, 2);
  });

  it("fails if the given stages do not run the file", () => {
    assert.equal(run("--only", "tidy", "toolchain_test.ts").status, 1);
  });
});
