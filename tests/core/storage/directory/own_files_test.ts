/** No command deletes files that a node did not create. */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { deleteQuarantinedData } from "../../../../src/server/repair/quarantine.ts";
import { resetDevelopmentDirectory } from "../../../../src/server/node/options/development_mode.ts";
import {
  LocalCluster,
  type LocalClusterOptions,
} from "../../../../src/cli/commands/demo/local_cluster.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

const RELEASE = fileURLToPath(new URL("../../../testdata/formats/release-0.6.0", import.meta.url));
const SEGMENT = "log/00000000000000000001.segment";
const runtime = await detectRuntime();

function copyNode(name: "typed" | "key_value", path: string): void {
  cpSync(join(RELEASE, name), path, { recursive: true });
}

/** Returns a function that checks that the files are unchanged. */
function addUserFiles(path: string, names: readonly string[]): () => void {
  for (const name of names) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), name);
  }
  return () => assert.deepEqual(names.map((name) => readFileSync(join(path, name), "utf8")), names);
}

/** Opens the directory and its log. Returns true if that has created a new node. */
async function opensAsNew(path: string): Promise<boolean> {
  const segmentBytes = 64 * 1024;
  const directory = await openDataDirectory(runtime, { path, nodeId: 1, segmentBytes });
  await directory.openLog({ segmentBytes }).then((log) => log.close()).finally(() =>
    directory.close()
  );
  return directory.isNew;
}

describe("the reset of a development server", () => {
  for (const identity of ["intact", "damaged"]) {
    it(`deletes only the server's files, if its identity is ${identity}`, async () => {
      using folder = temporaryFolder();
      copyNode("typed", folder.path);
      writeFileSync(join(folder.path, "development"), "");
      if (identity === "damaged") writeFileSync(join(folder.path, "identity"), "");
      const names = [
        "app.ts",
        "lock.txt",
        "production/identity",
        "snapshots/my.snapshot",
        "spare/a",
      ];
      const assertKept = addUserFiles(folder.path, names);
      await resetDevelopmentDirectory(runtime, folder.path);
      for (const name of [SEGMENT, "write_hash"]) assert.ok(!existsSync(join(folder.path, name)));
      assert.equal(await opensAsNew(folder.path), true);
      assertKept();
    });
  }

  for (const name of ["development", "development/notes"]) {
    it(`keeps a real node that has the user's file ${name}`, async () => {
      using folder = temporaryFolder();
      copyNode("typed", folder.path);
      addUserFiles(folder.path, [name]);
      await resetDevelopmentDirectory(runtime, folder.path);
      assert.equal(await opensAsNew(folder.path), false);
    });
  }

  it("needs more proof than an empty file with the marker's name", async () => {
    using folder = temporaryFolder();
    writeFileSync(join(folder.path, "development"), "");
    const assertKept = addUserFiles(folder.path, ["identity", "log/app.log", "machine_state/a"]);
    await resetDevelopmentDirectory(runtime, folder.path);
    assertKept();
  });
});

describe("a new node", () => {
  const markers = ["development/notes", "creating"];
  for (const name of ["machine_state", "machine_state/lathe.json", ...markers]) {
    it(`refuses a directory with the user's file ${name}`, async () => {
      using folder = temporaryFolder();
      addUserFiles(folder.path, [name]);
      await assert.rejects(opensAsNew(folder.path), { code: "bad_data" });
    });
  }

  it("accepts the volume of an earlier persistent state machine", async () => {
    using folder = temporaryFolder();
    cpSync(join(RELEASE, "sql/machine_state"), join(folder.path, "machine_state"), {
      recursive: true,
    });
    assert.equal(await opensAsNew(folder.path), true);
  });

  it("keeps the user's files when it repeats an interrupted creation", async () => {
    using folder = temporaryFolder();
    writeFileSync(join(folder.path, "creating"), "");
    const assertKept = addUserFiles(folder.path, ["snapshots/photo.png"]);
    await opensAsNew(folder.path);
    assertKept();
  });
});

it("keeps a backup that the user has saved among quarantined snapshots", async () => {
  using folder = temporaryFolder();
  copyNode("key_value", folder.path);
  const assertKept = addUserFiles(folder.path, ["snapshots/my.snapshot"]);
  await deleteQuarantinedData(runtime.files, folder.path);
  assert.ok(!existsSync(join(folder.path, "log")));
  assertKept();
});

describe("the node that a demo adds", () => {
  function addSecondNode(directory: string): Promise<unknown> {
    copyNode("key_value", join(directory, "1"));
    const options = { host: { onExit: () => {} }, runtime, directory, addresses: ["host:1"] };
    return new LocalCluster(options as unknown as LocalClusterOptions).add("host:2");
  }

  it("replaces a node of the same demo", async () => {
    using folder = temporaryFolder();
    copyNode("key_value", join(folder.path, "2"));
    await addSecondNode(folder.path);
    assert.equal(await opensAsNew(join(folder.path, "2")), true);
  });

  it("keeps a node of another cluster", async () => {
    using folder = temporaryFolder();
    copyNode("typed", join(folder.path, "2"));
    await assert.rejects(addSecondNode(folder.path), { exit: 10 });
    assert.equal(await opensAsNew(join(folder.path, "2")), false);
  });

  it("keeps a folder of the user", async () => {
    using folder = temporaryFolder();
    const assertKept = addUserFiles(folder.path, ["2/chapter.md"]);
    await assert.rejects(addSecondNode(folder.path), { code: "bad_data" });
    assertKept();
  });
});
