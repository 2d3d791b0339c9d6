import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { bundleChildProgram, isChildProgramCurrent } from "../../scripts/sqlite/child_program.ts";

describe("the bundled program of the SQLite child processes", () => {
  const root = mkdtempSync(join(tmpdir(), "raft-bundle-"));
  after(() => rmSync(root, { recursive: true }));

  it("is outdated if it is missing, and after a change to a file that it imports", async () => {
    const folder = join(root, "src/stores/sql/sqlite");
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, "child_main.ts"), 'import "./part.ts";');
    const processFolder = join(root, "src/adapters/process");
    mkdirSync(processFolder, { recursive: true });
    writeFileSync(join(processFolder, "script_watchdog.ts"), "");
    for (const version of [1, 2]) {
      writeFileSync(join(folder, "part.ts"), `console.log(${version});`);
      assert.equal(isChildProgramCurrent(root), false);
      await bundleChildProgram(root);
      assert.equal(isChildProgramCurrent(root), true);
    }
  });
});
