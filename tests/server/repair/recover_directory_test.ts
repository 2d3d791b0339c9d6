/** Recovery from quorum loss turns one node into a new cluster, and must survive any crash. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, RefusedError } from "../../../src/base/errors.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../src/core/storage/directory/data_directory.ts";
import { encodeEntry } from "../../../src/core/storage/log/record.ts";
import {
  recoverDirectory,
  type RecoverOutcome,
} from "../../../src/server/repair/recover_directory.ts";
import { type Configuration, EntryKind } from "../../../src/base/types.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
} from "../../../src/wire/messages/storage_codec.ts";
import { type CrashKind, LogMachine } from "../../core/storage/log/simulated_log_machine.ts";
import { hex, joinHex, metaOf, stateOf } from "../../core/storage/snapshots/snapshot_world.ts";
import { numbersOf } from "../../kit/slice.ts";
import { configurationWith } from "../../kit/configurations.ts";
import { appendDurably, appendTestEntries } from "../../core/storage/log/append_durably.ts";
import { saveHardState } from "../../core/storage/directory/save_hard_state.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

const PATH = "/data/node";
const OLD = "0".repeat(31) + "1";
const SEGMENT_BYTES = 64 * 1024;
const LAST = 14;

/** Three voters, of which node 2 has the data directory of these tests. */
function threeVoters(instanceId: string): Configuration {
  const voters = [1, 2, 3].map((id) => ({
    id,
    address: `node-${id}:7238`,
    instanceId: id === 2 ? instanceId : String(id).repeat(32),
  }));
  return configurationWith(voters);
}

/** Makes the directory of a member that took a snapshot of index 10 and has entries up to 14. */
async function makeMember(runtime: Runtime, hasSnapshot: boolean): Promise<void> {
  const options = { path: PATH, nodeId: 2, clusterName: "blue", segmentBytes: SEGMENT_BYTES };
  const directory = await openDataDirectory(runtime, options);
  const { identity } = directory;
  const configuration = threeVoters(identity.instanceId);
  const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
  const payload = encodeConfiguration(configuration);
  const first = { firstIndex: 1, term: 1, timestampMs: 1 };
  log.append(encodeEntry(EntryKind.configuration, payload, first));
  await appendTestEntries(log, { firstIndex: 2, count: LAST - 1, term: 3 });
  await log.close();
  await saveHardState(directory, { currentTerm: 5, votedFor: 3 });
  if (hasSnapshot) {
    const store = await directory.openSnapshots();
    const meta = { ...metaOf(10), clusterId: OLD, configurationIndex: 1, configuration };
    await store.write(meta, stateOf(10)[Symbol.iterator]());
    await store.close();
  }
  const members = configuration.voters;
  await directory.saveIdentity({ ...identity, clusterId: OLD, born: true, members });
  await directory.close();
}

/** Adds two voters to the recovered cluster. */
async function growAgain(
  runtime: Runtime,
): Promise<{ directory: { clusterId: string }; configuration: Configuration }> {
  const directory = await openDataDirectory(runtime, { path: PATH, nodeId: 2 });
  const { clusterId, instanceId } = directory.identity;
  const configuration = threeVoters(instanceId);
  await saveHardState(directory, { currentTerm: 9, votedFor: 2 });
  const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
  const at = { firstIndex: log.lastIndex + 1, term: 9, timestampMs: 1 };
  await appendDurably(
    log,
    encodeEntry(EntryKind.configuration, encodeConfiguration(configuration), at),
  );
  await log.close();
  await directory.close();
  return { directory: { clusterId }, configuration };
}

function recover(runtime: Runtime, confirm = OLD): Promise<RecoverOutcome> {
  return recoverDirectory(runtime, {
    path: PATH,
    nodeId: 2,
    confirm,
    segmentBytes: SEGMENT_BYTES,
  });
}

/** Opens and checks the directory. Returns "old", "refused" or the new cluster id. */
async function inspect(
  runtime: Runtime,
  hasSnapshot: boolean,
): Promise<"old" | "refused" | string> {
  const opened = openDataDirectory(runtime, { path: PATH, nodeId: 2 });
  const directory = await opened.catch((error) => {
    assert.ok(error instanceof BadDataError);
    assert.match(error.message, /raft recover apply was interrupted/);
    assert.match(error.fix[0]!, /--data \/data\/node --id 2 --confirm 0{31}1$/);
    return null;
  });
  if (directory === null) return "refused";
  const { identity } = directory;
  const { clusterId, instanceId } = identity;
  const isOld = clusterId === OLD;
  const alone = configurationWith([{ id: 2, address: "node-2:7238", instanceId }]);
  assert.deepEqual(identity.members, isOld ? threeVoters(instanceId).voters : alone.voters);
  assert.deepEqual(identity.formerClusterIds, isOld ? [] : [OLD]);
  const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
  assert.equal(log.lastIndex, isOld ? LAST : LAST + 1);
  const { configurations, termRuns } = log.recovery;
  const last = decodeConfiguration(configurations.at(-1)!.payload);
  assert.deepEqual(last, isOld ? threeVoters(instanceId) : alone);
  await log.close();
  const hardState = await directory.openHardState();
  const { currentTerm } = hardState.state;
  if (isOld) assert.equal(currentTerm, 5);
  else assert.deepEqual([termRuns.at(-1)!.term, hardState.state.votedFor], [currentTerm, 2]);
  if (!isOld) assert.ok(currentTerm > 5, `term ${currentTerm} follows the old one`);
  await hardState.close();
  const store = await directory.openSnapshots();
  const { latest } = store;
  assert.equal(latest !== null, hasSnapshot);
  if (latest !== null) {
    assert.equal(latest.meta.clusterId, clusterId);
    assert.deepEqual(latest.meta.configuration, isOld ? threeVoters(instanceId) : alone);
    assert.equal(await joinHex(store.state(latest)), stateOf(10).map(hex).join(""));
  }
  await store.close();
  await directory.close();
  return isOld ? "old" : clusterId;
}

