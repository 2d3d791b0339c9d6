import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { needsTool } from "../../kit/tools.ts";
import { describe, it } from "node:test";
import { runLine } from "../run_line.ts";

const skip = needsTool("groff");

describe("raft man", () => {
  it("renders with groff without warnings", { skip }, async () => {
    const { output } = await runLine("man");
    const set = spawnSync("groff", ["-ww", "-man", "-Tascii", "-P-c"], {
      input: output,
      encoding: "utf8",
    });
    assert.deepEqual([set.status, set.stderr], [0, ""]);
    for (const part of ["--if-absent", "raft put KEY [VALUE] [FLAG...]", "10 refused", "RAFT_ID"]) {
      // groff prints bold text by overstriking with backspaces.
      // deno-lint-ignore no-control-regex
      assert.ok(set.stdout.replaceAll(/.\x08/g, "").includes(part), part);
    }
  });
});
