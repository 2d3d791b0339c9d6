/**
 * Fuzz targets for commands, queries, watches, snapshots and responses. Every node applies each
 * command, so a command that throws would stop the entire cluster.
 */
import assert from "node:assert/strict";
import { getUint32, joinBytes, putUint32 } from "../../src/base/bytes.ts";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import type { Proposer } from "../../src/client/proposer.ts";
import { FrozenState } from "../../src/stores/typed/state/frozen_state.ts";
import { encodeState } from "../../src/stores/typed/state/state_snapshot.ts";
import { decodeSnapshot } from "../../src/stores/typed/state/stream_decoder.ts";
import { encodeStream } from "../../src/stores/typed/state/stream_encoder.ts";
import type { Container } from "../../src/stores/typed/state/values.ts";
import { BadDataError, RaftError } from "../../src/base/errors.ts";
import { crc32 } from "../../src/base/crypto/checksum.ts";
import {
  COMMAND_ID_BYTES,
  CommandGate,
  encodeCommandPayload,
} from "../../src/core/state_machine/exactly_once/command_gate.ts";
import {
  encodeOpenSession,
  makeOpenSessionId,
  makeRequestId,
  makeSessionCommandId,
  SessionControl,
} from "../../src/wire/messages/command_id.ts";
import { KeyValueStore } from "../../src/stores/key_value/key_value_store.ts";
import { SNAPSHOT_FRAME_HEADER_BYTES } from "../../src/core/state_machine/snapshot_frames.ts";
import { FORMAT_MAX } from "../../src/base/types.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
  encodeKvResult,
  encodeKvWatch,
} from "../../src/wire/key_value/kv_codec.ts";
import { kvCommands, kvQueries, kvResults, kvWatches } from "../wire/wire_samples.ts";
import type { Target } from "./fuzzer.ts";
import { allChunks, asyncChunks } from "../core/state_machine/async_chunks.ts";

/** A store behind a `CommandGate`, as in a node, in the newest format. */
class Replica {
  readonly store = new KeyValueStore();
  readonly gate = new CommandGate(this.store);
  #index = 0;
  #nowMs = 1_000;

  constructor() {
    this.gate.useFormat(FORMAT_MAX);
  }

