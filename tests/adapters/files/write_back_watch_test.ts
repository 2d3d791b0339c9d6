/** Tests the detection of failed write-backs with the real system call. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { tracksErrorsPerDescriptor } from "../../../src/adapters/files/write_back_watch.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { needsExt4 } from "../../kit/tools.ts";

describe("a watch for failed write-backs", () => {
  it("is not trusted on an old kernel or on gVisor", () => {
    const releases = ["4.4.0", "4.19.0-gvisor", "3.10.0-1160.el7", "4.18.0-553.el8", "6.1.0-18"];
    assert.deepEqual(releases.map(tracksErrorsPerDescriptor), [false, false, false, true, true]);
  });

  const skip = needsExt4();
  it("exists on ext4, and reports nothing for unsynced pages", { skip }, async () => {
    using folder = temporaryFolder();
    const file = await (await detectRuntime()).files.open(`${folder.path}/file`, "create");
    const watch = await file.watchWriteBacks!();
    file.write([new Uint8Array(8192)], 0);
    assert.equal(watch!.takeFailure(), null);
    await Promise.all([watch!.close(), file.close()]);
  });
});
