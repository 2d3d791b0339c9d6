import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Input } from "../../../../src/core/consensus/input.ts";
import type {
  InstallSnapshotRequest,
  InstallSnapshotResponse,
  Message,
} from "../../../../src/core/consensus/messages.ts";
import { verifiedMessage } from "../../../../src/core/driver/message_intake.ts";
import { SnapshotIntake } from "../../../../src/core/driver/snapshots/snapshot_intake.ts";
import { SnapshotSender } from "../../../../src/core/driver/snapshots/snapshot_sender.ts";
import { isSameBytes } from "../../../../src/base/bytes.ts";
import { ProtocolError } from "../../../../src/base/errors.ts";
import {
  SNAPSHOT_WINDOW_BYTES_MAX,
  SNAPSHOT_WINDOW_BYTES_MIN,
} from "../../../../src/base/limits.ts";
import { type LogFields, type Logger, silentLogger } from "../../../../src/base/logger.ts";
import { MemoryLog } from "../../../../src/core/storage/log/memory_log.ts";
import type { SnapshotMeta } from "../../../../src/core/storage/snapshots/snapshot_format.ts";
import type {
  SnapshotReceiver,
  SnapshotStore,
} from "../../../../src/core/storage/snapshots/snapshot_store.ts";
import type { Transport } from "../../../../src/core/transport/transport.ts";
import { DriverClock, ELECTION_TIMEOUT_MS, FakeDriver } from "../driver_world.ts";
import { configurationWith } from "../../../kit/configurations.ts";

const EFFECT = { to: 2, term: 3, session: 1 };
const MIB = 2 ** 20;
const FIRST_CHUNK_BYTES = SNAPSHOT_WINDOW_BYTES_MIN / 4;

function metaOf(lastIncludedIndex: number): SnapshotMeta {
  return {
    snapshotId: String(lastIncludedIndex).padStart(32, "0"),
    clusterId: "",
    lastIncludedIndex,
    lastIncludedTerm: 2,
    logTimeMs: 1,
    configurationIndex: 1,
    configuration: configurationWith([]),
  };
}

/** Returns snapshot bytes that vary by offset, so that a misplaced chunk is detected. */
function bytesOf(lastIncludedIndex: number, chunks: number): Uint8Array {
  const bytes = new Uint8Array(chunks * FIRST_CHUNK_BYTES - 5);
  for (let i = 0; i < bytes.length; i += 1) bytes[i] = (i >>> 10) * 7 + lastIncludedIndex;
  return bytes;
}

/** A snapshot sender and receiver whose messages are delivered by the test. */
class Exchange {
  readonly clock = new DriverClock();
  readonly driver = new FakeDriver();
  bytes = bytesOf(10, 9);
  meta = metaOf(10);
  openReaders = 0;
  receiver: { id: string; bytes: Uint8Array; stored: number } | null = null;
  readonly received: Uint8Array[] = [];
  requests: InstallSnapshotRequest[] = [];
  responses: InstallSnapshotResponse[] = [];
  readonly failures: unknown[] = [];
  /** The last included indexes of the rejected snapshots. */
  readonly refusals: number[] = [];
  /** The log lines of both sides. */
  readonly lines: [message: string, fields: LogFields | undefined][] = [];
  readonly sender: SnapshotSender;
  readonly intake: SnapshotIntake;

