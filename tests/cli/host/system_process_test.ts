import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import { SystemProcess } from "../../../src/cli/host/system_process.ts";
import { eventually } from "../../e2e/kit/eventually.ts";
import { runtimeCommand } from "../../kit/runtime_command.ts";
import { needsLinux, needsTool } from "../../kit/tools.ts";

const program = join(dirname(fileURLToPath(import.meta.url)), "system_process_program.ts");

const notLinux = needsLinux();

describe("SystemProcess", () => {
  const host = new SystemProcess();
  let directory = "";

  before(() => {
    directory = mkdtempSync(join(tmpdir(), "raft-process-"));
  });

  after(() => rmSync(directory, { recursive: true, force: true }));

  it("writes all of a large output and exits with the exit code that was set", () => {
    const [command, ...words] = runtimeCommand(program);
    const ran = spawnSync(command, [...words, "large"], { maxBuffer: 1 << 26 });
    assert.equal(ran.stdout.length, 5_000_000, ran.stderr.toString());
    assert.equal(ran.status, 3);
  });

  it("exits without an error if the reader closes stdout", async () => {
    const [command, ...words] = runtimeCommand(program);
    const child = spawn(command, [...words, "large"], { stdio: ["ignore", "pipe", "pipe"] });
    let errors = "";
    child.stderr.on("data", (chunk) => errors += chunk);
    child.stdout.once("data", () => child.stdout.destroy());
    const code = await new Promise((resolve) => child.once("close", resolve));
    assert.equal(errors, "");
    assert.equal(code, 3);
  });

  it("exits after all output is written, even if a timer is active", () => {
    const [command, ...words] = runtimeCommand(program);
    const ran = spawnSync(command, [...words, "written"], { maxBuffer: 1 << 26 });
    assert.deepEqual([ran.stdout.length, ran.status], [5_000_000, 5], ran.stderr.toString());
  });

  it("exits in time with its exit code even if its output is not read", async () => {
    const [command, ...words] = runtimeCommand(program);
    const child = spawn(command, [...words, "stuck"], { stdio: ["ignore", "ignore", "pipe"] });
    const code = await new Promise((resolve) => child.once("exit", resolve));
    child.stderr.destroy();
    assert.equal(code, 4);
  });

  const noTerminals = notLinux || needsTool("script");
  it("does not block if its terminal is not read", { skip: noTerminals }, async () => {
    const [first, ...words] = [...runtimeCommand(program), "stuck"].map((word) => `'${word}'`);
    const exitPath = join(directory, "exit");
    const saveCode = `echo $? >'${exitPath}.new'; mv '${exitPath}.new' '${exitPath}'`;
    const command = `${first} ${words.join(" ")}; ${saveCode}`;
    // The test does not read the output of script(1), so script stops reading the terminal.
    const child = spawn("script", ["-qc", command, "/dev/null"], {
      stdio: ["ignore", "pipe", "ignore"],
    });
    try {
      await eventually({ what: "the program to end", look: () => existsSync(exitPath) || null });
      assert.equal(readFileSync(exitPath, "utf8"), "4\n");
    } finally {
      child.kill("SIGKILL");
      child.stdout.destroy();
    }
  });

  it("exposes its arguments and the command that starts it", () => {
    const [command, ...words] = runtimeCommand(program);
    const ran = spawnSync(command, [...words, "again", "two words", "-x"], { encoding: "utf8" });
    assert.equal(ran.stdout, '["two words","-x"]', ran.stderr);
  });

  it("reads standard input to its end", () => {
    const [command, ...words] = runtimeCommand(program);
    const input = "é\n".repeat(100_000);
    const ran = spawnSync(command, [...words, "input"], { input, encoding: "utf8" });
    assert.equal(ran.stdout, "300000", ran.stderr);
  });

  it("distinguishes a closed stdin from an empty one", { skip: notLinux }, () => {
    const command = runtimeCommand(program).map((word) => `'${word}'`).join(" ");
    for (const [input, isClosed] of [["<&-", "true"], ["</dev/null", "false"]]) {
      const ran = spawnSync("sh", ["-c", `${command} closed ${input}`], { encoding: "utf8" });
      assert.equal(ran.stdout, isClosed, ran.stderr);
    }
  });

  it("starts a child that logs to a file and reports its exit status", async () => {
    const logPath = join(directory, "child.log");
    const child = host.spawn({
      command: [...runtimeCommand(program), "again-log"],
      environment: host.environment,
      logPath,
    });
    assert.deepEqual(await child.ended, { code: 3, signal: null });
    assert.equal(readFileSync(logPath, "utf8"), "logged");
    child.kill("SIGKILL");
  });

  it("kills a child that is waiting on stdin", async () => {
    const child = host.spawn({
      command: [...runtimeCommand(program), "wait-for-end"],
      environment: host.environment,
      logPath: join(directory, "killed.log"),
    });
    assert.ok(child.pid > 0);
    child.kill("SIGKILL");
    assert.deepEqual(await child.ended, { code: null, signal: "SIGKILL" });
  });

  it("reports exit code 127 if the program does not exist", async () => {
    const child = host.spawn({
      command: [join(directory, "no-such-program")],
      environment: host.environment,
      logPath: join(directory, "none.log"),
    });
    assert.equal((await child.ended).code, 127);
  });

  it("calls the signal handler instead of terminating", async () => {
    let count = 0;
    const release = host.onSignal("SIGHUP", () => count += 1);
    process.kill(process.pid, "SIGHUP");
    await eventually({ what: "the signal", look: () => count > 0 || null });
    release();
    assert.equal(count, 1);
  });

  it("replaces, appends and reads files, and removes directories", async () => {
    const path = join(directory, "file");
    await host.files.replace(path, "one");
    await host.files.replace(path, "two\n");
    const file = host.files.openAppend(path);
    file.append("three\n");
    file.close();
    assert.equal(new TextDecoder().decode(await host.files.read(path)), "two\nthree\n");
    const bytes = new Uint8Array(150_000).map((_, at) => at % 251);
    writeFileSync(path, bytes);
    const pieces: Uint8Array[] = [];
    for await (const piece of host.files.chunks(path)) pieces.push(piece);
    assert.deepEqual(pieces.map(({ length }) => length), [65_536, 65_536, 18_928]);
    assert.deepEqual(Buffer.concat(pieces), Buffer.from(bytes));
    await assert.rejects(host.files.read(join(directory, "none")), FileError);
    const temporary = await host.files.makeTemporaryDirectory("raft-process-");
    await host.files.makeDirectory(join(temporary, "a", "b"));
    host.files.removeDirectory(temporary);
    host.files.removeDirectory(temporary);
    assert.equal(existsSync(temporary), false);
  });
});
