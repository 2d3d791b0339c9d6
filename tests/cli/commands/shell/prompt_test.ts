import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { describe, it } from "node:test";
import { runtimeCommand } from "../../../kit/runtime_command.ts";
import { needsLinux } from "../../../kit/tools.ts";

const skip = needsLinux("script");

/** Pairs of expected terminal output and the keys to type after it appears. */
const DIALOGUE = [
  // The up arrow recalls a line from the history file.
  [/raft> /, "\x1b[A\r"],
  // Wait for the next prompt, or Ctrl-C would interrupt the command.
  [/unknown_outcome[^]*raft> /, "\x03"],
  [/Ctrl-D or type exit to quit/, "\x04"],
] as const;

describe("the prompt of raft shell", () => {
  it("recalls history, survives Ctrl-C and exits on Ctrl-D", { skip }, async () => {
    const home = mkdtempSync(join(tmpdir(), "raft-home-"));
    writeFileSync(join(home, ".raft_history"), "error 7\n");
    const command = [...runtimeCommand("cli.ts"), "shell"].map((word) => `'${word}'`).join(" ");
    const terminal = spawn("script", ["-qec", command, "/dev/null"], {
      env: { ...process.env, HOME: home },
    });
    const left = [...DIALOGUE];
    let shown = "";
    terminal.stdout.on("data", (bytes) => {
      shown += bytes;
      const next = left[0];
      if (next === undefined || !next[0].test(shown)) return;
      left.shift();
      terminal.stdin.write(next[1]);
    });
    const exit = await new Promise((resolve) => terminal.once("exit", resolve));
    terminal.stdin.destroy();
    rmSync(home, { recursive: true });
    assert.deepEqual([exit, left], [0, []], shown);
  });
});