  constructor() {
    const latest = () => ({ meta: this.meta, totalBytes: this.bytes.length });
    const info = (message: string, fields?: LogFields) => void this.lines.push([message, fields]);
    const logger: Logger = { ...silentLogger, info };
    this.sender = new SnapshotSender(
      {
        clock: this.clock,
        log: new MemoryLog({ clock: this.clock }),
        transport: transportOf((message) => this.requests.push(message as InstallSnapshotRequest)),
        snapshots: {
          get latest() {
            return latest();
          },
          openReader: (snapshot) => {
            const { bytes } = this;
            this.openReaders += 1;
            return Promise.resolve({
              snapshot,
              read: (offset, bytesMax) => Promise.resolve(bytes.slice(offset, offset + bytesMax)),
              close: () => Promise.resolve(void (this.openReaders -= 1)),
            });
          },
        },
        logger,
        electionTimeoutMs: ELECTION_TIMEOUT_MS,
      },
      this.driver,
      {
        replaceUnusable: (_, error) => Promise.resolve(void this.failures.push(error)),
        refused: ({ meta }) => Promise.resolve(void this.refusals.push(meta.lastIncludedIndex)),
      },
    );
    this.intake = new SnapshotIntake(
      {
        clock: this.clock,
        logger,
        transport: transportOf((message) =>
          this.responses.push(message as InstallSnapshotResponse)
        ),
        snapshots: { receive: (reception) => this.#receive(reception) },
      },
      this.driver,
      {
        recordReceived: () => void this.received.push(this.receiver!.bytes),
        recordReceiveFailure: (error) => void this.failures.push(error),
      },
    );
    this.driver.term = 3;
  }

  get ended(): Input[] {
    return this.driver.inputs.filter(({ type }) => type === "snapshotEnded");
  }

  /** The size of the chunks that are sent but not delivered. */
  get pendingBytes(): number {
    return this.requests.reduce((sum, { data }) => sum + data.length, 0);
  }

  /** Delivers the pending requests, then the responses to them. */
  async roundTrip(): Promise<void> {
    for (const request of this.requests.splice(0)) this.intake.enqueue({ from: 1, request });
    await this.clock.runUntilIdle();
    for (const response of this.responses.splice(0)) this.sender.onResponse(2, response);
    await this.clock.runUntilIdle();
  }

  /** Delivers messages until none are pending. */
  async deliverAll(): Promise<void> {
    do {
      await this.roundTrip();
    } while (this.requests.length > 0 || this.responses.length > 0);
  }

  #receive(reception: Parameters<SnapshotStore["receive"]>[0]): Promise<SnapshotReceiver> {
    const { snapshotId: id, totalBytes } = reception;
    if (this.receiver?.id !== id) {
      this.receiver = { id, bytes: new Uint8Array(totalBytes), stored: 0 };
    }
    const current = this.receiver;
    return Promise.resolve({
      ...reception,
      get storedBytes() {
        return current.stored;
      },
      append: (offset, bytes) => {
        assert.equal(offset, current.stored, "gap or duplicate bytes");
        current.bytes.set(bytes, offset);
        current.stored += bytes.length;
        return Promise.resolve();
      },
      finish: () => Promise.resolve({ meta: this.meta, totalBytes }),
      abort: () => Promise.resolve(),
    });
  }
}

function transportOf(sent: (message: Message) => void): Transport {
  return {
    setPeers: () => {},
    send: (_, message) => {
      if (
        message.type !== "stateHash" && message.type !== "stuck" &&
        message.type !== "rulesNotice" && message.type !== "wallClock"
      ) sent(message);
    },
    flush: () => {},
    isConnected: () => true,
    peerReply: () => null,
    close: () => {},
  };
}

describe("sending and receiving a snapshot", () => {
  it("transfers every byte and never exceeds the send window", async () => {
    const exchange = new Exchange();
    exchange.sender.send(EFFECT);
    await exchange.clock.runUntilIdle();
    assert.deepEqual(exchange.requests.map(({ data }) => data.length), [0], "a probe first");
    exchange.intake.enqueue({ from: 1, request: exchange.requests.shift()! });
    await exchange.clock.runUntilIdle();
    exchange.sender.onResponse(2, exchange.responses.shift()!);
    await exchange.clock.runUntilIdle();
    assert.equal(exchange.pendingBytes, SNAPSHOT_WINDOW_BYTES_MIN);
    await exchange.deliverAll();
    assert.deepEqual(exchange.received, [exchange.bytes]);
    assert.deepEqual(exchange.failures, []);
    const bytes = exchange.bytes.length;
    assert.deepEqual(exchange.lines, [
      ["Sending a snapshot", { event: "snapshot_sending", index: 10, to: 2, bytes }],
      ["Receiving a snapshot", {
        event: "snapshot_receiving",
        index: 10,
        from: 1,
        bytes,
        storedBytes: 0,
      }],
    ]);
  });

  it("resumes at the follower's offset after each lost connection (bug: mixed snapshot chunks)", async () => {
    const exchange = new Exchange();
    for (let lost = 0; exchange.received.length === 0; lost += 1) {
      assert.ok(lost < 20, "it never ends");
      exchange.sender.send(EFFECT);
      for (let hop = 0; hop < 2 + lost % 3; hop += 1) {
        await exchange.roundTrip();
      }
      exchange.requests = [];
      exchange.responses = [];
      exchange.sender.connectionLost(2);
    }
    assert.deepEqual(exchange.received, [exchange.bytes]);
    assert.equal(exchange.ended.length > 1, true);
  });

  it("tolerates duplicate, late and out-of-order chunks (bug: mixed snapshot chunks)", async () => {
    const exchange = new Exchange();
    // The transfer must not end within three round trips.
    exchange.bytes = bytesOf(10, 20);
    exchange.sender.send(EFFECT);
    const seen: InstallSnapshotRequest[] = [];
    for (let hop = 0; hop < 3; hop += 1) {
      seen.push(...exchange.requests);
      await exchange.roundTrip();
    }
    for (const request of seen.reverse()) exchange.intake.enqueue({ from: 1, request });
    await exchange.clock.runUntilIdle();
    await exchange.deliverAll();
    assert.deepEqual(exchange.received, [exchange.bytes]);
    assert.deepEqual(exchange.failures, []);
  });

  it("ignores a chunk from a deposed leader (bug: mixed snapshot chunks)", async () => {
    const exchange = new Exchange();
    exchange.sender.send(EFFECT);
    await exchange.clock.runUntilIdle();
    const [request] = exchange.requests.splice(0);
    exchange.driver.term = 4;
    exchange.intake.enqueue({ from: 1, request: request! });
    await exchange.clock.runUntilIdle();
    assert.deepEqual([exchange.receiver, exchange.responses], [null, []]);
  });

  it("resumes an interrupted transfer with the old snapshot even if a newer one exists, and uses the newer one next time (bug: mixed snapshot chunks)", async () => {
    const exchange = new Exchange();
    const first = exchange.bytes;
    exchange.sender.send(EFFECT);
    for (const _ of [1, 2]) {
      await exchange.roundTrip();
    }
    exchange.sender.connectionLost(2);
    exchange.requests = [];
    // A newer snapshot replaces the file, but the resumed transfer still reads the old one.
    exchange.bytes = bytesOf(20, 2);
    exchange.meta = metaOf(20);
    exchange.sender.send(EFFECT);
    await exchange.deliverAll();
    assert.deepEqual(exchange.received, [first]);
    exchange.sender.stop();
    await exchange.clock.runUntilIdle();
    assert.equal(exchange.openReaders, 0);
    exchange.sender.send(EFFECT);
    await exchange.deliverAll();
    assert.deepEqual(exchange.received[1], exchange.bytes);
  });

  it("retries if there is no response, and eventually gives up", async () => {
    const exchange = new Exchange();
    exchange.sender.send(EFFECT);
    await exchange.clock.pass(3.5 * ELECTION_TIMEOUT_MS);
    assert.equal(exchange.requests.length, 4);
    assert.equal(exchange.ended.length, 0);
    await exchange.clock.pass(10 * ELECTION_TIMEOUT_MS);
    assert.deepEqual(exchange.ended, [{ type: "snapshotEnded", peer: 2, term: 3, session: 1 }]);
    await exchange.clock.pass(20 * ELECTION_TIMEOUT_MS);
    assert.deepEqual([exchange.openReaders, exchange.clock.waiting], [0, 0]);
  });

  it("rejects a chunk with a wrong checksum", () => {
    const request = {
      type: "installSnapshotRequest",
      term: 1,
      session: 0,
      snapshotId: metaOf(1).snapshotId,
      lastIncludedIndex: 1,
      lastIncludedTerm: 1,
      totalBytes: 3,
      offset: 0,
      dataChecksum: 1,
      data: Uint8Array.of(1, 2, 3),
    } as const;
    assert.throws(() => verifiedMessage(request), ProtocolError);
  });
});

