import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  WATCH_MISSED_REVISIONS_MAX,
  WATCH_REQUESTS_BYTES_MAX,
  WATCHES_MISSED_BYTES_MAX,
} from "../../../../../src/base/limits.ts";
import {
  type EtcdError,
  etcdError,
  GRPC_STATUS,
} from "../../../../../src/server/gateways/etcd/etcd_error.ts";
import { WATCH_CALLS } from "../../../../../src/server/gateways/etcd/services/watch_service.ts";
import { CatchUpBudget } from "../../../../../src/server/gateways/etcd/watches/catch_up_budget.ts";
import type {
  Event,
  WatchCreateRequest,
  WatchResponse,
} from "../../../../../src/wire/etcd/watch_messages.ts";
import type { KvCommand } from "../../../../../src/wire/key_value/kv_messages.ts";
import type { Sendable } from "../../../../../src/wire/protobuf/message_type.ts";
import { bytes, deletePrefix, put, textOf } from "../../../../stores/key_value/watched_replica.ts";
import { StoreClient, TestResponses } from "../store_client.ts";

const NOTHING: WatchCreateRequest = {
  key: bytes(""),
  rangeEnd: bytes(""),
  startRevision: 0,
  progressNotify: false,
  filters: [],
  prevKv: false,
  watchId: 0n,
  fragment: false,
};
const NO_REQUEST = {
  createRequest: undefined,
  cancelRequest: undefined,
  progressRequest: undefined,
};
const A_TO_C = { key: bytes("a"), rangeEnd: bytes("c") };
const EVERYTHING = { rangeEnd: new Uint8Array(1) };

/** Formats a put as `+a=1 was 0@12` and a delete as `-a@12`, where 12 is the revision. */
function nameOf({ type, kv, prevKv }: Sendable<Event>): string {
  const before = prevKv === undefined ? "" : ` was ${textOf(prevKv.value!).slice(0, 3)}`;
  const now = type === "PUT" ? `+${textOf(kv!.key!)}=${textOf(kv!.value!).slice(0, 3)}` : "";
  return `${now || `-${textOf(kv!.key!)}`}${before}@${kv!.modRevision}`;
}

/** Formats each message as `WATCH_ID REVISION:EVENT_COUNT`. */
function countEvents(sent: readonly string[]): string[] {
  return sent.map((text) => `${/^\S+ \d+/.exec(text)}:${text.split("@").length - 1}`);
}

/** One watch stream. Methods return the new messages as `WATCH_ID REVISION DETAILS`. */
class WatchStreamWorld {
  readonly client = new StoreClient();
  readonly responses = new TestResponses<WatchResponse>();
  readonly #stream = WATCH_CALLS.streams!["etcdserverpb.Watch/Watch"]!
    .open(this.client, this.responses);

  async create(request: Partial<WatchCreateRequest>): Promise<string[]> {
    this.#stream.message({ ...NO_REQUEST, createRequest: { ...NOTHING, ...request } });
    return await this.sent();
  }

  async cancel(watchId: bigint): Promise<string[]> {
    this.#stream.message({ ...NO_REQUEST, cancelRequest: { watchId } });
    return await this.sent();
  }

  async requestProgress(): Promise<string[]> {
    this.#stream.message({ ...NO_REQUEST, progressRequest: {} });
    return await this.sent();
  }

  end(): void {
    this.#stream.cancelled();
  }

  /** Simulates that the client has read everything. */
  drain(): void {
    this.responses.canAcceptMore = true;
    this.#stream.drained();
  }

  async write(...commands: KvCommand[]): Promise<string[]> {
    for (const command of commands) await this.client.command(command);
    return await this.sent();
  }

  async pass(durationMs: number): Promise<string[]> {
    await this.client.clock.pass(durationMs);
    return await this.sent();
  }

  async sent(): Promise<string[]> {
    this.client.replica.notify();
    await this.client.clock.runUntilIdle();
    return this.responses.sent.splice(0).map((response) => {
      const { header, watchId, events = [], created, canceled, compactRevision } = response;
      const words = [
        created && "created",
        canceled && "canceled",
        compactRevision && `compacted to ${compactRevision}`,
        response.cancelReason,
        response.fragment && "part",
        ...(events as readonly Sendable<Event>[]).map(nameOf),
      ];
      return [watchId, header!.revision, ...words.filter(Boolean)].join(" ");
    });
  }
}

async function worldWith(...writes: Parameters<WatchStreamWorld["write"]>) {
  const world = new WatchStreamWorld();
  await world.write(...writes);
  return world;
}

