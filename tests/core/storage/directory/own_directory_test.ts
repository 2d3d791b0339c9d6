/** Detects that the data directory was removed or replaced while the node runs. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { readIdentity } from "../../../../src/core/storage/directory/identity_file.ts";
import { OwnDirectory } from "../../../../src/core/storage/directory/own_directory.ts";
import { LostDirectoryError } from "../../../../src/core/storage/storage_errors.ts";
import { fileWith, wrapFiles } from "../../../kit/altered_runtime.ts";
import { MemoryFiles } from "../memory_files.ts";

const SEGMENT_BYTES = 65_536;

/** Two data directories on a file system that has no file identity (inode numbers). */
async function twoDirectories(): Promise<MemoryFiles> {
  const files = new MemoryFiles();
  // Share one random source, so that the instance ids differ.
  const { runtime } = files;
  for (const [nodeId, path] of [[1, "/data"], [2, "/other"]] as const) {
    const options = { path, nodeId, segmentBytes: SEGMENT_BYTES };
    await (await openDataDirectory(runtime, options)).close();
  }
  return files;
}

/** Records the changes that the directory reports, in order. */
function recordLosses(directory: OwnDirectory): (string | null)[] {
  const losses: (string | null)[] = [];
  directory.changed = (loss) => losses.push(loss);
  return losses;
}

describe("OwnDirectory", () => {
  it("passes the options of open to the file system", async () => {
    const files = await twoDirectories();
    let received: unknown;
    const open = (path: string, mode: "write", options: unknown) => {
      received = options;
      return files.open(path, mode);
    };
    const altered = { ...files.runtime, files: Object.assign(Object.create(files), { open }) };
    const { runtime } = new OwnDirectory(altered, "/data", "instance");
    await runtime.files.open("/data/identity", "write", { mustExist: true });
    assert.deepEqual(received, { mustExist: true });
  });

  it("compares instance ids if the file system has no file identity", async () => {
    const files = await twoDirectories();
    const directory = await openDataDirectory(files.runtime, { path: "/data", nodeId: 1 });
    const hardState = await directory.openHardState();
    const own = files.contents.get("/data/identity")!;
    files.contents.set("/data/identity", files.contents.get("/other/identity")!);
    await assert.rejects(
      directory.saveIdentity(directory.identity),
      /was replaced by another directory/,
    );
    assert.ok(!files.contents.has("/data/identity.new"), "nothing was written");
    files.contents.set("/data/identity", own);
    await directory.saveIdentity(directory.identity);
    await hardState.close();
    await directory.close();
  });

  it("still opens and writes the data directory on a system where the inode check (isInPlace) always fails, by comparing instance ids", async () => {
    const { runtime } = await twoDirectories();
    // Simulates a system where stat and fstat return different inode numbers.
    const files = wrapFiles(
      runtime.files,
      (file) => fileWith(file, { isInPlace: async () => false }),
    );
    const directory = await openDataDirectory({ ...runtime, files }, { path: "/data", nodeId: 1 });
    const hardState = await directory.openHardState();
    await directory.saveIdentity(directory.identity);
    await hardState.close();
    await directory.close();
  });

  it("reports the data directory as lost if it is removed between the check and the file operation", async () => {
    const files = await twoDirectories();
    let isInPlace = true;
    const { runtime } = files;
    const remove = (path: string): Promise<void> => {
      isInPlace = false;
      files.contents.delete("/data/identity");
      return Promise.reject(new FileError("ENOENT", path, `No file "${path}"`));
    };
    const altered = { ...runtime, files: Object.assign(Object.create(files), { remove }) };
    const directory = new OwnDirectory(altered, "/data", "instance");
    directory.hold({ isInPlace: async () => isInPlace });
    const losses = recordLosses(directory);
    await assert.rejects(directory.runtime.files.remove("/data/log/1"), LostDirectoryError);
    assert.equal(losses.length, 1);
    assert.match(losses[0]!, /^the data directory "\/data" was removed or renamed/);
  });

  it("detects at the next check that another directory was copied over it", async () => {
    const files = await twoDirectories();
    const directory = await openDataDirectory(files.runtime, { path: "/data", nodeId: 1 });
    const own = new OwnDirectory(files.runtime, "/data", directory.identity.instanceId);
    // Copying file by file keeps the inode of each file.
    own.hold({ isInPlace: async () => true });
    const losses = recordLosses(own);
    const before = files.contents.get("/data/identity")!;
    await own.look();
    assert.deepEqual(losses, []);
    files.contents.set("/data/identity", files.contents.get("/other/identity")!);
    await own.look();
    assert.match(losses[0] ?? "", /was replaced by another directory/);
    files.contents.set("/data/identity", before);
    await own.look();
    assert.equal(losses[1], null);
    await directory.close();
  });

  it("rereads the identity file only if the file's metadata has changed or a file held open in the directory was moved", async () => {
    const files = await twoDirectories();
    const { instanceId } = await readIdentity(files.runtime, "/data");
    let [stamp, isInPlace, reads] = ["first", true, 0];
    const counting = wrapFiles(files.runtime.files, (file) => {
      reads += 1;
      return file;
    });
    const stamped = Object.assign(Object.create(counting), { stamp: async () => stamp });
    const own = new OwnDirectory({ ...files.runtime, files: stamped }, "/data", instanceId);
    own.hold({ isInPlace: async () => isInPlace });
    for (let look = 0; look < 3; look += 1) assert.equal(await own.look(), null);
    assert.equal(reads, 1);
    isInPlace = false;
    assert.match(await own.look() ?? "", /was replaced/);
    isInPlace = true;
    assert.equal(await own.look(), null);
    files.contents.set("/data/identity", files.contents.get("/other/identity")!);
    stamp = "second";
    for (let look = 0; look < 2; look += 1) assert.match(await own.look() ?? "", /was replaced/);
  });

  it("still reports the data directory as replaced if an older check finishes late and finds it in place", async () => {
    const files = await twoDirectories();
    const answers: ((isInPlace: boolean) => void)[] = [];
    const directory = new OwnDirectory(files.runtime, "/data", "another instance");
    directory.hold({ isInPlace: () => new Promise((resolve) => answers.push(resolve)) });
    const losses = recordLosses(directory);
    const [early, late] = [directory.look(), directory.look()];
    answers[1]!(false);
    await late;
    answers[0]!(true);
    assert.match(await early ?? "", /was replaced/);
    assert.equal(losses.length, 1);
  });
});