describe("the window of a snapshot transfer", () => {
  const LARGE = bytesOf(10, 24 * MIB / FIRST_CHUNK_BYTES);

  /** Returns a transfer whose largest window is in flight. */
  async function atLargestWindow(): Promise<Exchange> {
    const exchange = new Exchange();
    exchange.bytes = LARGE;
    exchange.sender.send(EFFECT);
    for (let hop = 0; hop < 5; hop += 1) await exchange.roundTrip();
    assert.equal(exchange.pendingBytes, SNAPSHOT_WINDOW_BYTES_MAX);
    return exchange;
  }

  function assertReceived({ received, failures }: Exchange): void {
    assert.deepEqual([received.length, failures], [1, []]);
    assert.ok(isSameBytes(received[0]!, LARGE));
  }

  it("stops growing at four chunks of 1 MiB, and halves after a slow round trip", async () => {
    const exchange = await atLargestWindow();
    await exchange.roundTrip();
    assert.deepEqual(exchange.requests.map(({ data }) => data.length), [MIB, MIB, MIB, MIB]);
    for (const windowBytes of [2 * MIB, MIB, MIB / 2, MIB / 2]) {
      await exchange.clock.pass(ELECTION_TIMEOUT_MS / 4);
      await exchange.roundTrip();
      assert.ok(exchange.pendingBytes <= windowBytes, `${exchange.pendingBytes} bytes`);
      assert.equal(exchange.requests.at(-1)!.data.length, windowBytes / 4);
    }
    await exchange.deliverAll();
    assertReceived(exchange);
  });

  it("resumes from its largest size after a lost connection, and grows again", async () => {
    const exchange = await atLargestWindow();
    const [, firstLost] = exchange.requests;
    exchange.requests.length = 1;
    await exchange.roundTrip();
    exchange.requests = [];
    exchange.sender.connectionLost(2);
    exchange.sender.send(EFFECT);
    await exchange.roundTrip();
    assert.equal(exchange.requests[0]!.offset, firstLost!.offset);
    let largestBytes = 0;
    while (exchange.requests.length > 0) {
      largestBytes = Math.max(largestBytes, exchange.pendingBytes);
      await exchange.roundTrip();
    }
    assert.equal(largestBytes, 4 * MIB);
    assertReceived(exchange);
  });
});
