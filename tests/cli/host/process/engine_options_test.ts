/**
 * The undocumented engine options that a node sets. The allocator ignores an unknown option, so
 * only this test notices if a new Bun release drops one.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import process from "node:process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { ENGINE_SETTINGS, SQL_SETTINGS } from "../../../../src/cli/host/process/engine_settings.ts";
import { heapSettings } from "../../../../src/cli/host/process/heap_settings.ts";
import { needsTool } from "../../../kit/tools.ts";
import { runningRuntime } from "../../../adapters/real_harness.ts";

describe("ENGINE_SETTINGS", () => {
  const skip = (runningRuntime !== "bun" || process.platform !== "linux") &&
    "the settings apply only to Bun on Linux";

  it("are all applied by the installed Bun release, and so are the heap settings", { skip }, () => {
    // Bun does not print the size of its thread pool. The next test checks that setting.
    const { UV_THREADPOOL_SIZE: _, ...printed } = ENGINE_SETTINGS;
    const settings = { ...printed, ...SQL_SETTINGS, ...heapSettings(0) };
    const env = { ...settings, "MIMALLOC_VERBOSE": "1", "BUN_JSC_dumpOptions": "2" };
    const { status, stderr } = spawnSync(process.execPath, ["-e", "1"], { env, encoding: "utf8" });
    assert.equal(status, 0, stderr);
    const reported = Object.keys(settings).map((name) => {
      const label = name.startsWith("MIMALLOC_")
        ? `'${name.replace("MIMALLOC_", "").toLowerCase()}': `
        : ` ${name.replace("BUN_JSC_", "")}=`;
      const value = stderr.split(label)[1] ?? "";
      return [name, value.startsWith("false") ? 0 : parseFloat(value)];
    });
    const expected = Object.entries(settings).map(([name, value]) => [name, Number(value)]);
    assert.deepEqual(reported, expected);
  });

  it("give Bun sixteen file threads", { skip: skip || needsTool("mkfifo") }, () => {
    // Each `open` of the pipe blocks its thread, so the process must kill itself to end.
    const program = `const fs = require("node:fs");
      for (let count = 0; count < 32; count += 1) fs.open(process.argv[1], "r", () => {});
      const nameOf = (id) => fs.readFileSync("/proc/self/task/" + id + "/comm", "utf8");
      setInterval(() => {
        const pool = fs.readdirSync("/proc/self/task").filter((id) => /Pool/.test(nameOf(id)));
        if (pool.length >= 16) process.kill(process.pid, "SIGKILL");
      }, 10);`;
    const folder = mkdtempSync(join(tmpdir(), "raft-threads-"));
    try {
      const pipe = join(folder, "pipe");
      assert.equal(spawnSync("mkfifo", [pipe]).status, 0);
      const options = { env: ENGINE_SETTINGS, timeout: 30_000 };
      assert.equal(spawnSync(process.execPath, ["-e", program, pipe], options).signal, "SIGKILL");
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
