/**
 * Crash point operations that assign a node id to a data directory, or reset it to uninitialized.
 * Recovery follows the same steps as the autopilot.
 */
import assert from "node:assert/strict";
import { BadDataError } from "../../../src/base/errors.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import {
  inspectDirectory,
  openDataDirectory,
} from "../../../src/core/storage/directory/data_directory.ts";
import { syncAncestors } from "../../../src/core/storage/directory/directory_steps.ts";
import { readIdentity } from "../../../src/core/storage/directory/identity_file.ts";
import {
  readBootstrap,
  writeBootstrap,
} from "../../../src/core/storage/directory/bootstrap_file.ts";
import { findQuarantines, resetToJoiner } from "../../../src/server/repair/quarantine.ts";
import { syncFile } from "../../../src/core/storage/sync_file.ts";
import type { CrashOperation } from "../../kit/crash_points.ts";
import { newcomer } from "../../wire/wire_samples.ts";

export const DIRECTORY = { path: "/data", nodeId: 4, segmentBytes: 64 * 1024 };
const { path } = DIRECTORY;
const clusterId = "c".repeat(32);
const SEGMENT = "log/00000000000000000001.segment";

/** Creates a member's directory, optionally with a damaged identity. Returns the instance id. */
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

/** Quarantines the files at wall time `atMs`. Returns the quarantine folder. */
export function quarantine(
  runtime: Runtime,
  atMs: number,
  reason: "damaged" | "removed" = "damaged",
): Promise<string> {
  const clock = { ...runtime.clock, wallMs: () => atMs };
  return resetToJoiner({ ...runtime, clock }, path, { clusterId, reason });
}

/** Lists the hard state, identity and segment files in a folder. */
export async function filesIn({ files }: Runtime, folder: string): Promise<string[]> {
  const names = await files.readDirectory(folder);
  const segments = names.includes("log") ? await files.readDirectory(`${folder}/log`) : [];
  const own = names.filter((name) => name === "hard_state" || name === "identity");
  return [...own, ...segments.map((name) => `log/${name}`)];
}

/** The files that {@linkcode becomeMember} creates. */
export const ALL_FILES: readonly string[] = ["hard_state", "identity", SEGMENT];

/** Initializes the directory. Reuses the instance id from the `newcomer` file if there is one. */
async function initialize(
  runtime: Runtime,
  announced: (id: string) => void = () => {},
): Promise<string> {
  const { files } = runtime;
  await files.makeDirectory(path);
  let first = {};
  if (!(await inspectDirectory(files, path)).hasIdentity) {
    const instanceId = `${runtime.random.uint32()}`.padStart(32, "0");
    const own = await readBootstrap(runtime, path) ?? { ...newcomer, instanceId };
    await syncAncestors(files, path);
    await writeBootstrap(files, path, own);
    announced(own.instanceId);
    first = { instanceId: own.instanceId };
  }
  const directory = await openDataDirectory(runtime, { ...DIRECTORY, first });
  await directory.close();
  return JSON.stringify([directory.identity.instanceId, await readBootstrap(runtime, path)]);
}

const initializing: CrashOperation = {
  name: "give a newcomer its identity",
  run: async (runtime, promise) => {
    let announced = "";
    promise(() => announced);
    await initialize(runtime, (instanceId) => announced = instanceId);
  },
  recover: async (runtime) => {
    const found = await initialize(runtime);
    return () => Promise.resolve(found);
  },
  check: (found, announced) => {
    const [instanceId, left] = JSON.parse(found);
    if (announced !== "") {
      assert.equal(instanceId, announced, "the announced instance id is kept");
    }
    assert.equal(left, null, "the newcomer file is removed");
  },
  resume: (runtime) => initialize(runtime),
};

/** Completes an interrupted quarantine, then describes the directory and its quarantine folders. */
async function recoverState(runtime: Runtime): Promise<string> {
  const { files } = runtime;
  let isMember = false;
  if (await files.size(`${path}/identity`) !== null) {
    const identity = await readIdentity(runtime, path).catch((error) => {
      assert.ok(error instanceof BadDataError, `${error}`);
      return null;
    });
    isMember = identity?.removed === false;
    if (!isMember) await quarantine(runtime, 4, identity === null ? "damaged" : "removed");
  }
  // A node does the same at startup.
  const { hasIdentity } = await inspectDirectory(files, path);
  await files.syncDirectory(path);
  const asides: string[][] = [];
  for (const { name } of await findQuarantines(files, path)) {
    // A killed process may have left the last rename unsynced, which is harmless.
    await files.syncDirectory(`${path}/${name}`);
    const held = await filesIn(runtime, `${path}/${name}`);
    // After two crashes, a deleted folder can reappear with only its note until the next cleanup.
    if (held.length > 0) asides.push(held);
  }
  const known = (await readBootstrap(runtime, path))?.knownClusterId ?? null;
  const own = await filesIn(runtime, path);
  return JSON.stringify({ isMember, hasIdentity, known, own, asides });
}

/** Starts with two quarantine folders, so that the oldest one must be deleted. */
function quarantining(isDamaged: boolean): CrashOperation {
  return {
    name: `put a directory aside whose identity is ${isDamaged ? "damaged" : "sound"}`,
    prepare: async (runtime) => {
      for (const atMs of [1, 2]) {
        await becomeMember(runtime, isDamaged);
        await quarantine(runtime, atMs);
      }
      await becomeMember(runtime, isDamaged);
    },
    run: async (runtime, promise) => {
      let promised = "";
      promise(() => promised);
      await quarantine(runtime, 3);
      promised = "done";
    },
    recover: async (runtime) => {
      const found = await recoverState(runtime);
      return () => Promise.resolve(found);
    },
    check: (found, promised) => {
      const isMember = promised === "" && JSON.parse(found).isMember;
      assert.deepEqual(JSON.parse(found), {
        isMember,
        hasIdentity: isMember,
        own: isMember ? ALL_FILES : [],
        known: isMember ? null : clusterId,
        asides: [ALL_FILES, ALL_FILES],
      });
    },
    resume: async (runtime) => {
      await becomeMember(runtime);
      return await recoverState(runtime);
    },
  };
}

export const newcomerOperations: readonly CrashOperation[] = [
  initializing,
  quarantining(false),
  quarantining(true),
];
