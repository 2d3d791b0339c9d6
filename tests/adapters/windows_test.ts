/** Tests the decisions of the code for Windows. `npm run test:platforms` runs it under Wine. */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { baseName, parentDirectory } from "../../src/base/runtime/file_path.ts";
import { FileInUseError } from "../../src/base/runtime/runtime.ts";
import { retryWhileInUse, retryWhileInUseSync } from "../../src/adapters/files/file_in_use.ts";
import { startSystemGroup } from "../../src/cli/host/process/system_group.ts";
import { windowsGroup } from "../../src/cli/host/process/windows_group.ts";

/** Only the synchronous part of `body` sees the platform, so other tests are unaffected. */
function on<Result>(platform: string, body: () => Result): Result {
  const original = Object.getOwnPropertyDescriptor(process, "platform");
  Object.defineProperty(process, "platform", { value: platform, configurable: true });
  try {
    return body();
  } finally {
    if (original === undefined) Reflect.deleteProperty(process, "platform");
    else Object.defineProperty(process, "platform", original);
  }
}

function failing(code: string, times: number): () => void {
  let calls = 0;
  return () => {
    calls += 1;
    if (calls <= times) throw Object.assign(new Error(code), { code });
  };
}

describe("A file that is in use", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-in-use-"));
  const access = { verb: "replace", path: join(folder, "file") } as const;
  writeFileSync(access.path, "");
  after(() => rmSync(folder, { recursive: true }));

  it("is replaced after it was closed", async () => {
    on("win32", () => retryWhileInUseSync(access, failing("EBUSY", 2)));
    const replace = failing("EPERM", 1);
    await on("win32", () => retryWhileInUse(access, () => Promise.resolve(replace())));
  });

  it("delays the removal of its tree", () => {
    const tree = { verb: "remove", path: folder, isTree: true } as const;
    const remove = () => retryWhileInUseSync({ ...tree, waitMsMax: 1 }, failing("EPERM", 9));
    assert.throws(() => on("win32", remove), FileInUseError);
    on("win32", () => retryWhileInUseSync(tree, failing("EPERM", 1)));
  });

  it("causes a FileInUseError after the time limit", () => {
    const replace = () => retryWhileInUseSync({ ...access, waitMsMax: 1 }, failing("EPERM", 9));
    assert.throws(() => on("win32", replace), FileInUseError);
  });

  it("is not assumed for a directory, a read-only file or another system", () => {
    mkdirSync(join(folder, "directory"));
    writeFileSync(join(folder, "read-only"), "", { mode: 0o400 });
    const cases = { "directory": "win32", "read-only": "win32", "file": "linux" };
    for (const [name, platform] of Object.entries(cases)) {
      const path = join(folder, name);
      const remove = () => retryWhileInUseSync({ verb: "remove", path }, failing("EPERM", 1));
      assert.throws(() => on(platform, remove), { code: "EPERM" }, name);
    }
  });
});

describe("A command on Windows", () => {
  it("cannot be a batch file", async () => {
    const options = { command: ["job.CMD"], environment: {}, input: new Uint8Array() };
    const inheritance = { ignoresHangup: false, descriptors: [] };
    const { ended } = on("win32", () => startSystemGroup(options, inheritance));
    await assert.rejects(ended, { code: "EINVAL", message: /cmd \/c job\.CMD/ });
  });

  it("is not killed after it has exited, or for a harmless signal", () => {
    for (const [exitCode, signal] of [[0, "SIGKILL"], [null, "SIGWINCH"]] as const) {
      const child = { pid: -1, exitCode, signalCode: null, kill: () => assert.fail(signal) };
      const group = windowsGroup(child as unknown as ChildProcess, Promise.resolve(0));
      group.signal(signal);
      assert.equal(group.id, "");
    }
  });
});

describe("A path", () => {
  it("has backslashes and drives only on Windows", () => {
    const parents = {
      "C:\\data\\1/log": "C:/data/1",
      "C:\\data": "C:/",
      "C:/": "C:/",
      "\\\\server\\share\\data": "//server/share/",
      "//server/share/": "//server/share/",
      "data\\1\\": "data",
    };
    for (const [path, parent] of Object.entries(parents)) {
      assert.equal(on("win32", () => parentDirectory(path)), parent);
    }
    const split = () => [parentDirectory("a\\b"), baseName("a\\b")];
    assert.deepEqual(on("win32", split), ["a", "b"]);
    assert.deepEqual(on("linux", split), [".", "a\\b"]);
  });
});
