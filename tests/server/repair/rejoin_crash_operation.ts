/**
 * Crash point operation that rebuilds a damaged data directory so that its node can rejoin.
 * Recovery reruns an interrupted rejoin, as the startup error instructs.
 */
import assert from "node:assert/strict";
import { BadDataError } from "../../../src/base/errors.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import {
  type DataDirectory,
  openDataDirectory,
} from "../../../src/core/storage/directory/data_directory.ts";
import { rejoinDirectory } from "../../../src/server/repair/rejoin_directory.ts";
import type { CrashOperation } from "../../kit/crash_points.ts";
import { bindingTo, INTACT_ENTRIES, writeDamagedLog } from "../../core/storage/log/damaged_log.ts";
import { DATA_PATH } from "../../core/storage/log/simulated_log_machine.ts";
import { metaOf, stateOf } from "../../core/storage/snapshots/snapshot_world.ts";
import { saveHardState } from "../../core/storage/directory/save_hard_state.ts";

const DIRECTORY = { path: DATA_PATH, nodeId: 4, segmentBytes: 64 * 1024 };
const OLD = { term: 5, entries: "damaged", snapshotIndex: 2 };
/** The intact part: the first three of the four entries. */
const KEPT = { ...OLD, entries: INTACT_ENTRIES };
const META = { ...metaOf(OLD.snapshotIndex), lastIncludedTerm: OLD.term, configurationIndex: 1 };

/** Opens the directory as a node does, and first completes an interrupted rejoin. */
async function start(runtime: Runtime): Promise<DataDirectory> {
  try {
    return await openDataDirectory(runtime, DIRECTORY);
  } catch (error) {
    assert.ok(error instanceof BadDataError);
    assert.match(error.message, /raft recover rejoin was interrupted/);
    await rejoinDirectory(runtime, { ...DIRECTORY, isNeeded: false });
    return await openDataDirectory(runtime, DIRECTORY);
  }
}

/** Describes the instance, its term, log and snapshot, and the quarantined files. */
async function describe(runtime: Runtime, directory: DataDirectory): Promise<string> {
  const { instanceId, replaces, born } = directory.identity;
  const hardState = await directory.openHardState();
  const { currentTerm } = hardState.state;
  await hardState.close();
  const entries = await lastIndexOf(directory);
  const snapshots = await directory.openSnapshots();
  const snapshotIndex = snapshots.latest?.meta.lastIncludedIndex ?? 0;
  await snapshots.close();
  const aside = `${DATA_PATH}/replaced-${replaces.at(-1)}`;
  const kept = replaces.length === 0 ? [] : [
    ...await runtime.files.readDirectory(aside),
    ...await runtime.files.readDirectory(
      `${aside}/log`,
    ),
  ].filter((name) => /^hard_state$|^identity$|segment$/.test(name));
  const stored = { term: currentTerm, entries, snapshotIndex };
  return JSON.stringify({ instanceId, replaces, born, stored, kept });
}

/** Returns the last index of the log, or "damaged". */
async function lastIndexOf(directory: DataDirectory): Promise<number | string> {
  try {
    const log = await directory.openLog({ segmentBytes: DIRECTORY.segmentBytes });
    const { lastIndex } = log;
    await log.close();
    return lastIndex;
  } catch (error) {
    assert.ok(error instanceof BadDataError, String(error));
    return "damaged";
  }
}

/**
 * A crash may leave the old or the new directory. After completion, only the new one is allowed.
 */
export const rejoining: CrashOperation = {
  name: "set up a damaged directory anew",
  prepare: async (runtime) => {
    const directory = await openDataDirectory(runtime, DIRECTORY);
    await saveHardState(directory, { currentTerm: OLD.term, votedFor: 1 });
    await writeDamagedLog(runtime, { directory, term: OLD.term });
    const snapshots = await directory.openSnapshots();
    const meta = { ...META, configuration: bindingTo(directory.identity) };
    await snapshots.write(meta, stateOf(OLD.snapshotIndex)[Symbol.iterator]());
    await snapshots.close();
    const { clusterId } = META;
    await directory.saveIdentity({ ...directory.identity, clusterId, born: true });
    await directory.close();
  },
  run: async (runtime, promise) => {
    let replaced = "";
    promise(() => replaced);
    const { identity } = await rejoinDirectory(runtime, { ...DIRECTORY, isNeeded: true });
    replaced = identity.replaces.at(-1) ?? assert.fail("nobody was replaced");
  },
  recover: async (runtime) => {
    const directory = await start(runtime);
    return async () => {
      const found = await describe(runtime, directory);
      await directory.close();
      return found;
    };
  },
  check: (found, replaced) => {
    const { instanceId, replaces, born, stored, kept } = JSON.parse(found);
    const isOld = replaces.length === 0;
    if (replaced !== "") assert.deepEqual(replaces, [replaced], "the old one did not return");
    assert.ok(!replaces.includes(instanceId), "a new instance");
    assert.equal(born, isOld, "only the old instance is initialized");
    // The new directory has all intact data, and the old files are still in quarantine.
    assert.deepEqual(stored, isOld ? OLD : KEPT);
    assert.deepEqual(kept, isOld ? [] : ["hard_state", "identity", "00000000000000000001.segment"]);
  },
  resume: async (runtime) => {
    const directory = await start(runtime);
    const hardState = await directory.openHardState();
    await hardState.save({ currentTerm: hardState.state.currentTerm + 1, votedFor: 2 });
    await hardState.close();
    const found = await describe(runtime, directory);
    await directory.close();
    return found;
  },
};
