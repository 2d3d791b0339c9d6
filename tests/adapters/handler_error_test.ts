/** An exception in a handler is a bug, so it must stop the process on every runtime. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { runtimeCommand } from "../kit/runtime_command.ts";

const SCRIPT = fileURLToPath(new URL("./throwing_handler.ts", import.meta.url));

for (const side of ["accepted", "dialled"]) {
  test(`an error thrown by a connection handler on the ${side} side terminates the process`, async () => {
    const [program, ...args] = runtimeCommand(SCRIPT);
    const child = spawn(program, [...args, side], { stdio: ["ignore", "ignore", "pipe"] });
    let stderr = "";
    child.stderr.on("data", (text: unknown) => stderr += String(text));
    const code = await new Promise((resolve) => child.once("close", resolve));
    assert.notEqual(code, 0);
    assert.match(stderr, /Thrown by the handler/);
  });
}
