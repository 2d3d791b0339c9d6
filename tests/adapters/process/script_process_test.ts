import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { startScript } from "../../../src/adapters/process/script_process.ts";
import { needsLinux } from "../../kit/tools.ts";
import { skip } from "../../stores/sql/sqlite/child_kit.ts";

describe("startScript", () => {
  it(
    "delivers all output before the exit, even if the input was never read",
    { skip },
    async () => {
      // The shell keeps only the output open, and writes to it after the script's process has ended.
      const script = `
      const [, output] = JSON.parse(process.env.SCRIPT_PIPES);
      const command = "while kill -0 " + process.pid + "; do :; done; printf %3000000s x";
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

  const reasonAfter = (script: string): Promise<string> =>
    new Promise((onExit) => {
      const file = join(tmpdir(), "unused");
      startScript(script, { name: "test", file, args: [], onData: () => {}, onExit });
    });

  it("runs a script that is too long for one environment variable", { skip }, async () => {
    const script = `console.error("${"x".repeat(140_000)}".length)`;
    assert.equal(await reasonAfter(script), "140000");
  });

  it("reports a real bus error as SIGBUS", { skip: skip || needsLinux() }, async () => {
    const folder = mkdtempSync(join(tmpdir(), "raft-bus-"));
    // SQLite maps the -shm file, so the query accesses memory beyond the end of that file.
    const script = `
      const path = ${JSON.stringify(join(folder, "database"))};
      const database = new (process.getBuiltinModule("node:sqlite").DatabaseSync)(path);
      database.exec("PRAGMA journal_mode = WAL; CREATE TABLE t (a)");
      process.getBuiltinModule("node:fs").truncateSync(path + "-shm", 0);
      database.exec("SELECT * FROM t");`;
    try {
      assert.equal(await reasonAfter(script), "SIGBUS");
    } finally {
      rmSync(folder, { recursive: true });
    }
  });

  it("reduces Bun's crash banner to its cause, whatever ends the process", { skip }, async () => {
    const crashWith = (cause: string): Promise<string> => {
      const banner = `====\nBun v1.5.0\n\npanic(main thread): ${cause}\noh no: Bun has crashed.`;
      return reasonAfter(`console.error(${JSON.stringify(banner)}); process.exitCode = 3;`);
    };
    assert.equal(await crashWith("Bus error at address 0x10"), "SIGBUS");
    assert.equal(await crashWith("Segmentation fault"), "Segmentation fault");
  });
});