describe("Watch", () => {
  it("reports the revision at creation, and then sends changes", async () => {
    const world = await worldWith(put("a", "1"), put("x"));
    assert.deepEqual(await world.create(A_TO_C), ["0 12 created"]);
    assert.deepEqual(await world.create({ key: bytes("x"), prevKv: true }), ["1 12 created"]);
    assert.deepEqual(
      await world.write(put("b", "2"), put("x", "3"), put("z"), deletePrefix("a")),
      ["0 13 +b=2@13", "1 14 +x=3 was v@14", "0 16 -a@16"],
    );
  });

  it("starts at a past or future revision", async () => {
    const world = await worldWith(put("a", "1"), put("a", "2"));
    assert.deepEqual(await world.create({ ...EVERYTHING, startRevision: 11 }), [
      "0 12 created",
      "0 12 +a=1@11 +a=2@12",
    ]);
    assert.deepEqual(await world.create({ ...EVERYTHING, startRevision: 14 }), ["1 12 created"]);
    assert.deepEqual(await world.write(put("a", "3")), ["0 13 +a=3@13"]);
    assert.deepEqual(await world.write(put("a", "4")), ["0 14 +a=4@14", "1 14 +a=4@14"]);
  });

  it("cancels a watch whose revision is compacted, at creation or later", async () => {
    const world = await worldWith(put("a"), put("a"), put("a"), { type: "compact", revision: 13 });
    assert.deepEqual(await world.create({ ...EVERYTHING, startRevision: 12 }), [
      "0 13 created",
      "0 13 canceled compacted to 13",
    ]);
    assert.deepEqual(await world.create(EVERYTHING), ["1 13 created"]);
    world.responses.canAcceptMore = false;
    await world.write(put("a"), put("a"), { type: "compact", revision: 16 });
    world.responses.canAcceptMore = true;
    assert.deepEqual(await world.sent(), ["1 16 canceled compacted to 16"]);
    assert.equal(world.client.watchCount, 0);
  });

  it("identifies watches by id, and accepts client-chosen ids", async () => {
    const world = await worldWith(put("x"));
    assert.deepEqual(await world.create({ ...A_TO_C, watchId: 1n }), ["1 11 created"]);
    assert.deepEqual(await world.create(A_TO_C), ["0 11 created"]);
    assert.deepEqual(await world.create(A_TO_C), ["2 11 created"]);
    assert.deepEqual(await world.create({ ...A_TO_C, watchId: 2n }), [
      "-1 11 created canceled mvcc: duplicate watch ID provided on the WatchStream",
    ]);
    assert.deepEqual(await world.create({ key: bytes("c"), rangeEnd: bytes("c") }), [
      "-1 11 created canceled mvcc: watcher range is empty",
    ]);
    assert.deepEqual(await world.cancel(1n), ["1 11 canceled"]);
    assert.deepEqual(await world.cancel(1n), []);
    const large = 2n ** 53n + 1n;
    const chosen = { key: bytes("c"), watchId: large };
    assert.deepEqual(await world.create(chosen), [`${large} 11 created`]);
    assert.deepEqual(await world.cancel(large - 1n), []);
    assert.deepEqual(await world.cancel(large), [`${large} 11 canceled`]);
    const told = await world.write(put("a"));
    assert.deepEqual(new Set(told), new Set(["0 12 +a=v@12", "2 12 +a=v@12"]));
    world.end();
    assert.equal(world.client.watchCount, 0);
    assert.equal(world.client.clock.waiting, 0);
  });

  it("applies the NOPUT and NODELETE filters", async () => {
    const world = new WatchStreamWorld();
    await world.create({ ...EVERYTHING, filters: ["NOPUT"] });
    await world.create({ ...EVERYTHING, filters: ["NODELETE"] });
    assert.deepEqual(await world.write(put("a", "1"), deletePrefix("a")), [
      "1 11 +a=1@11",
      "0 12 -a@12",
    ]);
  });

  it("sends a revision in one message, or in fragments if requested", async () => {
    const world = new WatchStreamWorld();
    const names = Array.from({ length: 20 }, (_, i) => `a${10 + i}`);
    await world.write(...names.map((name) => put(name, "x".repeat(100_000))));
    await world.create({ ...EVERYTHING, prevKv: true });
    await world.create({ ...EVERYTHING, prevKv: true, fragment: true });
    const told = (await world.write(deletePrefix("a"), put("b", "1")))
      .map((text) => [text.slice(0, 9).trim(), text.split("@").length - 1]);
    assert.deepEqual(told.filter(([text]) => (text as string).startsWith("0")), [
      ["0 31 -a10", 20],
      ["0 32 +b=1", 1],
    ]);
    assert.deepEqual(told.filter(([text]) => (text as string).startsWith("1")), [
      ["1 31 part", 15],
      ["1 31 -a25", 5],
      ["1 32 +b=1", 1],
    ]);
  });

  it("sends past events in one message, or in fragments if requested", async () => {
    const world = await worldWith(
      ...Array.from({ length: 20 }, (_, i) => put(`a${i}`, "x".repeat(100_000))),
    );
    await world.write(put("x"));
    const past = { ...A_TO_C, startRevision: 11 };
    assert.deepEqual(countEvents(await world.create(past)), ["0 31:0", "0 30:20"]);
    const parts = await world.create({ ...past, fragment: true });
    assert.deepEqual(countEvents(parts), ["1 31:0", "1 30:15", "1 30:5"]);
    assert.deepEqual(parts.map((text) => text.includes("part")), [false, true, false]);
  });

  it("splits events to fit the client's message size limit", async () => {
    const world = new WatchStreamWorld();
    world.responses.messageBytesMax = 200_000;
    const sizes = [60_000, 60_000, 60_000, 30_000, 180_000, 60_000, 300_000, 60_000];
    await world.write(...sizes.map((size) => put("a", "x".repeat(size))), put("x"));
    const past = { ...A_TO_C, startRevision: 11 };
    const inParts = ["0 19:0", "0 13:3", "0 14:1", "0 15:1", "0 16:1", "0 17:1", "0 18:1"];
    assert.deepEqual(countEvents(await world.create(past)), inParts);
    assert.deepEqual(countEvents(await world.create({ ...past, fragment: true })), [
      "1 19:0",
      "1 18:8",
    ]);
    // The limit also applies if the watch is caught up and the node applies a large batch.
    world.client.replica.apply(...sizes.map((size) => put("a", "x".repeat(size))));
    const told = countEvents(await world.sent()).filter((text) => text.startsWith("0"));
    assert.deepEqual(told.map((text) => text.split(":")[1]), ["3", "1", "1", "1", "1", "1"]);
  });

  it("limits the number of revisions per message", async () => {
    const world = new WatchStreamWorld();
    const count = 2 * WATCH_MISSED_REVISIONS_MAX;
    await world.write(...Array.from({ length: count }, () => put("a")));
    const told = countEvents(await world.create({ ...A_TO_C, startRevision: 11 }))
      .map((text) => Number(text.split(":")[1]));
    assert.equal(told.length, 3);
    assert.equal(told[1]! + told[2]!, count);
    assert.ok(
      told[1]! >= WATCH_MISSED_REVISIONS_MAX && told[1]! < 1.1 * WATCH_MISSED_REVISIONS_MAX,
    );
  });

  it("sends an event without waiting for another change", async () => {
    const world = new WatchStreamWorld();
    await world.create(A_TO_C);
    // The node delivers this batch in slices, and only the first slice matches the watch.
    world.client.replica.apply(put("a", "1"), ...Array.from({ length: 2_000 }, () => put("x")));
    assert.deepEqual(await world.sent(), ["0 11 +a=1@11"]);
  });

  it("batches past events only while the shared catch-up memory budget allows, and frees the budget once the client reads or disconnects", async () => {
    const world = new WatchStreamWorld();
    const { node } = world.client;
    const others = new CatchUpBudget(node);
    const isFree = (): boolean => {
      const isTaken = others.reserve(WATCHES_MISSED_BYTES_MAX);
      others.free();
      return isTaken;
    };
    const names = ["a1", "a2", "a3", "a4", "a5"];
    await world.write(...names.map((name) => put(name, "x".repeat(60_000))), put("x"));
    const past = { ...A_TO_C, startRevision: 11 };
    others.reserve(WATCHES_MISSED_BYTES_MAX);
    assert.deepEqual(
      countEvents(await world.create(past)),
      ["0 16:0", ...names.map((_, i) => `0 ${11 + i}:1`)],
    );
    others.free();
    assert.deepEqual(countEvents(await world.create(past)), ["1 16:0", "1 15:5"]);
    assert.ok(isFree());
    // The client stops reading after the first message with events.
    world.responses.send = (response, events) => {
      world.responses.sent.push({ ...response, ...events?.value });
      world.responses.canAcceptMore = events === undefined;
    };
    assert.deepEqual(countEvents(await world.create(past)), ["2 16:0", "2 15:5"]);
    assert.ok(!isFree());
    world.drain();
    assert.ok(isFree());
    await world.create(past);
    assert.ok(!isFree());
    world.end();
    assert.ok(isFree());
  });

  it("shares the encoded events between concurrent watchers", async () => {
    const client = new StoreClient();
    for (let i = 0; i < 1_000; i += 1) await client.command(put(`a${i}`, "x".repeat(1_024)));
    /** Returns the bytes buffered for `count` watchers that each receive all events. */
    const heldBytes = async (count: number): Promise<number> => {
      const waiting = new Set<ArrayBufferLike>();
      const told: number[] = [];
      const readers = Array.from({ length: count }, (_, i) => {
        const responses = new TestResponses<WatchResponse>();
        responses.canAcceptMore = false;
        told.push(0);
        responses.send = (_response, events) => {
          for (const piece of events?.chunks ?? []) {
            waiting.add(piece.buffer);
            told[i]! += piece.length;
          }
        };
        const stream = WATCH_CALLS.streams!["etcdserverpb.Watch/Watch"]!.open(client, responses);
        const createRequest = { ...NOTHING, ...A_TO_C, startRevision: 11 };
        stream.message({ ...NO_REQUEST, createRequest });
        return { responses, stream };
      });
      for (const { responses } of readers) responses.canAcceptMore = true;
      client.replica.notify();
      await client.clock.runUntilIdle();
      for (const { stream } of readers) stream.cancelled();
      assert.ok(told.every((bytes) => bytes === told[0] && bytes > 1_000 * 1_024));
      return [...waiting].reduce((sum, { byteLength }) => sum + byteLength, 0);
    };
    const one = await heldBytes(1);
    assert.ok(one < 1.1 * 1_000 * 1_100, `${one} bytes`);
    assert.equal(await heldBytes(100), one);
  });

  it("resumes without gaps or duplicates after the internal watch fails", async () => {
    const world = await worldWith(put("a", "1"));
    await world.create({ ...EVERYTHING, startRevision: 11 });
    await world.write(put("a", "2"));
    world.client.refusal = etcdError("noLeader");
    world.client.fail(etcdError("noLeader"));
    assert.deepEqual(await world.write(put("a", "3"), put("a", "4")), []);
    assert.deepEqual(await world.pass(5_000), []);
    world.client.refusal = null;
    assert.deepEqual(await world.pass(100), ["0 14 +a=3@13 +a=4@14"]);
    world.client.fail(etcdError("permissionDenied"));
    assert.deepEqual(await world.sent(), [
      "0 14 canceled rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    ]);
  });

  it("ends the stream as unavailable if the node has failed", async () => {
    const world = new WatchStreamWorld();
    await world.create(EVERYTHING);
    world.client.fail(new Error("The state of this node is wrong"));
    const { finished } = world.responses;
    assert.match(`${finished}`, /is wrong/);
    assert.equal((finished as EtcdError).status, GRPC_STATUS.unavailable);
  });

  it("delays its responses to create and cancel requests while there is no leader, and then sends them in request order", async () => {
    const world = await worldWith(put("x"));
    world.client.refusal = etcdError("noLeader");
    assert.deepEqual(await world.create(A_TO_C), []);
    assert.deepEqual(await world.create({ ...A_TO_C, watchId: 7n }), []);
    assert.deepEqual(await world.cancel(7n), []);
    world.client.refusal = null;
    assert.deepEqual(await world.pass(100), ["0 11 created", "7 11 created", "7 11 canceled"]);
    world.client.refusal = etcdError("permissionDenied");
    assert.match((await world.create(A_TO_C)).join(), /^-1 11 created canceled .*permission/);

    world.client.refusal = etcdError("noLeader");
    const key = new Uint8Array(WATCH_REQUESTS_BYTES_MAX / 4);
    for (let i = 0; i < 5; i += 1) await world.create({ key });
    assert.match(`${world.responses.finished}`, /too many requests/);
  });

  it("lets one quorum round confirm the watches that were queued before it, and no later ones", async () => {
    const world = await worldWith(put("x"));
    const { client } = world;
    const watch = client.watch.bind(client);
    const rounds: (() => void)[] = [];
    client.watch = (wanted, listener, options?: { isCaughtUp?: boolean }) => {
      if (options?.isCaughtUp) return watch(wanted, listener);
      rounds.push(() => watch(wanted, listener));
      return { close: () => {}, requestProgress: () => {} };
    };
    const finishRound = (): Promise<string[]> => {
      assert.equal(rounds.length, 1);
      rounds.pop()!();
      return world.sent();
    };
    for (let i = 0; i < 600; i += 1) await world.create(A_TO_C);
    await world.cancel(2n);
    assert.deepEqual(await finishRound(), ["0 11 created"]);
    await world.create(A_TO_C);
    const created = Array.from({ length: 599 }, (_, at) => `${at + 1} 11 created`);
    assert.deepEqual(await finishRound(), [...created, "2 11 canceled"]);
    assert.deepEqual(await finishRound(), ["600 11 created"]);
  });

  it("responds to a progress request after all watches have caught up", async () => {
    const world = await worldWith(put("x"));
    assert.deepEqual(await world.requestProgress(), ["-1 11"]);
    await world.create(A_TO_C);
    await world.create({ key: bytes("x") });
    await world.create({ key: bytes("x"), startRevision: 13 });
    await world.write(put("y"), put("y"));
    assert.deepEqual(await world.requestProgress(), ["-1 13"]);
    world.responses.canAcceptMore = false;
    await world.write(put("a", "1"), put("y"));
    assert.deepEqual(await world.requestProgress(), []);
    world.responses.canAcceptMore = true;
    assert.deepEqual(await world.sent(), ["0 14 +a=1@14"]);
    assert.deepEqual(await world.pass(10), ["-1 15"]);
    assert.equal(world.client.clock.waiting, 0);
  });

  it("never reports a progress revision lower than that of an event sent while the progress request was pending", async () => {
    const world = await worldWith(put("x"));
    await world.create(A_TO_C);
    // The first watch stays at revision 11 until it retries.
    world.client.fail(etcdError("noLeader"));
    await world.create({ key: bytes("x") });
    world.responses.canAcceptMore = false;
    assert.deepEqual(await world.requestProgress(), []);
    world.responses.canAcceptMore = true;
    assert.deepEqual(await world.write(put("x")), ["1 12 +x=v@12"]);
    assert.deepEqual(await world.pass(200), ["-1 12"]);
  });

  it("delays a progress response until the node has applied the client's own writes", async () => {
    const world = new WatchStreamWorld();
    await world.create(A_TO_C);
    world.client.lastWriteIndex = world.client.replica.index + 2;
    assert.deepEqual(await world.requestProgress(), []);
    await world.write(put("x"));
    assert.deepEqual(await world.pass(10), []);
    await world.write(put("y"));
    assert.deepEqual(await world.pass(10), [`-1 ${world.client.lastWriteIndex}`]);
    assert.equal(world.client.clock.waiting, 0);
  });

  it("sends a watch no progress notification until the node reaches the watch's start revision", async () => {
    const world = await worldWith(put("x"));
    await world.create(A_TO_C);
    // The client has seen revision 12 on a node that is ahead of this one.
    await world.create({ ...A_TO_C, startRevision: 13, progressNotify: true });
    assert.deepEqual(await world.pass(2_000), []);
    assert.deepEqual(await world.requestProgress(), ["0 11"]);
    await world.write(put("x"));
    assert.deepEqual(await world.pass(1_000), []);
    assert.deepEqual(await world.requestProgress(), ["0 12"]);
    await world.write(put("x"));
    assert.deepEqual(await world.pass(1_000), ["1 13"]);
    assert.deepEqual(await world.requestProgress(), ["-1 13"]);
  });

  it("sends no event below the start revision after the internal watch fails", async () => {
    const world = await worldWith(put("a"));
    await world.create({ ...A_TO_C, startRevision: 14 });
    await world.requestProgress();
    world.client.fail(etcdError("noLeader"));
    await world.pass(100);
    assert.deepEqual(await world.write(put("a"), put("a"), put("a")), ["0 14 +a=v@14"]);
  });

  it("rejects a negative start revision and keeps the stream open", async () => {
    const world = await worldWith(put("a"));
    assert.deepEqual(await world.create({ ...A_TO_C, startRevision: -1 }), [
      "-1 11 created canceled etcdserver: mvcc: required revision has been compacted",
    ]);
    assert.deepEqual(await world.create(A_TO_C), ["0 11 created"]);
  });

  it("sends periodic progress notifications to idle watches", async () => {
    const world = new WatchStreamWorld();
    await world.create({ ...A_TO_C, progressNotify: true });
    await world.create(A_TO_C);
    assert.deepEqual(await world.pass(1_000), ["0 0"]);
    await world.write(put("a"), put("y"));
    assert.deepEqual(await world.pass(1_000), []);
    assert.deepEqual(await world.pass(1_000), ["0 12"]);
    world.client.refusal = etcdError("noLeader");
    await world.create({ ...A_TO_C, progressNotify: true });
    assert.deepEqual(await world.pass(2_000), ["0 12", "0 12"]);
    world.end();
    assert.equal(world.client.clock.waiting, 0);
  });
});
