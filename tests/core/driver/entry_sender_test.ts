import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { SendEntries } from "../../../src/core/consensus/effects.ts";
import type { Message } from "../../../src/core/consensus/messages.ts";
import { EntrySender } from "../../../src/core/driver/entry_sender.ts";
import { TailCache } from "../../../src/core/driver/tail_cache.ts";
import type { Log, RecordBatch } from "../../../src/core/storage/log/log.ts";
import type { Transport } from "../../../src/core/transport/transport.ts";
import { FakeDriver } from "./driver_world.ts";
import { appendEntries } from "../../kit/core_messages.ts";
import { drainMicrotasks } from "../../kit/microtask_drain.ts";

const BATCH: RecordBatch = { firstIndex: 3, lastIndex: 4, bytes: new Uint8Array(96) };

const EFFECT: SendEntries = {
  to: 2,
  lastIndex: 4,
  message: appendEntries({ term: 7, prevLogIndex: 2, prevLogTerm: 6, leaderCommit: 2 }),
};

/** A sender on a leader of term 7. Its cache is empty, so it waits for a log read. */
class SenderWorld {
  readonly messages: Message[] = [];
  readonly driver = new FakeDriver();
  readonly #read: Promise<RecordBatch>;
  #finishRead: (error: Error | undefined) => void = () => {};

  constructor({ lacksMemory = false } = {}) {
    this.#read = new Promise((resolve, reject) => {
      this.#finishRead = (error) => error === undefined ? resolve(BATCH) : reject(error);
    });
    const log = { firstIndex: 1, lastIndex: 4, read: () => this.#read };
    const transport = {
      isConnected: () => true,
      stateOf: () => ({ lacksMemory }),
      send: (_: number, message: Message) => void this.messages.push(message),
      flush: () => {},
    };
    const options = {
      log: log as unknown as Log,
      transport: transport as unknown as Transport,
      appendBytesMax: 1_000,
    };
    this.driver.term = 7;
    const sender = new EntrySender(options, this.driver, new TailCache(1));
    sender.send(EFFECT);
    assert.deepEqual(this.messages, []);
  }

  /** Completes the log read, or fails it with `error`. */
  async complete(error?: Error): Promise<void> {
    this.#finishRead(error);
    await this.#read.catch(() => {});
    await drainMicrotasks();
  }
}

describe("EntrySender", () => {
  it("fills the window of a follower that lacks memory eight times as fast", async () => {
    const world = new SenderWorld({ lacksMemory: true });
    await world.complete();
    const sent = { type: "sent", peer: 2, term: 7, lastIndex: 4, bytes: 8 * BATCH.bytes.length };
    assert.deepEqual(world.driver.inputs, [sent]);
  });

  it("sends the entries that it read and reports the last index sent", async () => {
    const world = new SenderWorld();
    await world.complete();
    const [message] = world.messages;
    assert.ok(message?.type === "appendEntriesRequest");
    assert.deepEqual([message.entries?.firstIndex, message.entries?.lastIndex], [3, 4]);
    assert.deepEqual(world.driver.inputs, [{
      type: "sent",
      peer: 2,
      term: 7,
      lastIndex: 4,
      bytes: 96,
    }]);
  });

  it("sends nothing if its leadership ended while it was reading the entries", async () => {
    for (const [isLeader, term] of [[false, 7], [true, 9]] as const) {
      const world = new SenderWorld();
      Object.assign(world.driver, { isLeader, term });
      await world.complete();
      assert.deepEqual(world.messages, [], "another leader may have changed the log");
      assert.equal(world.driver.inputs.length, 1, "the core is notified that the send ended");
    }
  });

  it("tolerates a read that fails after leadership was lost", async () => {
    const world = new SenderWorld();
    world.driver.isLeader = false;
    await world.complete(new Error("gone"));
    assert.deepEqual(world.driver.inputs, [{
      type: "sent",
      peer: 2,
      term: 7,
      lastIndex: 2,
      bytes: 0,
    }]);
  });
});
