import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { startScript } from "../../../../../src/base/runtime/shared/process/script_process.ts";
import { skip } from "../../../../stores/sql/sqlite/child_kit.ts";

describe("startScript", () => {
  it(
    "delivers all output before the exit, even if the input was never read",
    { skip },
    async () => {
      // The shell keeps only the output open, and writes to it after the script's process has ended.
      const script = `
      const [, output] = JSON.parse(process.env.SCRIPT_PIPES);
      const command = "while kill -0 " + process.pid + "; do :; done; head -c 3000000 /dev/zero";
      const stdio = ["ignore", output === 1 ? "inherit" : output, "ignore"];
      process.getBuiltinModule("node:child_process").spawn("sh", ["-c", command], { stdio });
      process.kill(process.pid, "SIGKILL");`;
      let bytes = 0;
      const outcome = await new Promise((resolve) =>
        startScript(script, {
          name: "test",
          file: join(tmpdir(), "unused"),
          args: [],
          onData: (chunk) => bytes += chunk.length,
          onExit: (reason) => resolve([reason, bytes]),
        }).write(new Uint8Array(2_000_000))
      );
      assert.deepEqual(outcome, ["SIGKILL", 3_000_000]);
    },
  );

  it("keeps temporary files next to its file, also on Windows", { skip }, async () => {
    const script = "console.error(JSON.stringify([process.env.TMPDIR, process.env.TMP]))";
    const file = join(tmpdir(), "unused");
    const printed = await new Promise<string>((onExit) =>
      startScript(script, { name: "test", file, args: [], onData: () => {}, onExit })
    );
    assert.deepEqual(JSON.parse(printed), [tmpdir(), tmpdir()]);
  });
});
