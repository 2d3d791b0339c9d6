/**
 * A data directory that gets its id, and one that becomes a newcomer's again, for crashes at every
 * call to the disk. Whoever starts does what the autopilot does.
 */
import assert from "node:assert/strict";
import { BadDataError } from "../../../../src/base/errors.ts";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import {
  inspectDirectory,
  openDataDirectory,
} from "../../../../src/core/storage/directory/data_directory.ts";
import { syncAncestors } from "../../../../src/core/storage/directory/directory_steps.ts";
import { readIdentity } from "../../../../src/core/storage/directory/identity_file.ts";
import {
  readNewcomer,
  writeNewcomer,
} from "../../../../src/core/storage/directory/newcomer_file.ts";
import { findQuarantines, resetToJoiner } from "../../../../src/core/storage/repair/old_files.ts";
import { syncFile } from "../../../../src/core/storage/sync_file.ts";
import type { CrashOperation } from "../../../kit/crash_points.ts";
import { newcomer } from "../../wire/wire_samples.ts";

/** The directory of these tests. */
export const DIRECTORY = { path: "/data", nodeId: 4, segmentBytes: 64 * 1024 };
const { path } = DIRECTORY;
const clusterId = "c".repeat(32);
const SEGMENT = "log/00000000000000000001.segment";

/** Makes the directory that of a member, with a damaged identity if told; returns its instance. */
export async function becomeMember(runtime: Runtime, isDamaged = false): Promise<string> {
  const directory = await openDataDirectory(runtime, DIRECTORY);
  await directory.saveIdentity({ ...directory.identity, clusterId, born: true });
  await directory.close();
  if (isDamaged) {
    const file = await runtime.files.open(`${path}/identity`, "write");
    file.write([new Uint8Array(64)], 0);
    await syncFile(file);
  }
  return directory.identity.instanceId;
}

/** Puts the files of the directory aside at a time; returns where. */
export function putAside(
  runtime: Runtime,
  atMs: number,
  reason: "damaged" | "removed" = "damaged",
): Promise<string> {
  const clock = { ...runtime.clock, wallMs: () => atMs };
  return resetToJoiner({ ...runtime, clock }, path, { clusterId, reason });
}

/** The files that a folder has of a data directory. */
export async function filesIn({ files }: Runtime, folder: string): Promise<string[]> {
  const names = await files.readDirectory(folder);
  const segments = names.includes("log") ? await files.readDirectory(`${folder}/log`) : [];
  const own = names.filter((name) => name === "hard_state" || name === "identity");
  return [...own, ...segments.map((name) => `log/${name}`)];
}

/** All that {@linkcode becomeMember} makes. */
export const WHOLE: readonly string[] = ["hard_state", "identity", SEGMENT];

/** Has the directory arrive, with the instance id that it has told others, if it has. */
async function arrive(runtime: Runtime, told: (id: string) => void = () => {}): Promise<string> {
  const { files } = runtime;
  await files.makeDirectory(path);
  let first = {};
  if (!(await inspectDirectory(files, path)).hasIdentity) {
    const instanceId = `${runtime.random.uint32()}`.padStart(32, "0");
    const own = await readNewcomer(runtime, path) ?? { ...newcomer, instanceId };
    await syncAncestors(files, path);
    await writeNewcomer(files, path, own);
    told(own.instanceId);
    first = { instanceId: own.instanceId };
  }
  const directory = await openDataDirectory(runtime, { ...DIRECTORY, first });
  await directory.close();
  return JSON.stringify([directory.identity.instanceId, await readNewcomer(runtime, path)]);
}

const arriving: CrashOperation = {
  name: "give a newcomer its identity",
  run: async (runtime, promise) => {
    let told = "";
    promise(() => told);
    await arrive(runtime, (instanceId) => told = instanceId);
  },
  recover: async (runtime) => {
    const found = await arrive(runtime);
    return () => Promise.resolve(found);
  },
  check: (found, told) => {
    const [instanceId, left] = JSON.parse(found);
    if (told !== "") {
      assert.equal(instanceId, told, "it is the directory that others have heard of");
    }
    assert.equal(left, null, "no node takes part beside the file");
  },
  goOn: (runtime) => arrive(runtime),
};

/** Completes what was begun; says whether it is a member's, and what lies aside. */
async function settle(runtime: Runtime): Promise<string> {
  const { files } = runtime;
  let isMember = false;
  if (await files.size(`${path}/identity`) !== null) {
    const identity = await readIdentity(runtime, path).catch((error) => {
      assert.ok(error instanceof BadDataError, `${error}`);
      return null;
    });
    isMember = identity?.removed === false;
    if (!isMember) await putAside(runtime, 4, identity === null ? "damaged" : "removed");
  }
  // As a node or a newcomer does when it starts.
  const { hasIdentity } = await inspectDirectory(files, path);
  await files.syncDirectory(path);
  const asides: string[][] = [];
  for (const { name } of await findQuarantines(files, path)) {
    // A killed process may have left the last rename unsynced, and nothing depends on it.
    await files.syncDirectory(`${path}/${name}`);
    const held = await filesIn(runtime, `${path}/${name}`);
    // After two crashes the note of one that was removed may be back, until the next time.
    if (held.length > 0) asides.push(held);
  }
  const known = (await readNewcomer(runtime, path))?.knownClusterId ?? null;
  const own = await filesIn(runtime, path);
  return JSON.stringify({ isMember, hasIdentity, known, own, asides });
}

/** Two sets of old files are there, so that the oldest has to go. */
function leaving(isDamaged: boolean): CrashOperation {
  return {
    name: `put a directory aside whose identity is ${isDamaged ? "damaged" : "sound"}`,
    prepare: async (runtime) => {
      for (const atMs of [1, 2]) {
        await becomeMember(runtime, isDamaged);
        await putAside(runtime, atMs);
      }
      await becomeMember(runtime, isDamaged);
    },
    run: async (runtime, promise) => {
      let promised = "";
      promise(() => promised);
      await putAside(runtime, 3);
      promised = "done";
    },
    recover: async (runtime) => {
      const found = await settle(runtime);
      return () => Promise.resolve(found);
    },
    check: (found, promised) => {
      const isMember = promised === "" && JSON.parse(found).isMember;
      assert.deepEqual(JSON.parse(found), {
        isMember,
        hasIdentity: isMember,
        own: isMember ? WHOLE : [],
        known: isMember ? null : clusterId,
        asides: [WHOLE, WHOLE],
      });
    },
    goOn: async (runtime) => {
      await becomeMember(runtime);
      return await settle(runtime);
    },
  };
}

/** All of them. */
export const newcomerOperations: readonly CrashOperation[] = [
  arriving,
  leaving(false),
  leaving(true),
];