interface CrashPoint {
  readonly call: number;
  readonly kind: CrashKind;
  readonly hasSnapshot: boolean;
  readonly seen: Set<string>;
}

/**
 * Crashes a recovery at one call, checks the state and reruns it. Returns true if no crash
 * occurred.
 */
async function tryCrash({ call, kind, hasSnapshot, seen }: CrashPoint): Promise<boolean> {
  const machine = await LogMachine.started(`recover ${call} ${kind} ${hasSnapshot}`);
  await machine.run((runtime) => makeMember(runtime, hasSnapshot));
  let reported: string | null = null;
  const isComplete = await machine.runWithCrash({ call, kind }, async (runtime) => {
    reported = (await recover(runtime)).clusterId;
  });
  let clusterId = "";
  await machine.run(async (next) => {
    const found = await inspect(next, hasSnapshot);
    seen.add(found.length === 32 ? "new" : found);
    if (reported !== null) assert.equal(found, reported);
    const outcome = await recover(next);
    assert.equal(outcome.wasDone, found.length === 32);
    clusterId = await inspect(next, hasSnapshot);
    assert.equal(clusterId, outcome.clusterId);
  });
  await machine.rebootAndRun(async (last) =>
    assert.equal(await inspect(last, hasSnapshot), clusterId)
  );
  return isComplete;
}

async function onMember(body: (runtime: Runtime) => Promise<void>): Promise<void> {
  const machine = await LogMachine.started("member");
  await machine.run(async (runtime) => {
    await makeMember(runtime, true);
    await body(runtime);
  });
}

describe("recoverDirectory", () => {
  for (const hasSnapshot of [true, false]) {
    for (const kind of ["crash-before", "crash-after", "kill"] as const) {
      const what = `${kind} at every call, ${hasSnapshot ? "with" : "without"} a snapshot`;
      it(`after an interruption, the node starts in the old cluster, starts in the new one or refuses to start: ${what}`, async () => {
        const seen = new Set<string>();
        let calls = 0;
        for (const call of numbersOf({ oneIn: 5 })) {
          calls = call;
          if (await tryCrash({ call, kind, hasSnapshot, seen })) break;
        }
        assert.ok(calls > 40, `only ${calls} calls`);
        assert.deepEqual(seen, new Set(["old", "refused", "new"]));
      });
    }
  }

  it("explains the data loss and changes nothing without a valid confirmation", () =>
    onMember(async (runtime) => {
      for (const confirm of ["", "green", "f".repeat(32)]) {
        const error = await rejectionOf(recover(runtime, confirm), RefusedError);
        const why = error.why.join("\n");
        assert.match(
          why,
          /its last entry is 14, in term 3; later entries on other nodes will be/,
        );
        assert.match(why, /voters: 1, 2, 3; all except node 2 will be permanently excluded/);
        assert.match(error.fix[2]!, new RegExp(`raft recover apply .* --confirm ${OLD}$`));
        assert.equal(await inspect(runtime, true), "old");
      }
    }));

  it("returns the details of the new cluster, and reports that the recovery was already done if it is run again", () =>
    onMember(async (runtime) => {
      const outcome = await recover(runtime);
      const { clusterId } = outcome;
      const expected = {
        clusterId,
        clusterName: "blue",
        formerClusterId: OLD,
        lastIndex: 14,
        lastTerm: 3,
        lockedOut: [1, 3],
        revision: 1_000_000_000_014,
        wasDone: false,
      };
      assert.deepEqual(outcome, expected);
      const again = await recover(runtime);
      assert.deepEqual([again.wasDone, again.clusterId], [true, clusterId]);
      const error = await rejectionOf(recover(runtime, clusterId), RefusedError);
      assert.match(error.message, /node 2 forms a quorum by itself/);
    }));

  it("accepts the cluster name as confirmation only for the first recovery", () =>
    onMember(async (runtime) => {
      const { formerClusterId } = await recover(runtime, "blue");
      assert.equal(formerClusterId, OLD);
      const { directory, configuration } = await growAgain(runtime);
      const error = await rejectionOf(recover(runtime, "blue"), RefusedError);
      assert.match(
        error.message,
        /--confirm blue .* expected its id, because it was recovered before/,
      );
      assert.equal(configuration.voters.length, 3);
      const again = await recover(runtime, directory.clusterId);
      assert.equal(again.formerClusterId, directory.clusterId);
    }));

  it("rejects a missing directory and does not create it", async () => {
    const machine = await LogMachine.started("nothing");
    await machine.run(async (runtime) => {
      await assert.rejects(recover(runtime), BadDataError);
      await assert.rejects(runtime.files.readDirectory(PATH));
    });
  });
});
