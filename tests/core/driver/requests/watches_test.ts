import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Query, Reads } from "../../../../src/core/driver/requests/reads.ts";
import { Watches } from "../../../../src/core/driver/requests/watches.ts";
import { OverloadedError, type RaftError, ShutdownError } from "../../../../src/base/errors.ts";
import { READS_WAITING_MAX, WATCHES_STARTING_MAX } from "../../../../src/base/limits.ts";
import {
  decodeLiveMessage,
  encodeLiveMessage,
} from "../../../../src/wire/messages/live_query_messages.ts";
import { DriverClock, FakeDriver } from "../driver_world.ts";

const NOTHING = new Uint8Array(0);

describe("Watches", () => {
  it("limits the number of watches that are being opened, and does not count them towards the limit on waiting reads", () => {
    const driver = new FakeDriver();
    // No read is confirmed in this test, so the omitted dependencies are never used.
    const options = {
      clock: new DriverClock(),
      random: { uint32: () => 1 },
      gate: { store: { access: null } },
    };
    const reads = new Reads(options as never, driver, {} as never);
    const asked: Query[] = [];
    const submitQuery = (query: Query): void => {
      asked.push(query);
      reads.add(query);
    };
    const watches = new Watches(options as never, driver, { reads, submitQuery } as never);
    const errors: RaftError[] = [];
    const failed = (_: number, error: RaftError): void => void errors.push(error);
    const sink = { canAcceptMore: true, watchEvent: () => {}, watchFailed: failed };
    const open = (id: number): void =>
      watches.open(NOTHING, { consistency: "linearizable", maxAgeMs: 0 }, sink, id);
    for (let id = 0; id < WATCHES_STARTING_MAX; id += 1) open(id);
    const reader = { queryAnswered: () => {}, queryFailed: failed };
    for (let correlationId = 0; correlationId < READS_WAITING_MAX; correlationId += 1) {
      reads.add({ query: NOTHING, correlationId, arrivedAtMs: 0, sink: reader });
    }
    assert.equal(errors.length, 0);

    open(WATCHES_STARTING_MAX);
    assert.ok(errors[0] instanceof OverloadedError);
    assert.match(
      errors[0].message,
      new RegExp(`${WATCHES_STARTING_MAX} watches are waiting to start`),
    );

    // Cancelled watches also free their slots, whether their read fails or succeeds.
    watches.cancel(sink, null);
    asked[0]!.sink.queryFailed(0, new ShutdownError("It stops"));
    asked[1]!.sink.queryAnswered(1, undefined as never);
    assert.equal(reads.watchCount, WATCHES_STARTING_MAX - 2);
  });

  it("keeps no copy of a subscriber's query for later permission checks", () => {
    const access = { rulesChanged: () => {} };
    const store = { access, watches: { liveSql: { isOn: true }, open: () => ({}) } };
    const options = { clock: new DriverClock(), electionTimeoutMs: 1_000, gate: { store } };
    const submitQuery = ({ sink }: Query): void => sink.queryAnswered(1, undefined as never);
    const parts = { reads: { watchCount: 0 }, submitQuery };
    const watches = new Watches(options as never, new FakeDriver(), parts as never);
    const checkedBytes: number[] = [];
    const watchError = (request: Uint8Array): null => {
      checkedBytes.push(decodeLiveMessage(request)!.body.length);
      return null;
    };
    const request = encodeLiveMessage({ index: 0, body: new Uint8Array(1_000) });
    const sink = { authorizer: { watchError } };
    watches.open(request, { consistency: "linearizable", maxAgeMs: 0 }, sink as never, 1);
    access.rulesChanged();
    watches.close();
    assert.deepEqual(checkedBytes, [1_000, 0]);
  });
});
