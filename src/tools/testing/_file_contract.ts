/**
 * Contract tests for the file system of a runtime.
 *
 * @module
 */
import assert from "node:assert/strict";
import { type File, FileError, type FileSystem, LockedError } from "../../base/runtime/runtime.ts";
import { syncFile } from "../../core/storage/sync_file.ts";
import {
  assertPattern,
  type ContractTest,
  contractTest,
  patternBytes,
} from "./_runtime_harness.ts";

export const fileContract: readonly ContractTest[] = [
  fileTest("write puts parts one after the other", async (file) => {
    file.write([patternBytes(10), patternBytes(0, 10), patternBytes(5000, 10)], 0);
    file.write([patternBytes(90, 5010)], 5010);
    file.write([], 0);
    file.write([new Uint8Array(0)], 0);
    assert.equal(await file.size(), 5100);
    assertPattern(await readWholeFile(file));
  }),

  fileTest("write takes more parts than one system call", async (file) => {
    const parts = Array.from({ length: 3000 }, (_, index) => patternBytes(7, 7 * index));
    file.write(parts, 0);
    const bytes = await readWholeFile(file);
    assert.equal(bytes.length, 21_000);
    assertPattern(bytes);
  }),

  fileTest("write overwrites in place and leaves the rest", async (file) => {
    file.write([new Uint8Array(10_000).fill(1)], 0);
    file.write([new Uint8Array(3).fill(2), new Uint8Array(3).fill(3)], 4094);
    const expected = new Uint8Array(10_000).fill(1);
    expected.set([2, 2, 2, 3, 3, 3], 4094);
    assert.deepEqual(await readWholeFile(file), expected);
  }),

  fileTest("write beyond the end fills the gap with zeros", async (file) => {
    file.write([new Uint8Array(10).fill(1)], 5000);
    const expected = new Uint8Array(5010);
    expected.fill(1, 5000);
    assert.deepEqual(await readWholeFile(file), expected);
  }),

  fileTest("sync calls back without an error, once", async (file) => {
    file.write([patternBytes(5000)], 0);
    const results: (Error | null)[] = [];
    await new Promise<void>((resolve) => {
      file.sync((error) => {
        results.push(error);
        resolve();
      });
      assert.equal(results.length, 0, "done was called from within sync");
    });
    await syncFile(file);
    assert.deepEqual(results, [null]);
  }),

  fileTest("sync covers several writes and may be called again meanwhile", async (file) => {
    file.write([patternBytes(1000)], 0);
    const first = syncFile(file);
    file.write([patternBytes(1000, 1000)], 1000);
    await Promise.all([first, syncFile(file)]);
    assertPattern(await readWholeFile(file));
  }),

  fileTest("read returns less only at the end", async (file) => {
    file.write([patternBytes(1000)], 0);
    const target = new Uint8Array(400).fill(255);
    assert.equal(await file.read(target, 100), 400);
    assertPattern(target, 100);
    target.fill(255);
    assert.equal(await file.read(target, 900), 100);
    assertPattern(target.subarray(0, 100), 900);
    assert.deepEqual(target.subarray(100), new Uint8Array(300).fill(255));
    assert.equal(await file.read(target, 1000), 0);
    assert.equal(await file.read(target, 2 ** 40), 0);
    assert.equal(await file.read(new Uint8Array(0), 0), 0);
  }),

  fileTest("read does not disturb reads at other positions", async (file) => {
    file.write([patternBytes(100_000)], 0);
    const reads = Array.from({ length: 50 }, async (_, index) => {
      const target = new Uint8Array(1500);
      assert.equal(await file.read(target, index * 1900), 1500);
      assertPattern(target, index * 1900);
    });
    file.write([patternBytes(10)], 0);
    await Promise.all(reads);
  }),

  fileTest("truncate cuts, and extends with zeros", async (file) => {
    file.write([new Uint8Array(1000).fill(1)], 0);
    await file.truncate(300);
    assert.equal(await file.size(), 300);
    await file.truncate(600);
    const expected = new Uint8Array(600);
    expected.fill(1, 0, 300);
    assert.deepEqual(await readWholeFile(file), expected);
  }),

  fileTest("reserve leaves zeros that may be written over", async (file) => {
    const bytes = 100_000;
    const isReserved = await file.reserve(bytes);
    const size = await file.size();
    if (isReserved) assert.equal(size, bytes);
    assert.ok(size <= bytes, `${size} bytes`);
    assert.deepEqual(await readWholeFile(file), new Uint8Array(size));
    file.write([patternBytes(5000)], 50_000);
    const expected = new Uint8Array(Math.max(size, 55_000));
    expected.set(patternBytes(5000), 50_000);
    assert.deepEqual(await readWholeFile(file), expected);
  }),

  fileTest("readNow, if present, reads up to the end of the file", async (file) => {
    if (file.readNow === undefined) return;
    file.write([patternBytes(5000)], 0);
    const target = new Uint8Array(4100).subarray(4);
    assert.equal(file.readNow(target, 1000), 4000);
    assert.deepEqual(target.subarray(0, 4000), (await readWholeFile(file)).subarray(1000));
    assert.equal(file.readNow(target, 9000), 0);
  }),

  fileTest("forget preserves the file's content", async (file) => {
    const durable = patternBytes(300_000);
    file.write([durable], 0);
    await syncFile(file);
    file.forget(0, 200_000);
    file.write([patternBytes(5000)], 100_000);
    // Repeat the call, because a runtime may load the system call lazily. This range also extends
    // past the end of the file.
    file.forget(0, 1_000_000);
    const expected = durable.slice();
    expected.set(patternBytes(5000), 100_000);
    assert.deepEqual(await readWholeFile(file), expected);
    file.forget(0, 1_000_000);
    await syncFile(file);
    assert.deepEqual(await readWholeFile(file), expected);
  }),

  contractTest(
    "open read rejects with ENOENT where there is no file",
    async ({ runtime, directory }) => {
      const { files } = runtime;
      const path = `${directory}/missing`;
      await assert.rejects(files.open(path, "read"), fileErrorWith("ENOENT", path));
      await assert.rejects(files.remove(path), fileErrorWith("ENOENT", path));
      await assert.rejects(files.readDirectory(path), fileErrorWith("ENOENT", path));
      await assert.rejects(files.rename(path, `${directory}/other`), fileErrorWith("ENOENT", path));
      await assert.rejects(files.syncDirectory(path), fileErrorWith("ENOENT", path));
      const inside = `${path}/file`;
      await assert.rejects(files.open(inside, "write"), fileErrorWith("ENOENT", inside));
      assert.equal(await files.size(path), null);
    },
  ),

  contractTest("open write creates and keeps what is there", async ({ runtime, directory }) => {
    const path = `${directory}/file`;
    await writeFile(runtime.files, path, patternBytes(100));
    const file = await runtime.files.open(path, "write");
    assert.equal(file.path, path);
    assertPattern(await readWholeFile(file));
    await file.close();
    const reader = await runtime.files.open(path, "read");
    assertPattern(await readWholeFile(reader));
    assert.throws(() => reader.write([patternBytes(1)], 0), FileError);
    await reader.close();
  }),

  contractTest(
    "open create rejects with EEXIST where there is a file",
    async ({ runtime, directory }) => {
      const path = `${directory}/file`;
      await writeFile(runtime.files, path, patternBytes(100));
      await assert.rejects(runtime.files.open(path, "create"), fileErrorWith("EEXIST", path));
      assert.equal(await runtime.files.size(path), 100);
    },
  ),

  contractTest("rename replaces in one step", async ({ runtime, directory }) => {
    const { files } = runtime;
    await writeFile(files, `${directory}/from`, patternBytes(100));
    await writeFile(files, `${directory}/to`, patternBytes(50));
    await files.rename(`${directory}/from`, `${directory}/to`);
    await files.syncDirectory(directory);
    assert.deepEqual(await files.readDirectory(directory), ["to"]);
    assert.equal(await files.size(`${directory}/to`), 100);
  }),

  contractTest("remove removes", async ({ runtime, directory }) => {
    await writeFile(runtime.files, `${directory}/file`, patternBytes(1));
    await runtime.files.remove(`${directory}/file`);
    assert.deepEqual(await runtime.files.readDirectory(directory), []);
    assert.equal(await runtime.files.size(`${directory}/file`), null);
  }),

  contractTest(
    "removeDirectory needs an empty directory",
    async ({ runtime: { files }, directory }) => {
      if (files.removeDirectory === undefined) return;
      const path = `${directory}/folder`;
      await files.makeDirectory(path);
      await writeFile(files, `${path}/file`, patternBytes(1));
      await assert.rejects(files.removeDirectory(path), FileError);
      await assert.rejects(files.removeDirectory(`${path}/file`), FileError);
      await files.remove(`${path}/file`);
      await files.removeDirectory(path);
      assert.deepEqual(await files.readDirectory(directory), []);
      await assert.rejects(files.removeDirectory(path), fileErrorWith("ENOENT", path));
    },
  ),

  contractTest("isInPlace detects a replaced file", async ({ runtime: { files }, directory }) => {
    const path = `${directory}/file`;
    await writeFile(files, path, patternBytes(10));
    const file = await files.open(path, "read");
    const check = async (wanted: boolean): Promise<void> => {
      const found = await file.isInPlace?.() ?? null;
      // Not every file system supports this check.
      if (found !== null) assert.equal(found, wanted);
    };
    await check(true);
    await files.rename(path, `${directory}/elsewhere`);
    await check(false);
    await writeFile(files, path, patternBytes(10));
    await check(false);
    await files.rename(`${directory}/elsewhere`, path);
    await check(true);
    await files.remove(path);
    await check(false);
    await file.close();
  }),

  contractTest(
    "stamp stays until a file is written to or replaced",
    async ({ runtime: { files }, directory }) => {
      const path = `${directory}/file`;
      const stamp = async (): Promise<string | null> => await files.stamp?.(path) ?? null;
      assert.equal(await stamp(), null);
      await writeFile(files, path, patternBytes(10));
      const first = await stamp();
      // Not every file system supports stamps.
      if (first === null) return;
      assert.equal(await stamp(), first);
      await writeFile(files, `${directory}/other`, patternBytes(10));
      await files.rename(`${directory}/other`, path);
      const second = await stamp();
      assert.notEqual(second, first);
      const file = await files.open(path, "write");
      file.write([patternBytes(20)], 0);
      await file.close();
      assert.notEqual(await stamp(), second);
    },
  ),

  contractTest("readDirectory lists in the order of code units", async ({ runtime, directory }) => {
    const names = ["2", "10", "a", "B", "_", "z", "é", "1"];
    for (const name of names) {
      await writeFile(runtime.files, `${directory}/${name}`, new Uint8Array(1));
    }
    const listed = await runtime.files.readDirectory(directory);
    assert.deepEqual(listed, ["1", "10", "2", "B", "_", "a", "z", "é"]);
  }),

  contractTest("makeDirectory creates what is missing", async ({ runtime, directory }) => {
    const { files } = runtime;
    await files.makeDirectory(`${directory}/one/two`);
    await files.makeDirectory(`${directory}/one/two`);
    await files.syncDirectory(`${directory}/one`);
    assert.deepEqual(await files.readDirectory(`${directory}/one`), ["two"]);
    await writeFile(files, `${directory}/one/two/file`, patternBytes(1));
    const path = `${directory}/one/two/file/three`;
    await assert.rejects(files.makeDirectory(path), FileError);
  }),

  contractTest("freeBytes reports the free space", async ({ runtime, directory }) => {
    const bytes = await runtime.files.freeBytes(directory);
    assert.ok(bytes !== null && Number.isSafeInteger(bytes) && bytes > 0, `${bytes} are free`);
    const missing = `${directory}/missing`;
    if (runtime.name === "simulated") return;
    await assert.rejects(runtime.files.freeBytes(missing), fileErrorWith("ENOENT", missing));
  }),

  contractTest("lock is exclusive until it is released", async ({ runtime, directory }) => {
    const { files } = runtime;
    const path = `${directory}/LOCK`;
    assert.equal(await files.lockHolder(path), null);
    const lock = await files.lock(path);
    await assert.rejects(files.lock(path), LockedError);
    const names = await files.readDirectory(directory);
    assert.notEqual(await files.lockHolder(path), null);
    assert.deepEqual(await files.readDirectory(directory), names);
    await lock.release();
    assert.equal(await files.lockHolder(path), null);
    await lock.release();
    const again = await files.lock(path);
    await assert.rejects(files.lock(path), LockedError);
    const other = await files.lock(`${directory}/OTHER`);
    await Promise.all([again.release(), other.release()]);
  }),

  contractTest("lock refuses all but one of many starters", async ({ runtime, directory }) => {
    const starters = Array.from({ length: 20 }, () => runtime.files.lock(`${directory}/LOCK`));
    const results = await Promise.allSettled(starters);
    const locks = results.filter((result) => result.status === "fulfilled");
    assert.equal(locks.length, 1);
    await locks[0]?.value.release();
  }),
];

function fileTest(name: string, body: (file: File) => Promise<void>): ContractTest {
  return contractTest(name, async ({ runtime, directory }) => {
    const file = await runtime.files.open(`${directory}/file`, "create");
    await body(file).finally(() => file.close());
  });
}

async function readWholeFile(file: File): Promise<Uint8Array> {
  const bytes = new Uint8Array(await file.size());
  assert.equal(await file.read(bytes, 0), bytes.length);
  return bytes;
}

async function writeFile(files: FileSystem, path: string, bytes: Uint8Array): Promise<void> {
  const file = await files.open(path, "write");
  file.write([bytes], 0);
  await file.close();
}

function fileErrorWith(code: string, path: string): (error: unknown) => boolean {
  return (error) => {
    assert.ok(error instanceof FileError, `Not a FileError: ${error}`);
    assert.equal(error.code, code);
    assert.equal(error.path, path);
    assert.ok(error.message.includes(`"${path}"`), error.message);
    return true;
  };
}
