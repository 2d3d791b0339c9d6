import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { restoreState } from "../../../../src/core/driver/apply/restore_state.ts";
import { openStorage } from "../../../../src/server/node/storage/open_storage.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import {
  CommandGate,
  encodeCommandPayload,
} from "../../../../src/core/state_machine/exactly_once/command_gate.ts";
import { makeRequestId } from "../../../../src/wire/messages/command_id.ts";
import { DEDUPLICATION_LIMITS } from "../../../../src/core/state_machine/exactly_once/deduplication.ts";
import { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { syncLog } from "../../../../src/core/storage/log/log.ts";
import { encodeEntry } from "../../../../src/core/storage/log/record.ts";
import { EntryKind } from "../../../../src/base/types.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import { NO_CONDITION } from "../../../../src/wire/key_value/kv_messages.ts";
import { encodeConfiguration } from "../../../../src/wire/messages/storage_codec.ts";
import { LogMachine } from "../../storage/log/simulated_log_machine.ts";
import { numbersOf } from "../../../kit/slice.ts";
import { configurationWith } from "../../../kit/configurations.ts";
import { saveHardState } from "../../storage/directory/save_hard_state.ts";

const PATH = "/data/node";
const CLUSTER = "c".repeat(32);
const SEGMENT_BYTES = 64 * 1024;
const PUTS = 5;
const RENUMBER_TO = 1_000_000_000_007;

/** Creates a directory as `recover apply` leaves it: puts, then a single-node configuration. */
async function makeRecovered(runtime: Runtime, isStartedByOlder = false): Promise<void> {
  const directory = await openDataDirectory(runtime, { path: PATH, nodeId: 1 });
  const { instanceId } = directory.identity;
  const log = await directory.openLog({ segmentBytes: SEGMENT_BYTES });
  const at = (firstIndex: number) => ({ firstIndex, term: 1, timestampMs: 10 * firstIndex });
  for (let i = 1; i <= PUTS; i += 1) {
    const value = new Uint8Array([i]);
    const put = { type: "put", key: value, value, condition: NO_CONDITION, returnPrevious: false };
    const id = makeRequestId(i, new Uint8Array(10).fill(i));
    const payload = encodeCommandPayload(id, encodeKvCommand(put as { type: "put" } & typeof put));
    log.append(encodeEntry(EntryKind.command, payload, at(i)));
  }
  const members = [{ id: 1, address: "n1:7238", instanceId }];
  const alone = configurationWith(members);
  log.append(encodeEntry(EntryKind.configuration, encodeConfiguration(alone), at(PUTS + 1)));
  if (isStartedByOlder) log.append(encodeEntry(EntryKind.noop, new Uint8Array(0), at(PUTS + 2)));
  await syncLog(log);
  await log.close();
  await saveHardState(directory, { currentTerm: 1, votedFor: 1 });
  const asMember = { clusterId: CLUSTER, born: true, members, renumberTo: RENUMBER_TO };
  await directory.saveIdentity({ ...directory.identity, ...asMember });
  await directory.close();
}

/** Opens the storage and restores the state, as a node does at startup. */
async function start(runtime: Runtime): Promise<{ last: number; keys: number }> {
  const store = new KeyValueStore();
  const gate = new CommandGate(store, { limits: { ...DEDUPLICATION_LIMITS, idsMax: 64 } });
  const storage = await openStorage(runtime, {
    nodeId: 1,
    dataPath: PATH,
    listen: { host: "n1", port: 7238 },
    formation: { kind: "existing" },
    stateMachine: store,
    segmentBytes: SEGMENT_BYTES,
  });
  const { index } = await restoreState(runtime, storage, { gate, logger: silentLogger });
  const last = storage.log.lastIndex;
  assert.equal(storage.directory.identity.renumberTo, 0);
  for (const part of [storage.log, storage.hardState, storage.snapshots, storage.directory]) {
    await part.close();
  }
  if (index > 0) assert.equal(index, last);
  return { last, keys: store.keyCount };
}

describe("restoreState", () => {
  for (const kind of ["crash-after", "kill"] as const) {
    it(`advances the log indexes of a recovered cluster exactly once, even after a ${kind} at any disk call`, async () => {
      let calls = 0;
      for (const call of numbersOf({ oneIn: 13 })) {
        calls = call;
        const machine = await LogMachine.started(`renumber ${calls} ${kind}`);
        await machine.run(() => makeRecovered(machine.runtime!));
        const isComplete = await machine.runWithCrash({ call, kind }, async (runtime) => {
          await start(runtime);
        });
        await machine.run(async (next) => {
          assert.deepEqual(await start(next), { last: RENUMBER_TO, keys: PUTS }, `call ${calls}`);
        });
        if (isComplete) break;
      }
      assert.ok(calls > 40, `only ${calls} calls`);
    });
  }

  it("does not raise the revisions after a disaster recovery if an older release has already run on the recovered directory", async () => {
    const machine = await LogMachine.started("older");
    await machine.run(async (runtime) => {
      await makeRecovered(runtime, true);
      assert.deepEqual(await start(runtime), { last: PUTS + 2, keys: 0 });
    });
  });
});
