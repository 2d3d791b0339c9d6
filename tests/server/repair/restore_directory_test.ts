import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, RefusedError } from "../../../src/base/errors.ts";
import { INDEX_LEAP } from "../../../src/base/limits.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../src/core/storage/directory/data_directory.ts";
import {
  type RestoredDirectory,
  restoreDirectory,
} from "../../../src/server/repair/restore_directory.ts";
import { encodeEntry } from "../../../src/core/storage/log/record.ts";
import { SnapshotDirectory } from "../../../src/core/storage/snapshots/snapshot_directory.ts";
import { EntryKind, type Format, FORMAT_MAX, FORMAT_MIN } from "../../../src/base/types.ts";
import { type CrashKind, LogMachine } from "../../core/storage/log/simulated_log_machine.ts";
import { MemoryFiles } from "../../core/storage/memory_files.ts";
import { hex, joinHex, metaOf, stateOf } from "../../core/storage/snapshots/snapshot_world.ts";
import { numbersOf } from "../../kit/slice.ts";
import { configurationWith } from "../../kit/configurations.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

const PATH = "/data/node";
const SEGMENT_BYTES = 64 * 1024;
const INDEX = 30;
const REVISION = 1_000_000_000_030;
const FILE = `/data/backup/snapshots/${String(INDEX).padStart(20, "0")}-${"c".repeat(32)}.snapshot`;
const STATE = stateOf(INDEX).map(hex).join("");

async function backUp(runtime: Runtime, format: Format = FORMAT_MIN): Promise<void> {
  const store = await SnapshotDirectory.open(runtime, "/data/backup");
  const meta = metaOf(INDEX, "c");
  const configuration = { ...meta.configuration, format };
  await store.write({ ...meta, configuration }, stateOf(INDEX)[Symbol.iterator]());
  await store.close();
  await runtime.files.syncDirectory("/data");
}

function restore(runtime: Runtime): Promise<RestoredDirectory> {
  return restoreDirectory(runtime, {
    file: FILE,
    path: PATH,
    nodeId: 7,
    clusterName: "green",
    segmentBytes: SEGMENT_BYTES,
  });
}

/** Opens the directory as a node would, verifies its contents, and returns its cluster id. */
async function verify(runtime: Runtime): Promise<string> {
  const directory = await openDataDirectory(runtime, { path: PATH, nodeId: 7 });
  const { identity } = directory;
  const { clusterId, instanceId } = identity;
  const members = [{ id: 7, address: "", instanceId }];
  assert.notEqual(clusterId, "c".repeat(32));
  assert.deepEqual({ ...identity, clusterId: "", instanceId: "" }, {
    formatVersion: 1,
    clusterId: "",
    clusterName: "green",
    nodeId: 7,
    instanceId: "",
    born: true,
    removed: false,
    deviatesSince: 0,
    replaces: [],
    joinIndex: 0,
    promiseMs: 0,
    renumberTo: REVISION,
    earlierCluster: null,
    members,
    recovery: null,
    formerClusterIds: ["c".repeat(32)],
    recoveries: [{
      event: "restored",
      clusterId,
      formerClusterId: "c".repeat(32),
      nodeId: 7,
      index: 30,
      timeMs: identity.recoveries?.[0]?.timeMs,
      isAutomatic: false,
    }],
  });
  const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
  assert.deepEqual([log.firstIndex, log.lastIndex], [REVISION, REVISION - 1]);
  await log.close();
  const hardState = await directory.openHardState();
  assert.deepEqual(hardState.state, { currentTerm: 3, votedFor: 0 });
  await hardState.close();
  const snapshots = await directory.openSnapshots();
  const { latest } = snapshots;
  assert.ok(latest !== null);
  const { snapshotId } = latest.meta;
  assert.deepEqual(latest.meta, {
    ...metaOf(INDEX),
    snapshotId,
    clusterId,
    lastIncludedIndex: REVISION - 1,
    configurationIndex: REVISION - 1,
    configuration: configurationWith(members),
  });
  assert.equal(await joinHex(snapshots.state(latest)), STATE);
  await snapshots.close();
  await directory.close();
  return clusterId;
}

