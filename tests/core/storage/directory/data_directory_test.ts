import assert from "node:assert/strict";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { describe, it } from "node:test";
import { libraryText } from "../../../../src/base/advice.ts";
import {
  DAMAGED_DIRECTORY_FIX,
  DAMAGED_IDENTITY_FIX,
} from "../../../../src/core/storage/storage_advice.ts";
import { BadDataError, DeniedError } from "../../../../src/base/errors.ts";
import { crc32 } from "../../../../src/base/crypto/checksum.ts";
import { FileError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { readMembership } from "../../../../src/core/storage/directory/identity_file.ts";
import { FORMAT_MAX } from "../../../../src/base/types.ts";
import { createRealDirectory, type RealDirectory } from "../real_log_directory.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { SAMPLE_IDENTITY } from "../sample_identity.ts";
import { appendTestEntries } from "../log/append_durably.ts";
import { saveHardState } from "./save_hard_state.ts";
import { rejectionOf } from "../../../kit/rejection_of.ts";

const SEGMENT_BYTES = 64 * 1024;
const INSTANCE_ID = "0123456789abcdef0123456789abcdef";

async function withDirectory(body: (temp: RealDirectory) => Promise<void>): Promise<void> {
  const temp = await createRealDirectory();
  try {
    await body(temp);
  } finally {
    await temp.dispose();
  }
}

function optionsOf(temp: RealDirectory, nodeId = 1) {
  return { path: `${temp.path}/a/data`, nodeId, clusterName: "blue", segmentBytes: SEGMENT_BYTES };
}

describe("openDataDirectory", () => {
  it("succeeds if parent directories do not support sync", () =>
    withDirectory(async (temp) => {
      const { files } = temp.runtime;
      const options = optionsOf(temp);
      for (const code of ["EINVAL", "EROFS", "EACCES", "EPERM", "EIO"]) {
        const syncDirectory = async (path: string): Promise<void> => {
          if (options.path.startsWith(`${path}/`)) throw new FileError(code, path, `No: ${code}`);
          await files.syncDirectory(path);
        };
        const runtime: Runtime = {
          ...temp.runtime,
          files: Object.assign(Object.create(files), { syncDirectory }),
        };
        const opening = openDataDirectory(runtime, options);
        if (code === "EIO") await assert.rejects(opening, { code });
        else await (await opening).close();
        await rm(options.path, { recursive: true });
      }
    }));

  it("creates all files and reopens them", () =>
    withDirectory(async (temp) => {
      const directory = await openDataDirectory(temp.runtime, optionsOf(temp, 7));
      assert.equal(directory.isNew, true);
      const { identity } = directory;
      assert.match(identity.instanceId, /^[0-9a-f]{32}$/);
      const { instanceId } = identity;
      assert.deepEqual(identity, {
        ...SAMPLE_IDENTITY,
        clusterId: "",
        clusterName: "blue",
        nodeId: 7,
        instanceId,
        born: false,
      });
      const members = [{ id: 7, address: "127.0.0.1:7000", instanceId }];
      const clusterId = INSTANCE_ID;
      await directory.saveIdentity({ ...identity, clusterId, born: true, members });
      const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
      await appendTestEntries(log, { firstIndex: 1, count: 1, term: 1 });
      await log.close();
      await saveHardState(directory, { currentTerm: 1, votedFor: 7 });
      await directory.close();

      const again = await openDataDirectory(temp.runtime, optionsOf(temp, 7));
      assert.equal(again.isNew, false);
      assert.deepEqual(again.identity, { ...identity, clusterId, born: true, members });
      const reopened = await again.openLog();
      assert.equal(reopened.lastIndex, 1);
      await reopened.close();
      assert.equal((await again.openHardState()).state.votedFor, 7);
      const names = await temp.runtime.files.readDirectory(again.path);
      assert.deepEqual(
        names.filter((name) => !name.startsWith("lock")),
        ["hard_state", "identity", "log", "snapshots", "spare"],
      );
      await again.close();
    }));

  it("readMembership returns the cluster and address only after initialization", () =>
    withDirectory(async (temp) => {
      const options = optionsOf(temp, 7);
      assert.equal(await readMembership(temp.runtime, options.path), null);
      const directory = await openDataDirectory(temp.runtime, options);
      const { identity } = directory;
      const { instanceId } = identity;
      const members = [
        { id: 6, address: "127.0.0.1:6000", instanceId: INSTANCE_ID },
        { id: 7, address: "127.0.0.1:7000", instanceId },
      ];
      await directory.saveIdentity({ ...identity, members });
      assert.equal(await readMembership(temp.runtime, options.path), null);
      await directory.saveIdentity({ ...identity, clusterId: INSTANCE_ID, born: true, members });
      const known = { clusterId: INSTANCE_ID, clusterName: "blue", address: "127.0.0.1:7000" };
      assert.deepEqual(await readMembership(temp.runtime, options.path), known);
      assert.equal(await readMembership(temp.runtime, `${options.path}/identity`), null);
      await directory.close();
    }));

  it("rejects a locked directory and names the process that holds the lock", () =>
    withDirectory(async (temp) => {
      const first = await openDataDirectory(temp.runtime, optionsOf(temp));
      const error = await rejectionOf(
        openDataDirectory(temp.runtime, optionsOf(temp)),
        BadDataError,
      );
      assert.match(error.message, /locked by process \d+$/);
      assert.match(error.fix[0]!, /^another node in this process .*: await its stop/);
      await first.close();
      await (await openDataDirectory(temp.runtime, optionsOf(temp))).close();
    }));

  it("rejects a different node id or cluster name and reports both values", () =>
    withDirectory(async (temp) => {
      const options = optionsOf(temp, 2);
      await (await openDataDirectory(temp.runtime, options)).close();
      await assert.rejects(openDataDirectory(temp.runtime, { ...options, nodeId: 3 }), {
        name: DeniedError.name,
        message: `Cannot use "${options.path}" for node 3: it belongs to node 2`,
      });
      await assert.rejects(
        openDataDirectory(temp.runtime, { ...options, clusterName: "green" }),
        {
          name: DeniedError.name,
          message: `Cannot use "${options.path}" for cluster "green": ` +
            `it belongs to cluster "blue"`,
        },
      );
      const { path, nodeId } = options;
      await (await openDataDirectory(temp.runtime, { path, nodeId })).close();
    }));

  it("rejects a directory with unrelated files and does not change it", () =>
    withDirectory(async (temp) => {
      const { path } = optionsOf(temp);
      await mkdir(path, { recursive: true });
      await writeFile(`${path}/letter.txt`, "Dear");
      const error = await rejectionOf(
        openDataDirectory(temp.runtime, optionsOf(temp)),
        BadDataError,
      );
      assert.match(error.message, /not empty \(it contains "letter.txt"\)$/);
      assert.deepEqual(await temp.runtime.files.readDirectory(path), ["letter.txt"]);
      await rm(`${path}/letter.txt`);
      await mkdir(`${path}/member/snap`, { recursive: true });
      await writeFile(`${path}/member/snap/db`, "");
      await assert.rejects(
        openDataDirectory(temp.runtime, optionsOf(temp)),
        /an etcd data directory/,
      );
      await rm(`${path}/member`, { recursive: true });
      await mkdir(`${path}/lost+found`);
      await writeFile(`${path}/black_box`, "");
      await (await openDataDirectory(temp.runtime, optionsOf(temp))).close();
    }));

  it("never recreates a missing identity, hard state or log", async () => {
    for (const part of ["identity", "hard_state", "log"]) {
      await withDirectory(async (temp) => {
        const options = optionsOf(temp);
        await (await openDataDirectory(temp.runtime, options)).close();
        const words = part === "identity" ? DAMAGED_IDENTITY_FIX : DAMAGED_DIRECTORY_FIX;
        const fix = words.map(libraryText);
        const name = part === "log" ? "log/00000000000000000001.segment" : part;
        await rm(`${options.path}/${name}`);
        const open = async (): Promise<void> => {
          const directory = await openDataDirectory(temp.runtime, options);
          try {
            await (await directory.openHardState()).close();
            await (await directory.openLog()).close();
          } finally {
            await directory.close();
          }
        };
        await assert.rejects(open(), { name: "BadDataError", fix });
        await assert.rejects(open(), { name: "BadDataError", fix });
      });
    }
  });

  it("rejects an identity file with any byte damaged", () =>
    withDirectory(async (temp) => {
      const options = optionsOf(temp);
      await (await openDataDirectory(temp.runtime, options)).close();
      const file = `${options.path}/identity`;
      const bytes = new Uint8Array(await readFile(file));
      for (const offset of sliceOf([...bytes.keys()], { oneIn: 7 })) {
        const damaged = bytes.slice();
        damaged[offset]! ^= 0x04;
        await writeFile(file, damaged);
        await assert.rejects(openDataDirectory(temp.runtime, options), {
          name: "BadDataError",
          fix: DAMAGED_IDENTITY_FIX.map(libraryText),
        });
      }
      await writeFile(file, bytes);
      await (await openDataDirectory(temp.runtime, options)).close();
    }));

  it("refuses a newer format, and names both versions", () =>
    withDirectory(async (temp) => {
      const options = optionsOf(temp);
      await (await openDataDirectory(temp.runtime, options)).close();
      const file = `${options.path}/identity`;
      const bytes = new Uint8Array(await readFile(file));
      const view = new DataView(bytes.buffer);
      view.setUint32(8, FORMAT_MAX + 1, true);
      view.setUint32(28, crc32(bytes.subarray(0, 28)), true);
      await writeFile(file, bytes);
      const error = await rejectionOf(openDataDirectory(temp.runtime, options), BadDataError);
      const known = `format version is ${
        FORMAT_MAX + 1
      }, but this program supports only versions up to ${FORMAT_MAX}`;
      assert.ok(error.message.endsWith(known), error.message);
    }));
});
