/** Tests the removal of large files, with Linux's real leases. The files are sparse. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { unlink } from "node:fs/promises";
import { describe, it } from "node:test";
import { detectRuntime } from "../../../../src/base/runtime/detect.ts";
import {
  type GradualRemoval,
  LARGE_FILE_BYTES,
  removeGradually,
} from "../../../../src/base/runtime/shared/files/gradual_removal.ts";
import { isOnlyDescriptorOnLinux } from "../../../../src/base/runtime/shared/process/bun_system_calls.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";
import { needsExt4 } from "../../../kit/tools.ts";
import { runningRuntime } from "../real_harness.ts";

const BYTES = 2 * LARGE_FILE_BYTES + 1;

function createFile(folder: { path: string }, bytes = BYTES): string {
  const path = `${folder.path}/file`;
  fs.writeFileSync(path, "");
  fs.truncateSync(path, bytes);
  return path;
}

async function remove(path: string): Promise<void> {
  await (await detectRuntime()).files.remove(path);
  assert.equal(fs.lstatSync(path, { throwIfNoEntry: false }), undefined);
}

/** Removes a file that the test has open, but reports it as unused. Returns its final size. */
async function sizeAfterRemoval(path: string, changes: Partial<GradualRemoval>): Promise<number> {
  const descriptor = fs.openSync(path, "r");
  try {
    await removeGradually(path, {
      unlink: () => unlink(path),
      syncParent: async () => {},
      isOnlyDescriptor: () => true,
      ...changes,
    });
    return fs.fstatSync(descriptor).size;
  } finally {
    fs.closeSync(descriptor);
  }
}

const skip = runningRuntime === "bun" ? needsExt4() : "needs Bun";

describe("removing a large file", () => {
  it("truncates a file that nothing else uses", { skip }, async () => {
    using folder = temporaryFolder();
    assert.equal(await sizeAfterRemoval(createFile(folder), {}), 1);
  });

  it("does not truncate a small file", { skip }, async () => {
    using folder = temporaryFolder();
    const path = createFile(folder, LARGE_FILE_BYTES);
    assert.equal(await sizeAfterRemoval(path, {}), LARGE_FILE_BYTES);
  });

  it("does not truncate a file whose name could return after a crash", { skip }, async () => {
    using folder = temporaryFolder();
    const syncParent = () => Promise.reject(new Error("the sync failed"));
    assert.equal(await sizeAfterRemoval(createFile(folder), { syncParent }), BYTES);
  });

  it("reports a failed unlink, and keeps the file whole", { skip }, async () => {
    using folder = temporaryFolder();
    const path = createFile(folder);
    const error = new Error("the unlink failed");
    await assert.rejects(sizeAfterRemoval(path, { unlink: () => Promise.reject(error) }), error);
    assert.equal(fs.statSync(path).size, BYTES);
  });

  it("recognizes the only descriptor of a removed file", { skip }, () => {
    using folder = temporaryFolder();
    const path = createFile(folder);
    const descriptor = fs.openSync(path, "r+");
    fs.unlinkSync(path);
    const isOnly = isOnlyDescriptorOnLinux(descriptor);
    fs.closeSync(descriptor);
    assert.equal(isOnly, true);
  });

  for (const link of [fs.linkSync, fs.symlinkSync]) {
    it(`keeps the file whole if it removes a name from ${link.name}`, { skip }, async () => {
      using folder = temporaryFolder();
      const path = createFile(folder);
      link(path, `${folder.path}/link`);
      await remove(`${folder.path}/link`);
      assert.equal(fs.statSync(path).size, BYTES);
    });
  }

  it("keeps the file whole for a reader in this process", { skip }, async () => {
    using folder = temporaryFolder();
    const path = createFile(folder);
    const descriptor = fs.openSync(path, "r");
    await remove(path);
    const { size } = fs.fstatSync(descriptor);
    fs.closeSync(descriptor);
    assert.equal(size, BYTES);
  });

  it("keeps the file whole for a reader in another process", { skip }, async () => {
    using folder = temporaryFolder();
    const path = createFile(folder);
    const reader = spawn("sh", ["-c", 'exec 3<"$0"; echo open; read line; wc -c <&3', path]);
    await once(reader.stdout, "data");
    const counted = once(reader.stdout, "data");
    await remove(path).finally(() => reader.stdin.end());
    assert.equal(Number(String(await counted)), BYTES);
  });
});