/** Crashes a restore at a disk call, then retries it. True if it finished before that call. */
async function tryCrash(call: number, kind: CrashKind) {
  const machine = await LogMachine.started(`restore ${call} ${kind}`);
  await machine.run((runtime) => backUp(runtime));
  let reported: string | null = null;
  const isComplete = await machine.runWithCrash({ call, kind }, async (runtime) => {
    reported = (await restore(runtime)).clusterId;
  });
  let isThere = false;
  await machine.run(async (next) => {
    const names = await next.files.readDirectory(PATH).catch(() => [] as string[]);
    isThere = names.includes("identity");
    if (names.includes("restoring") && !isThere) {
      const error = await rejectionOf(
        openDataDirectory(next, { path: PATH, nodeId: 7 }),
        BadDataError,
      );
      assert.match(error.message, /raft snapshot restore was interrupted/);
    }
    if (reported !== null) assert.ok(isThere, "a reported restore was lost");
    if (isThere) await verify(next);
    else await restore(next);
    await verify(next);
  });
  await machine.rebootAndRun(async (last) => {
    const clusterId = await verify(last);
    if (reported !== null) assert.equal(clusterId, reported);
    await assert.rejects(restore(last), RefusedError);
  });
  return isComplete;
}

describe("restoreDirectory", () => {
  for (const kind of ["crash-before", "crash-after", "kill"] as const) {
    it(`completes or can be retried after ${kind} at any disk call`, async () => {
      let calls = 0;
      for (const call of numbersOf({ oneIn: 5 })) {
        calls = call;
        if (await tryCrash(call, kind)) break;
      }
      assert.ok(calls > 40, `only ${calls} calls`);
    });
  }

  it("adds the later entries to the highest revision of the snapshot", async () => {
    const { runtime } = new MemoryFiles();
    await backUp(runtime);
    async function* entries(): AsyncGenerator<{ record: Uint8Array }> {
      const { lastIncludedTerm: term, logTimeMs: timestampMs } = metaOf(INDEX);
      const position = { firstIndex: INDEX + 1, term, timestampMs };
      yield { record: encodeEntry(EntryKind.noop, new Uint8Array(), position).bytes };
    }
    const saved = 3 * INDEX_LEAP + INDEX;
    const { revision } = await restoreDirectory(runtime, {
      file: FILE,
      path: PATH,
      nodeId: 7,
      clusterName: "green",
      segmentBytes: SEGMENT_BYTES,
      later: { entries: entries(), neededBytes: 0 },
      revisionFloorOf: async ({ state }) => state === null ? 0 : saved,
    });
    assert.ok(revision > saved + 1, `revision ${revision} may have been used`);
  });

  it("rejects a backup that is damaged at any byte, and creates no files", async () => {
    const whole = new MemoryFiles();
    await backUp(whole.runtime);
    const { length } = whole.contents.get(FILE)!;
    for (let at = 0; at < length; at += at < 600 ? 1 : 37) {
      const files = new MemoryFiles(whole);
      files.contents.get(FILE)![at]! ^= 0x10;
      await assert.rejects(restore(files.runtime), BadDataError, `byte ${at}`);
      assert.deepEqual([...files.contents.keys()], [FILE]);
    }
    for (const cut of [0, 1, 100, length - 1]) {
      const files = new MemoryFiles(whole);
      files.contents.set(FILE, files.contents.get(FILE)!.slice(0, cut));
      await assert.rejects(restore(files.runtime), BadDataError, `cut at ${cut}`);
    }
  });

  it("rejects a backup in a newer format, and creates no files", async () => {
    const files = new MemoryFiles();
    await backUp(files.runtime, FORMAT_MAX + 1);
    await assert.rejects(
      restore(files.runtime),
      /its format version is \d+, but this program supports only versions up/,
    );
    assert.deepEqual([...files.contents.keys()], [FILE]);
  });

  it("rejects a non-empty directory and leaves it unchanged", async () => {
    const files = new MemoryFiles();
    await backUp(files.runtime);
    files.contents.set(`${PATH}/letter.txt`, new Uint8Array(3));
    const error = await rejectionOf(restore(files.runtime), RefusedError);
    assert.match(error.message, /Cannot restore into "\/data\/node": it is not empty/);
    assert.deepEqual(error.why[0], 'it contains "letter.txt"');
    assert.equal(files.contents.size, 2);
  });
});
