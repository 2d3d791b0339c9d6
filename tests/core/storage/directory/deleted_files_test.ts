/** FUSE and NFS mounts keep a deleted file under a hidden name while it is open. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { FileError, type FileSystem } from "../../../../src/base/runtime/runtime.ts";
import { unexpectedEntries } from "../../../../src/core/storage/directory/directory_steps.ts";
import { removeTree } from "../../../../src/core/storage/directory/machine_directory.ts";
import { MachineFiles } from "../../../../src/core/storage/directory/machine_files.ts";
import { moveFiles } from "../../../../src/server/repair/rejoin_directory.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

const FUSE = ".fuse_hidden0000000400000001";
const NFS = ".nfs00000000004a1b2c0000001f";
const { files } = await detectRuntime();

function createFiles(path: string, names: readonly string[]): void {
  for (const name of names) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), "");
  }
}

/** A file system on which `remove` does the given thing to the file `name`. */
function withRemoval(name: string, remove: (path: string) => Promise<void>): FileSystem {
  return {
    remove: (path: string) => path.endsWith(name) ? remove(path) : files.remove(path),
    readDirectory: (path: string) => files.readDirectory(path),
    removeDirectory: (path: string) => files.removeDirectory!(path),
  } as FileSystem;
}

describe("the hidden name of a deleted file", () => {
  it("leaves a directory empty, unlike a user's file with a similar name", async () => {
    using folder = temporaryFolder();
    const own = [".fuse_hidden_notes", ".nfsrc"];
    createFiles(folder.path, [FUSE, NFS, `machine_state/${NFS}`, ...own]);
    const names = await files.readDirectory(folder.path);
    assert.deepEqual(await unexpectedEntries(files, folder.path, names), own);
  });

  it("is not a file of the state machine", async () => {
    using folder = temporaryFolder();
    createFiles(folder.path, [`machine_state/files/${FUSE}`]);
    assert.equal(await new MachineFiles(files, folder.path).exist(), false);
  });

  it("is not quarantined", async () => {
    using folder = temporaryFolder();
    createFiles(folder.path, [`log/${NFS}`, "log/segment"]);
    await moveFiles(files, folder.path, { aside: join(folder.path, "aside"), name: "log" });
    assert.deepEqual(readdirSync(join(folder.path, "aside/log")), ["segment"]);
  });

  it("does not fail the removal of a tree while the file is open", async () => {
    const busy = withRemoval(NFS, (path) => Promise.reject(new FileError("EBUSY", path, "busy")));
    const hiding = withRemoval("open", (path) => files.rename(path, join(dirname(path), FUSE)));
    for (const [mount, name, left] of [[busy, NFS, NFS], [hiding, "open", FUSE]] as const) {
      using folder = temporaryFolder();
      createFiles(folder.path, [`tree/inner/${name}`, "tree/inner/other"]);
      await removeTree(mount, `${folder.path}/tree`);
      assert.deepEqual(readdirSync(join(folder.path, "tree/inner")), [left]);
    }
  });

  it("does not excuse another file that remains in a removed tree", async () => {
    using folder = temporaryFolder();
    createFiles(folder.path, ["tree/inner/stays"]);
    const mount = withRemoval("stays", () => Promise.resolve());
    await assert.rejects(removeTree(mount, `${folder.path}/tree`), FileError);
  });
});
