/** Tests the folder backup destination on the real file system. */
import assert from "node:assert/strict";
import { chmodSync, chownSync, readdirSync, statSync } from "node:fs";
import { describe, it } from "node:test";
import { SNAPSHOT_UNSYNCED_BYTES_MAX } from "../../../../src/base/limits.ts";
import { contentOf } from "../../../../src/server/backup/file_content.ts";
import { FolderDestination } from "../../../../src/server/backup/destination/folder_destination.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import type { FileSystem } from "../../../../src/base/runtime/runtime.ts";
import { fileWith, wrapFiles } from "../../../kit/altered_runtime.ts";
import { needsRoot } from "../../../kit/tools.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

const runtime = await detectRuntime();

describe("FolderDestination", () => {
  it("writes a file atomically and without blocking the event loop", async () => {
    using folder = temporaryFolder();
    const open: FileSystem["open"] = async (...given) =>
      Object.assign(await runtime.files.open(...given), { write: () => assert.fail("it blocks") });
    const files = new Proxy(runtime.files, {
      get: (real, key) => key === "open" ? open : Reflect.get(real, key).bind(real),
    });
    const destination = new FolderDestination({ ...runtime, files }, folder.path)
      .open(new AbortController().signal);
    function* broken(): Generator<Uint8Array> {
      yield Uint8Array.of(1);
      throw new Error("The source is gone");
    }
    const chunks = [Uint8Array.of(0, 1, 2).subarray(1), Uint8Array.of(3)];
    await destination.write("a.snapshot", { totalBytes: 3, chunks });
    await assert.rejects(
      destination.write("b.snapshot", { totalBytes: 3, chunks: broken() }),
      /gone/,
    );
    assert.deepEqual(readdirSync(folder.path), ["a.snapshot"]);
    assert.deepEqual([...await destination.read("a.snapshot", { offset: 0, bytes: 9 })], [1, 2, 3]);
  });

  it("drops a backup from the page cache after writing it and after reading it", async () => {
    using folder = temporaryFolder();
    const calls: string[] = [];
    const files = wrapFiles(runtime.files, (file) =>
      fileWith(file, {
        forget: (start, bytes) => void calls.push(`forget ${start} ${bytes}`),
        read: (target, position) => {
          calls.push("read");
          return file.read(target, position);
        },
      }));
    const destination = new FolderDestination({ ...runtime, files }, folder.path)
      .open(new AbortController().signal);
    const step = SNAPSHOT_UNSYNCED_BYTES_MAX;
    await destination.write("a.snapshot", contentOf(new Uint8Array(2 * step)));
    assert.deepEqual(calls.splice(0), [`forget 0 ${step}`, `forget ${step} ${step}`]);
    await destination.read("a.snapshot", { offset: 3, bytes: 9 });
    assert.deepEqual(calls, ["forget 3 9", "read", "forget 3 9"]);
  });

  it(
    "gives the file to the folder's owner if root writes it",
    { skip: needsRoot() },
    async () => {
      using folder = temporaryFolder();
      chownSync(folder.path, 1500, 1600);
      const destination = new FolderDestination(runtime, folder.path).open(
        new AbortController().signal,
      );
      await destination.write("a.snapshot", { totalBytes: 1, chunks: [Uint8Array.of(1)] });
      const { uid, gid, mode } = statSync(`${folder.path}/a.snapshot`);
      assert.deepEqual([uid, gid, mode & 0o777], [1500, 1600, 0o600]);
    },
  );

  it(
    "makes the file group-readable if root shares the folder only with that group",
    { skip: needsRoot() },
    async () => {
      using folder = temporaryFolder();
      const cases = [
        { uid: 0, gid: 1600, folderMode: 0o770, fileMode: 0o640 },
        { uid: 0, gid: 1600, folderMode: 0o750, fileMode: 0o600 },
        { uid: 0, gid: 1600, folderMode: 0o777, fileMode: 0o600 },
        { uid: 0, gid: 0, folderMode: 0o770, fileMode: 0o600 },
        { uid: 1500, gid: 1600, folderMode: 0o770, fileMode: 0o600 },
      ];
      const destination = new FolderDestination(runtime, folder.path).open(
        new AbortController().signal,
      );
      for (const { uid, gid, folderMode, fileMode } of cases) {
        chownSync(folder.path, uid, gid);
        chmodSync(folder.path, folderMode);
        await destination.write("a.snapshot", { totalBytes: 1, chunks: [Uint8Array.of(1)] });
        const file = statSync(`${folder.path}/a.snapshot`);
        assert.deepEqual([file.uid, file.gid, file.mode & 0o777], [uid, gid, fileMode]);
      }
    },
  );
});