  /** Validates the payload as a leader does, and applies it only if it is accepted. */
  propose(payload: Uint8Array): void {
    const id = payload.subarray(0, COMMAND_ID_BYTES);
    if (this.gate.refusalReason(id, payload.subarray(COMMAND_ID_BYTES)) !== null) return;
    this.#index += 1;
    this.#nowMs += 1_000;
    this.gate.applyEntry(payload, { index: this.#index, term: 1, logTimeMs: this.#nowMs });
  }

  get snapshot(): Uint8Array {
    return joinBytes(allChunks(this.gate.takeSnapshot()));
  }

  static async restore(snapshot: Uint8Array): Promise<Replica> {
    const replica = new Replica();
    await replica.gate.restoreSnapshot(inChunks(snapshot), { format: FORMAT_MAX });
    // Continue the log after the snapshot. A node reads this index from the file header.
    const history = decodeKvResult(replica.gate.query(encodeKvQuery({ type: "history" })));
    if (history.type === "history") replica.#index = history.revision;
    replica.#nowMs = 2 ** 50;
    return replica;
  }
}

async function* inChunks(bytes: Uint8Array): AsyncGenerator<Uint8Array, void> {
  for (let start = 0; start < bytes.length; start += 1_000) {
    yield bytes.subarray(start, start + 1_000);
  }
}

/** Concatenates the payloads, each with a 16-bit length prefix. */
function joinPayloads(payloads: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(payloads.flatMap((payload) => [
    payload.length & 0xff,
    payload.length >>> 8,
    ...payload,
  ]));
}

function* splitPayloads(input: Uint8Array): Generator<Uint8Array, void> {
  for (let start = 0; start + 2 <= input.length;) {
    const end = start + 2 + (input[start]! | (input[start + 1]! << 8));
    yield input.subarray(start + 2, end);
    start = end;
  }
}

const requestId = (number: number): Uint8Array =>
  makeRequestId(1_000, new Uint8Array(10).fill(number));
const plainPayloads = kvCommands.map((command, i) =>
  encodeCommandPayload(requestId(i), encodeKvCommand(command))
);
const put = encodeKvCommand(kvCommands[0]!);

/** The lifecycle of one session. The session's number is the index of its first entry. */
const sessionPayloads = [
  encodeCommandPayload(makeOpenSessionId(new Uint8Array(8)), encodeOpenSession(60_000)),
  ...[1, 2, 2].map((sequence) =>
    encodeCommandPayload(
      makeSessionCommandId({ session: 1, sequence, lowestUnanswered: 1 }),
      put,
    )
  ),
  ...[SessionControl.keepAlive, SessionControl.close].map((control) =>
    encodeCommandPayload(
      makeSessionCommandId({ session: 1, sequence: 0, lowestUnanswered: 0 }),
      Uint8Array.of(control),
    )
  ),
];

const logs = [
  plainPayloads,
  plainPayloads.toReversed(),
  sessionPayloads,
  [...sessionPayloads.slice(0, 4), ...plainPayloads.slice(0, 6)],
  ...plainPayloads.map((payload) => [payload]),
].map(joinPayloads);

function replicaOf(log: Uint8Array): Replica {
  const replica = new Replica();
  for (const payload of splitPayloads(log)) replica.propose(payload);
  return replica;
}

/** Repairs the lengths, sequence numbers and checksums of the snapshot's frames. */
function repairSnapshot(input: Uint8Array): Uint8Array {
  const snapshot = input.slice();
  let number = 0;
  for (let start = 0; start + SNAPSHOT_FRAME_HEADER_BYTES <= snapshot.length;) {
    const bodyStart = start + SNAPSHOT_FRAME_HEADER_BYTES;
    const bodyBytes = Math.min(getUint32(snapshot, start), snapshot.length - bodyStart);
    const end = bodyStart + bodyBytes;
    putUint32(snapshot, start, bodyBytes);
    putUint32(snapshot, start + 8, number);
    const isLast = snapshot[start + 12] !== 0;
    snapshot[start + 12] = isLast ? 1 : 0;
    putUint32(snapshot, start + 4, crc32(snapshot.subarray(start + 8, end)));
    number = isLast ? 0 : number + 1;
    start = end;
  }
  return snapshot;
}

/** A client that receives `result` as the response to every request. */
function stubClient(result: Uint8Array): KeyValueClient {
  const commandId = requestId(0);
  const proposer: Proposer = {
    propose: () => Promise.resolve({ index: 9, term: 1, duplicate: false, result, commandId }),
    query: () => Promise.resolve({ servedBy: 1, index: 9, ageMs: 0, result }),
  };
  return new KeyValueClient(proposer);
}

const requests: readonly ((store: KeyValueClient) => Promise<unknown>)[] = [
  (store) => store.getItem("key"),
  (store) => store.getItem("key", { revision: 3 }),
  (store) => store.put("key", "value", { returnPrevious: true }),
  (store) => store.delete("key"),
  (store) => store.deletePrefix("k"),
  (store) => store.increment("key"),
  (store) => store.list("k"),
  (store) => store.history(),
  (store) => store.grantLease(1_000),
  (store) => store.lease(7),
  (store) => store.transaction({ then: [{ put: "key", value: "value" }, { get: "key" }] }),
];

/** Shared by all runs, because queries do not modify it. */
const queried = replicaOf(logs[0]!);

function typedStreamOf(root: Container): Uint8Array {
  return joinBytes([...encodeStream(new FrozenState(), { root, meta: null })]);
}

function typedSnapshots(): Uint8Array[] {
  const shared = { at: new Date(0), $count: 1n, 7: [undefined, NaN, "é"] };
  const root: unknown[] = [shared, new Map([[1, shared]]), new Set(["a", null])];
  root.push(root);
  return [typedStreamOf(root), typedStreamOf(new Set(Array(300).keys())), encodeState(root)];
}

export const machineTargets: readonly Target[] = [
  {
    name: "typed-snapshot",
    samples: typedSnapshots,
    words: ["[],", "[0],", '["map"],', '["object"],', '["text","a"],', "]\n[", "null,", "-0,"],
    read: async (input) => {
      const { root } = await decodeSnapshot(asyncChunks([input]));
      const again = await decodeSnapshot(asyncChunks([typedStreamOf(root)]));
      assert.deepEqual(encodeState(again.root), encodeState(root));
    },
    refusals: [BadDataError],
  },
  {
    name: "log-entries",
    samples: () => logs,
    read: async (input) => {
      const replica = replicaOf(input);
      const restored = await Replica.restore(replica.snapshot);
      assert.deepEqual(
        restored.gate.stateHash(),
        replica.gate.stateHash(),
        "the restored state differs",
      );
    },
    refusals: [],
    share: 0.3,
    fixedBytes: 4 * 1024 * 1024,
  },
  {
    name: "query-answer",
    samples: () => kvQueries.map(encodeKvQuery),
    read: (input) => void decodeKvResult(queried.gate.query(input)),
    refusals: [],
  },
  {
    name: "watch-request",
    samples: () => kvWatches.map(encodeKvWatch),
    read: (input) => {
      const reader = { takesMore: true, told: () => {}, ended: () => {} };
      const { watches } = queried.store;
      const watch = watches.open(input, reader, 1);
      watches.follow();
      while (watches.catchUp());
      watch?.end();
    },
    refusals: [RaftError],
  },
  {
    name: "snapshot-state",
    samples: () => logs.slice(0, 4).map((log) => replicaOf(log).snapshot),
    repair: repairSnapshot,
    read: async (input) => {
      const replica = await Replica.restore(input);
      const again = await Replica.restore(replica.snapshot);
      assert.deepEqual(again.gate.stateHash(), replica.gate.stateHash(), "state differs");
      for (const payload of plainPayloads) replica.propose(payload);
    },
    refusals: [BadDataError],
    share: 0.3,
    fixedBytes: 4 * 1024 * 1024,
  },
  {
    name: "machine-answer",
    samples: () => kvResults.map(encodeKvResult),
    read: async (input) => {
      for (const request of requests) {
        await request(stubClient(input)).catch((error) => {
          if (!(error instanceof RaftError)) throw error;
        });
      }
    },
    refusals: [],
  },
];
