/**
 * The undocumented engine options that a node sets. The allocator ignores an unknown option, so
 * only this test notices if a new Bun release drops one.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import process from "node:process";
import { describe, it } from "node:test";
import {
  ENGINE_SETTINGS,
  SQL_SETTINGS,
} from "../../../../src/base/runtime/shared/process/engine_settings.ts";
import { heapSettings } from "../../../../src/base/runtime/shared/process/heap_settings.ts";
import { runningRuntime } from "../real_harness.ts";

describe("ENGINE_SETTINGS", () => {
  const skip = (runningRuntime !== "bun" || process.platform !== "linux") &&
    "the settings apply only to Bun on Linux";

  it("are all applied by the installed Bun release, and so are the heap settings", { skip }, () => {
    const settings = { ...ENGINE_SETTINGS, ...SQL_SETTINGS, ...heapSettings(0) };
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
});
