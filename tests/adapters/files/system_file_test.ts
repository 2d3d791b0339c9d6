import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { test } from "node:test";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import {
  SystemFile,
  type SystemFileCalls,
  SystemFileSystem,
  writeEach,
} from "../../../src/adapters/files/system_files.ts";
import { syncFile } from "../../../src/core/storage/sync_file.ts";
import { createRealHarness } from "../real_harness.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { thrownBy } from "../../kit/thrown_by.ts";
import { needsLinux } from "../../kit/tools.ts";

/** Runs `body` with a new file whose writes go through `writeParts`. */
async function withFile(
  writeParts: SystemFileCalls["writeParts"],
  body: (file: SystemFile) => Promise<void> | void,
): Promise<void> {
  using directory = temporaryFolder();
  const path = join(directory.path, "file");
  const file = new SystemFile(
    { writeParts, loadKernelLock: () => null },
    fs.openSync(path, "w+"),
    path,
  );
  try {
    await body(file);
  } finally {
    await file.close();
  }
}

test("open with mustExist allows writes, but creates no file", async () => {
  using directory = temporaryFolder();
  const path = join(directory.path, "file");
  const files = new SystemFileSystem({ writeParts: writeEach, loadKernelLock: () => null });
  await assert.rejects(files.open(path, "write", { mustExist: true }), { code: "ENOENT" });
  fs.writeFileSync(path, "ab");
  const file = await files.open(path, "write", { mustExist: true });
  file.write([new TextEncoder().encode("c")], 1);
  await file.close();
  assert.equal(fs.readFileSync(path, "utf8"), "ac");
});

test("write continues after a short write", async () => {
  let calls = 0;
  const writeFew: SystemFileCalls["writeParts"] = (descriptor, parts, position) => {
    calls += 1;
    const first = parts[0] ?? new Uint8Array(0);
    return fs.writeSync(descriptor, first, 0, Math.min(3, first.length), position);
  };
  await withFile(writeFew, async (file) => {
    const text = ["some", "", "parts of", "various", " ", "lengths"];
    file.write(text.map((part) => new TextEncoder().encode(part)), 5);
    const bytes = new Uint8Array(32);
    assert.equal(await file.read(bytes, 5), 27);
    assert.equal(new TextDecoder().decode(bytes.subarray(0, 27)), text.join(""));
    assert.equal(calls, 12);
  });
});

test("write fails with EIO if no bytes are written", async () => {
  await withFile(() => 0, (file) => {
    const error = thrownBy(() => file.write([new Uint8Array(10)], 0), FileError);
    assert.equal(error.code, "EIO");
  });
});

test("write reports the path and the cause of a system error", async () => {
  const failing: SystemFileCalls["writeParts"] = () => {
    throw Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC" });
  };
  await withFile(failing, (file) => {
    assert.throws(() => file.write([new Uint8Array(10)], 0), {
      name: "FileError",
      code: "ENOSPC",
      path: file.path,
      message: `Cannot write "${file.path}": no space left on the device (ENOSPC)`,
    });
  });
});

test("a closed file does not touch the file that has received its descriptor", async () => {
  using directory = temporaryFolder();
  const path = join(directory.path, "file");
  const calls = { writeParts: writeEach, loadKernelLock: () => null };
  const file = new SystemFile(calls, fs.openSync(path, "w+"), path);
  await file.close();
  await withFile(writeEach, async (other) => {
    const bytes = Uint8Array.of(1);
    const closed = { name: "FileError", code: "EBADF" };
    assert.throws(() => file.write([bytes], 0), closed);
    await assert.rejects(file.writeAside(bytes, 0), closed);
    await assert.rejects(file.truncate(1), closed);
    await assert.rejects(file.read(bytes, 0), closed);
    await assert.rejects(syncFile(file), closed);
    await assert.rejects(file.close(), closed);
    assert.equal(await other.size(), 0);
  });
});

test("writeEach stores the parts consecutively", async () => {
  await withFile(writeEach, async (file) => {
    file.write([new Uint8Array(3).fill(1), new Uint8Array(4).fill(2)], 0);
    const bytes = new Uint8Array(8);
    assert.equal(await file.read(bytes, 0), 7);
    assert.deepEqual(bytes, Uint8Array.of(1, 1, 1, 2, 2, 2, 2, 0));
  });
});

test("writeEach writes the first part (the header) last", async () => {
  await withFile(writeEach, async (file) => {
    // The invalid part simulates a crash in the middle of the write.
    const unwritable = null as unknown as Uint8Array;
    const parts = [new Uint8Array(3).fill(1), new Uint8Array(4).fill(2), unwritable];
    const descriptor = fs.openSync(file.path, "r+");
    assert.throws(() => writeEach(descriptor, parts, 0));
    fs.closeSync(descriptor);
    const bytes = new Uint8Array(8);
    assert.equal(await file.read(bytes, 0), 7);
    assert.deepEqual(bytes.subarray(0, 7), Uint8Array.of(0, 0, 0, 2, 2, 2, 2));
  });
});

test("reserve preallocates disk space if the runtime supports it", async () => {
  const bytes = 4 * 1024 * 1024;
  const { runtime, directory, dispose } = await createRealHarness();
  try {
    const path = join(directory, "file");
    const file = await runtime.files.open(path, "create");
    const isReserved = await file.reserve(bytes);
    await file.close();
    assert.equal(isReserved, process.platform === "linux");
    if (isReserved) assert.ok(fs.statSync(path).blocks * 512 >= bytes);
  } finally {
    await dispose();
  }
});

const noProc = { skip: needsLinux() };

test("syncDirectory succeeds if the file system cannot sync directories", noProc, async () => {
  const { runtime, dispose } = await createRealHarness();
  try {
    await runtime.files.syncDirectory("/proc");
    await assert.rejects(runtime.files.syncDirectory("/proc/none"), { code: "ENOENT" });
  } finally {
    await dispose();
  }
});
