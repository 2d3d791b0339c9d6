/** Tests the removal of large files, with Linux's real leases. The files are sparse. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import * as fs from "node:fs";
import { unlink } from "node:fs/promises";
import { describe, it } from "node:test";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import {
  LARGE_FILE_BYTES,
  removeGradually,
  STEP_BYTES,
} from "../../../src/adapters/files/gradual_removal.ts";
import {
  type SystemFileCalls,
  SystemFileSystem,
  writeVectored,
} from "../../../src/adapters/files/system_files.ts";
import { loadFunction } from "../../../src/adapters/foreign.ts";
import { isOnlyDescriptorOnLinux } from "../../../src/adapters/process/system_calls.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { needsExt4, needsTool } from "../../kit/tools.ts";

/** The last step leaves 5 bytes. */
const BYTES = LARGE_FILE_BYTES + STEP_BYTES + 5;
const O_PATH = 0o10000000;
const F_SETSIG = 10;
const F_GETSIG = 11;
const F_SETLEASE = 1024;
const F_RDLCK = 0;
const SIGURG = 23;

const fcntl = (...args: number[]) => loadFunction("fcntl", ["i32", "i32", "i32"])!(...args);

/** `size` also works after the removal. It uses O_PATH, which a lease does not count as open. */
function largeFile(bytes = BYTES) {
  const folder = temporaryFolder();
  const path = `${folder.path}/file`;
  fs.writeFileSync(path, "");
  fs.truncateSync(path, bytes);
  const descriptors = [fs.openSync(path, O_PATH)];
  return {
    path,
    size: () => fs.fstatSync(descriptors[0]!).size,
    open(flags: string): number {
      descriptors.push(fs.openSync(path, flags));
      return descriptors.at(-1)!;
    },
    [Symbol.dispose]() {
      for (const descriptor of descriptors) fs.closeSync(descriptor);
      folder[Symbol.dispose]();
    },
  };
}

async function remove(path: string): Promise<void> {
  await (await detectRuntime()).files.remove(path);
  assert.equal(fs.lstatSync(path, { throwIfNoEntry: false }), undefined);
}

function filesWith(calls: Partial<SystemFileCalls>): SystemFileSystem {
  const loadKernelLock = () => null;
  return new SystemFileSystem({ writeParts: writeVectored, loadKernelLock, ...calls });
}

const skip = needsExt4();
const unusedFile = { syncParent: async () => {}, isOnlyDescriptor: () => true };

describe("removing a large file", () => {
  it("truncates a file that nothing else uses", { skip }, async () => {
    using file = largeFile();
    await remove(file.path);
    assert.equal(file.size(), 5);
  });

  it("closes the file", { skip }, async () => {
    using file = largeFile();
    let link = "";
    const isOnlyDescriptor = (descriptor: number) => {
      link = `/proc/self/fd/${descriptor}`;
      return true;
    };
    await filesWith({ isOnlyDescriptor }).remove(file.path);
    assert.notEqual(link, "");
    assert.ok(!fs.existsSync(link) || !fs.readlinkSync(link).startsWith(file.path));
  });

  it("does not truncate a small file", { skip }, async () => {
    using file = largeFile(LARGE_FILE_BYTES);
    await remove(file.path);
    assert.equal(file.size(), LARGE_FILE_BYTES);
  });

  it("reports a failed directory sync, and keeps the file intact", { skip }, async () => {
    using file = largeFile();
    const files = filesWith({
      isOnlyDescriptor: () => true,
      sync: (_, done) => done(Object.assign(new Error("fsync"), { code: "EIO" })),
    });
    await assert.rejects(files.remove(file.path), { code: "EIO" });
    assert.equal(file.size(), BYTES);
  });

  it("reports a failed unlink, and keeps the file intact", { skip }, async () => {
    using file = largeFile();
    const error = new Error("the unlink failed");
    const removal = { ...unusedFile, unlink: () => Promise.reject(error) };
    await assert.rejects(removeGradually(file.path, removal), error);
    assert.equal(file.size(), BYTES);
  });

  for (const link of [fs.linkSync, fs.symlinkSync]) {
    it(`does not open the file if it removes a name from ${link.name}`, { skip }, async () => {
      using file = largeFile();
      link(file.path, `${file.path}.link`);
      // The sync follows only if the file was opened.
      const files = filesWith({ isOnlyDescriptor: () => true, sync: () => assert.fail("synced") });
      await files.remove(`${file.path}.link`);
      assert.equal(file.size(), BYTES);
    });
  }

  it("keeps a file intact that gains a name during the removal", { skip }, async () => {
    using file = largeFile();
    const linkAndUnlink = () => {
      fs.linkSync(file.path, `${file.path}.link`);
      return unlink(file.path);
    };
    await removeGradually(file.path, { ...unusedFile, unlink: linkAndUnlink });
    assert.equal(file.size(), BYTES);
  });

  it("keeps the file intact for a reader in this process", { skip }, async () => {
    using file = largeFile();
    file.open("r");
    await remove(file.path);
    assert.equal(file.size(), BYTES);
  });

  it(
    "keeps the file intact for a reader in another process",
    { skip: skip || needsTool("wc") },
    async () => {
      using file = largeFile();
      const reader = spawn("sh", ["-c", 'exec 3<"$0"; echo open; read line; wc -c <&3', file.path]);
      await once(reader.stdout, "data");
      const counted = once(reader.stdout, "data");
      await remove(file.path).finally(() => reader.stdin.end());
      assert.equal(Number(String(await counted)), BYTES);
    },
  );

  it("does not wait until another lease on the file ends", { skip }, async () => {
    using file = largeFile();
    const holder = file.open("r");
    assert.equal(fcntl(holder, F_SETSIG, SIGURG), 0);
    assert.equal(fcntl(holder, F_SETLEASE, F_RDLCK), 0);
    const files = filesWith({ isOnlyDescriptor: () => true, sync: () => assert.fail("synced") });
    await files.remove(file.path);
    assert.equal(file.size(), BYTES);
  });

  it("takes its lease with a signal that does not end the process", { skip }, () => {
    using file = largeFile();
    // The refused lease leaves the signal set. A released lease would reset it.
    file.open("r");
    const descriptor = file.open("r+");
    assert.equal(isOnlyDescriptorOnLinux(descriptor), false);
    assert.equal(fcntl(descriptor, F_GETSIG, 0), SIGURG);
  });
});
