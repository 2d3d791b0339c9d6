/**
 * The `newcomer` file marks a data directory without a node id. For crashes, see
 * crash_points_test.ts.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError } from "../../../../src/base/errors.ts";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import { encodeChecksummed } from "../../../../src/core/storage/checked_message.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { unexpectedNames } from "../../../../src/core/storage/directory/directory_steps.ts";
import {
  readBootstrap,
  writeBootstrap,
} from "../../../../src/core/storage/directory/bootstrap_file.ts";
import { readDirectoryIdentity } from "../../../../src/server/inspection/directory_contents.ts";
import { NewerFormatError } from "../../../../src/core/storage/storage_errors.ts";
import { FORMAT_MAX } from "../../../../src/base/types.ts";
import { encodeStartupState } from "../../../../src/wire/messages/storage_codec.ts";
import { CrashDisk } from "../../../kit/crash_disk.ts";
import { newcomer } from "../../../wire/wire_samples.ts";

const PATH = "/data";
const FILE = `${PATH}/newcomer`;

async function written(): Promise<{ disk: CrashDisk; runtime: Runtime }> {
  const disk = new CrashDisk();
  const runtime = disk.boot("newcomer");
  await runtime.files.makeDirectory(PATH);
  assert.equal(await readBootstrap(runtime, PATH), null);
  await writeBootstrap(runtime.files, PATH, newcomer);
  return { disk, runtime };
}

describe("the `newcomer` file of an uninitialized node", () => {
  it("round-trips, and is rejected with a fix if any byte is damaged", async () => {
    const { disk, runtime } = await written();
    assert.deepEqual(await readBootstrap(runtime, PATH), newcomer);
    const file = await runtime.files.open(FILE, "write");
    for (const [at, byte] of disk.content(FILE)!.entries()) {
      file.write([Uint8Array.of(byte ^ 4)], at);
      await assert.rejects(readBootstrap(runtime, PATH), (error) => {
        assert.ok(error instanceof BadDataError, `byte ${at}: ${error}`);
        assert.match(error.fix.join(), /^remove that file/);
        return true;
      });
      file.write([Uint8Array.of(byte)], at);
    }
  });

  it("is rejected if it has a newer version or an empty instance id", async () => {
    const { runtime } = await written();
    const header = { magic: "newcomer", formatVersion: FORMAT_MAX + 1, generation: 0 };
    const file = await runtime.files.open(FILE, "write");
    file.write([encodeChecksummed(header, encodeStartupState(newcomer))], 0);
    await assert.rejects(readBootstrap(runtime, PATH), NewerFormatError);
    await writeBootstrap(runtime.files, PATH, { ...newcomer, instanceId: "" });
    await assert.rejects(readBootstrap(runtime, PATH), /its instance id is empty/);
  });

  it("is replaced by an identity file with the same instance id", async () => {
    const { runtime } = await written();
    const first = { instanceId: newcomer.instanceId, joinIndex: 7 };
    const directory = await openDataDirectory(runtime, { path: PATH, nodeId: 4, first });
    assert.deepEqual(directory.identity, { ...directory.identity, ...first, born: false });
    assert.equal(await readBootstrap(runtime, PATH), null);
  });

  it("is not reported as an unexpected file in the data directory, but files with similar names are", () => {
    assert.deepEqual(unexpectedNames(["newcomer", "newcomer.new", "lock.1", "lost+found"]), []);
    const others = ["newcomers", "newcomer.txt", "a newcomer", "lost+found2"];
    assert.deepEqual(unexpectedNames(others), others);
  });

  it("makes readDirectoryIdentity report that the node has no id yet", async () => {
    const { runtime } = await written();
    await assert.rejects(readDirectoryIdentity(runtime, PATH), /its node has no id yet/);
  });
});
