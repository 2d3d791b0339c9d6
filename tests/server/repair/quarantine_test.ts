/** Automatic quarantine of old files, and its retention. For crashes, see crash_points_test.ts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { QUARANTINES_MAX } from "../../../src/base/limits.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import { createMarkerFile } from "../../../src/core/storage/directory/directory_steps.ts";
import { readIdentity, writeIdentity } from "../../../src/core/storage/directory/identity_file.ts";
import { readBootstrap } from "../../../src/core/storage/directory/bootstrap_file.ts";
import { beginQuarantine, findQuarantines } from "../../../src/server/repair/quarantine.ts";
import { rejoinDirectory } from "../../../src/server/repair/rejoin_directory.ts";
import { NewerFormatError } from "../../../src/core/storage/storage_errors.ts";
import { encodeChecksummed } from "../../../src/core/storage/checked_message.ts";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import { CrashDisk } from "../../kit/crash_disk.ts";
import {
  ALL_FILES,
  becomeMember,
  DIRECTORY,
  filesIn,
  quarantine,
} from "./bootstrap_crash_operations.ts";

const { path } = DIRECTORY;

function boot(): Runtime {
  return new CrashDisk().boot("old files");
}

/** Creates a member's directory and quarantines it at `atMs`. Returns the quarantine folder. */
async function retire(runtime: Runtime, atMs: number, isDamaged = false): Promise<string> {
  await becomeMember(runtime, isDamaged);
  return await quarantine(runtime, atMs);
}

async function folders({ files }: Runtime): Promise<string[]> {
  const names = await files.readDirectory(path);
  return names.filter((name) => name.startsWith("replaced-")).map((name) => `${path}/${name}`);
}

describe("resetToJoiner", () => {
  it("moves all files to a quarantine folder, marks the old identity as removed, and remembers the cluster id", async () => {
    const runtime = boot();
    const instanceId = await becomeMember(runtime);
    const aside = await quarantine(runtime, 5, "removed");
    assert.deepEqual(await findQuarantines(runtime.files, path), [
      { name: `replaced-${instanceId}`, reason: "removed", atMs: 5, hasIdentity: true },
    ]);
    assert.deepEqual([await filesIn(runtime, aside), await filesIn(runtime, path)], [
      ALL_FILES,
      [],
    ]);
    const { removed, clusterId } = await readIdentity(runtime, aside);
    const newcomer = (await readBootstrap(runtime, path))!;
    assert.deepEqual([removed, newcomer.knownClusterId], [true, clusterId]);
    assert.notEqual(newcomer.instanceId, instanceId);
  });

  it("uses a separate quarantine folder for each of two resets, even if the identity file is damaged in the same way both times", async () => {
    const runtime = boot();
    assert.notEqual(await retire(runtime, 1, true), await retire(runtime, 2, true));
  });

  it("lets the node become a member again even if an earlier rejoin was interrupted", async () => {
    const runtime = boot();
    await becomeMember(runtime);
    await createMarkerFile(runtime.files, path, "rejoining");
    await quarantine(runtime, 1);
    await becomeMember(runtime);
  });

  it("changes nothing if the identity has a newer format", async () => {
    const runtime = boot();
    await becomeMember(runtime);
    const header = { magic: "identity", formatVersion: FORMAT_MAX + 1, generation: 0 };
    const file = await runtime.files.open(`${path}/identity`, "write");
    file.write([encodeChecksummed(header, new Uint8Array(8))], 0);
    await assert.rejects(quarantine(runtime, 1), NewerFormatError);
    assert.deepEqual([await filesIn(runtime, path), await folders(runtime)], [ALL_FILES, []]);
  });
});

describe("retention of quarantined files", () => {
  it("keeps only the newest quarantine folders, and always the one just created, even if the clock went back", async () => {
    const runtime = boot();
    const made: string[] = [];
    for (const atMs of [8, 9, 10, 11, 1]) made.push(await retire(runtime, atMs, atMs % 2 === 0));
    assert.deepEqual(new Set(await folders(runtime)), new Set(made.slice(-QUARANTINES_MAX)));
    for (const folder of await folders(runtime)) {
      assert.deepEqual(await filesIn(runtime, folder), ALL_FILES);
    }
  });

  it("prefers to delete folders of nodes that never finished initialization", async () => {
    const runtime = boot();
    const kept = await retire(runtime, 1);
    for (const atMs of [2, 3, 4]) {
      await becomeMember(runtime);
      await writeIdentity(runtime, path, { ...await readIdentity(runtime, path), born: false });
      await quarantine(runtime, atMs, "removed");
    }
    const left = await folders(runtime);
    assert.deepEqual([left.includes(kept), left.length], [true, QUARANTINES_MAX]);
  });

  it("never deletes the folder set aside by a manual rejoin, or files that an operator added to a quarantine folder", async () => {
    const runtime = boot();
    await becomeMember(runtime);
    const { asidePath } = await rejoinDirectory(runtime, { ...DIRECTORY, isNeeded: true });
    await writeIdentity(runtime, path, { ...await readIdentity(runtime, path), born: true });
    const first = await quarantine(runtime, 1);
    await createMarkerFile(runtime.files, first, "notes.txt");
    await runtime.files.makeDirectory(`${first}/log/copy`);
    for (const atMs of [2, 3, 4]) await retire(runtime, atMs);
    assert.deepEqual(await filesIn(runtime, asidePath), ALL_FILES);
    assert.deepEqual(await runtime.files.readDirectory(first), ["log", "notes.txt"]);
    assert.deepEqual(await runtime.files.readDirectory(`${first}/log`), ["copy"]);
  });

  it("works on a file system that cannot remove directories", async () => {
    const whole = boot();
    const { removeDirectory: _, ...files } = whole.files;
    const runtime = { ...whole, files };
    for (const atMs of [1, 2, 3, 4, 5]) await retire(runtime, atMs, true);
    const left = await Promise.all((await folders(runtime)).map((one) => filesIn(runtime, one)));
    assert.deepEqual(left.filter(({ length }) => length > 0), [ALL_FILES, ALL_FILES]);
  });

  it("keeps `damaged` as the recorded reason if an interrupted quarantine is resumed with another reason", async () => {
    const runtime = boot();
    await runtime.files.makeDirectory(path);
    const name = "replaced-1";
    for (const [reason, atMs] of [["damaged", 9], ["damaged", 10], ["removed", 11]] as const) {
      const clock = { ...runtime.clock, wallMs: () => atMs };
      await beginQuarantine({ ...runtime, clock }, path, { name, reason });
    }
    assert.deepEqual(await findQuarantines(runtime.files, path), [
      { name, reason: "damaged", atMs: 11, hasIdentity: false },
    ]);
  });
});
