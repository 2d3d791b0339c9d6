/** The stage that simulates a machine with only Node must hide the optional tools. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { describe, it } from "node:test";
import { linkOtherPrograms } from "../../scripts/test_runner/bare_stage.ts";

describe("linkOtherPrograms", () => {
  it("links every program on the search path except the optional tools, and uses the first match for each name", () => {
    const scratch = mkdtempSync(join(tmpdir(), "raft-bare-"));
    try {
      const programs = { a: ["sh", "chromium-browser"], b: ["sh", "node", "strace"] };
      for (const [folder, names] of Object.entries(programs)) {
        mkdirSync(join(scratch, folder));
        for (const name of names) writeFileSync(join(scratch, folder, name), folder);
      }
      const path = ["a", "missing", "b"].map((folder) => join(scratch, folder)).join(delimiter);
      const bare = join(scratch, "bare");
      linkOtherPrograms(path, bare);
      assert.deepEqual(new Set(readdirSync(bare)), new Set(["node", "sh"]));
      assert.equal(readFileSync(join(bare, "sh"), "utf8"), "a");
    } finally {
      rmSync(scratch, { recursive: true });
    }
  });
});
