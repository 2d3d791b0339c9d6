/**
 * Test process. After a line arrives on stdin, it tries to lock the path in its argument and prints
 * the result. It holds the lock until it is killed or stdin ends.
 */
import process from "node:process";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { LockedError } from "../../../src/base/runtime/runtime.ts";

const path = process.argv[2] ?? "";
const { files } = await detectRuntime();

process.stdin.once("data", async () => {
  try {
    await files.lock(path);
    console.log("held");
  } catch (error) {
    console.log(error instanceof LockedError ? `refused ${error.holderPid}` : String(error));
  }
});
console.log("ready");
