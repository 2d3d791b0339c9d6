/** Tests the foreign function interface with the real C library. */
import assert from "node:assert/strict";
import { constants } from "node:os";
import process from "node:process";
import { describe, it } from "node:test";
import { loadErrno, loadForeign, loadFunction } from "../../src/adapters/foreign.ts";
import { needsLinux } from "../kit/tools.ts";

const skip = needsLinux();

describe("the foreign function interface", () => {
  it("calls a function of the C library, and finds no other", { skip }, () => {
    assert.equal(loadFunction("getpid", [])!(), process.pid);
    assert.equal(loadFunction("no_such_function", []), null);
  });

  it("passes bytes, and 64-bit integers as numbers", { skip }, () => {
    const text = new TextEncoder().encode("x-1125899906842624\0");
    assert.equal(loadFunction("atol", ["bytes"], "i64")!(text.subarray(1)), -(2 ** 50));
    assert.equal(loadFunction("labs", ["i64"], "i64")!(-(2 ** 50)), 2 ** 50);
  });

  it("shows the error of the last call", { skip }, () => {
    const errno = loadErrno()!;
    const outcome = [loadFunction("close", ["i32"])!(-1), errno[0]];
    assert.deepEqual(outcome, [-1, constants.errno.EBADF]);
  });

  it("lets C call back with addresses", { skip }, () => {
    const foreign = loadForeign()!;
    const byteAt = (address: number) => new Uint8Array(foreign.memoryAt(address, 1))[0]!;
    const signature = { args: ["i64", "i64"], result: "i32" } as const;
    const compare = foreign.callback(signature, (left, right) => byteAt(left) - byteAt(right));
    const bytes = new Uint8Array(new ArrayBuffer(3));
    bytes.set([3, 1, 2]);
    loadFunction("qsort", ["i64", "i64", "i64", "i64"])!(foreign.addressOf(bytes), 3, 1, compare);
    assert.deepEqual([...bytes], [1, 2, 3]);
  });

  it("calls the function at an address", { skip }, () => {
    const foreign = loadForeign()!;
    const signature = { args: ["i64", "i32"], result: "i64" } as const;
    const add = foreign.functionAt(foreign.callback(signature, (a, b) => a + b), signature);
    assert.deepEqual([add(2 ** 40, -1), add(0, 0)], [2 ** 40 - 1, 0]);
  });
});
