import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { startSystemHelper } from "../../../../src/cli/host/process/helper_process.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

/** Shell script that writes a message, closes the channel and then creates a marker file. */
const EXIT_SCRIPT = 'printf "last words" >&3; exec 3>&- 4>&-; : > "$0"';

/** Prints the last 5 of 3,000,003 bytes. It uses Node, because a machine may lack other programs. */
const TAIL_PROGRAM = `
  let text = "";
  process.stdin.on("data", (chunk) => {
    text += chunk;
    if (text.length < 3_000_003) return;
    process.stdout.write(text.slice(2_999_998), () => process.exit());
  });
`;

const INHERITANCE = { ignoresHangup: false, descriptors: [] };

function startScript(script: string, ...args: string[]) {
  const { pipe, ended } = startSystemHelper(["sh", "-c"], [script, ...args], INHERITANCE);
  const received = Array.fromAsync(pipe.chunks()).then((chunks) => String(Buffer.concat(chunks)));
  return { pipe, ended, received };
}

describe("startSystemHelper", () => {
  it("delivers writes that exceed the kernel's buffer whole and in order", async () => {
    const { pipe, ended, received } = startScript('node -e "$0" <&4 >&3', TAIL_PROGRAM);
    for (const text of ["x".repeat(3_000_000), "a", "bc"]) pipe.write(text);
    assert.equal(await received, "xxabc");
    pipe.close();
    await ended;
  });

  it("ends a pending read and the helper's input when the pipe is closed", async () => {
    const { pipe, ended, received } = startScript("read line <&4");
    pipe.close();
    pipe.close();
    pipe.write("too late");
    assert.equal(await received, "");
    await ended;
  });

  it("still receives the helper process's output after a write to that process has failed", async () => {
    using directory = temporaryFolder();
    const gone = join(directory.path, "gone");
    const { pipe, ended, received } = startScript(EXIT_SCRIPT, gone);
    // Block the event loop until the partner has closed the channel.
    while (!existsSync(gone)) spawnSync("sh", ["-c", ":"]);
    pipe.write("nobody hears this");
    assert.equal(await received, "last words");
    pipe.close();
    await ended;
  });
});
