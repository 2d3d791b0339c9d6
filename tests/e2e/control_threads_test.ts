/** Runs the threads that sync files on macOS under Bun, in a compiled binary with Linux calls. */
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { BINARY_FLAGS } from "../../scripts/release/compile_binary.ts";
import { SYNC_THREADS_MAX } from "../../src/base/limits.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { assertExit, documentOf, runRaft } from "./kit/run_raft.ts";
import { Workbench } from "./kit/workbench.ts";

const program = join(dirname(fileURLToPath(import.meta.url)), "control_threads_program.ts");
const skip = process.platform !== "linux" && "needs Linux";

describe("ControlThreads", () => {
  const bench = new Workbench();
  after(() => bench.dispose());

  it("completes calls in a compiled binary", { skip, timeout: TEST_TIMEOUT_MS }, async () => {
    const { folder } = bench;
    const build = ["build", program, ...BINARY_FLAGS, "--splitting", "--outfile=program"];
    assertExit(await runRaft(build, { command: [process.execPath], folder }), 0);
    const answer = await runRaft(["file"], { command: [bench.path("program")], folder });
    assert.deepEqual(documentOf(answer), {
      codes: Array.from({ length: SYNC_THREADS_MAX }).flatMap(() => [null, "EINVAL", "EBADF"]),
      outcomes: ["fulfilled", "rejected", "rejected"],
    });
  });
});
