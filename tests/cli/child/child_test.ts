import assert from "node:assert/strict";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { runtimeCommand } from "../../kit/runtime_command.ts";
import { needsLinux } from "../../kit/tools.ts";

const program = join(dirname(fileURLToPath(import.meta.url)), "child_program.ts");
const [runtime, ...runtimeArgs] = runtimeCommand(program);

/** Runs a command as the child of child_program.ts. */
function run(command: readonly string[], input = "") {
  return spawnSync(runtime, [...runtimeArgs, ...command], { encoding: "utf8", input });
}

function firstLine(child: ChildProcess): Promise<string> {
  return new Promise((resolve) => {
    let text = "";
    child.stdout!.on("data", (chunk) => {
      text += chunk;
      if (text.includes("\n")) resolve(text.slice(0, text.indexOf("\n")));
    });
  });
}

describe("startChild", () => {
  const directory = mkdtempSync(join(tmpdir(), "raft-child-"));
  after(() => rmSync(directory, { recursive: true, force: true }));

  it("passes on input, output, environment and exit code", () => {
    const ran = run([
      "sh",
      "-c",
      'read line; echo $line; echo "$RAFT_WATCH_KEY"; echo no >&2; exit 7',
    ], "in\n");
    assert.deepEqual([ran.stdout, ran.stderr, ran.status], ["in\na\n", "no\n", 7]);
  });

  it("uses shell exit codes if the command cannot run or is killed", () => {
    const file = join(directory, "file");
    writeFileSync(file, "exit 9\n");
    const missing = run([join(directory, "none")]);
    assert.equal(missing.status, 127);
    assert.match(missing.stderr, /^raft: Cannot run ".*none": no such file/);
    assert.equal(run([file]).status, 126);
    chmodSync(file, 0o755);
    assert.equal(run([file]).status, 9);
    assert.equal(run(["sh", "-c", "kill -KILL $$"]).status, 137);
  });

  const skipOnDeno = "deno" in process.versions ? "Deno hears signals only after a while" : false;
  it("forwards signals to the command's descendants", { skip: skipOnDeno }, async () => {
    const script = 'trap "wait; exit 5" TERM; (trap "echo gone; exit" TERM; echo up; ' +
      "while :; do sleep 0.01; done) 2>&- & wait";
    const child = spawn(runtime, [...runtimeArgs, "sh", "-c", script], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const ended = new Promise((resolve) => child.once("exit", resolve));
    assert.equal(await firstLine(child), "up");
    const rest = firstLine(child);
    child.kill("SIGTERM");
    assert.equal(await rest, "gone");
    assert.equal(await ended, 5);
  });

  const skip = needsLinux("script");
  it("gives the command the terminal, including Ctrl-C", { skip }, async () => {
    const script = 'trap "exit 3" INT; echo ready; read -r word < /dev/tty; echo "read $word"; ' +
      "while :; do sleep 0.01; done";
    const line = [runtime, ...runtimeArgs, "sh", "-c", script].map((word) => `'${word}'`).join(" ");
    // `exec` replaces the outer shell. Some shells exit on Ctrl-C even if their child handles it.
    const terminal = spawn("script", ["-eqc", `exec ${line}`, "/dev/null"], {
      env: { ...process.env, SHELL: "/bin/sh" },
      stdio: ["pipe", "pipe", "inherit"],
    });
    const ended = new Promise((resolve) => terminal.once("exit", resolve));
    const typed = new Map([["ready", "hello\n"], ["read hello", "\x03"]]);
    let text = "";
    for await (const chunk of terminal.stdout) {
      text += chunk;
      for (const [seen, keys] of typed) {
        if (text.includes(seen) && typed.delete(seen)) terminal.stdin.write(keys);
      }
    }
    assert.equal(await ended, 3, text);
  });
});
