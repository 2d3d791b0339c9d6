/** Tests the queue of cached responses, and compares its request id index with a plain map. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  hashRequestId,
  RequestIdIndex,
} from "../../../../src/core/state_machine/exactly_once/request_id_index.ts";
import { PAGE_SLOTS } from "../../../../src/core/state_machine/exactly_once/result_page.ts";
import {
  ResultQueue,
  slotInPage,
} from "../../../../src/core/state_machine/exactly_once/result_queue.ts";
import { fc } from "../../../kit/fast_check.ts";

/** All lengths around the inline capacity of a record, and some that need a larger buffer. */
const LENGTHS = [null, ...Array.from({ length: 28 }, (_, at) => at), 64, 65, 5000, 20_000];

/** Returns an id with issue time 7, or a user-chosen id, which has no time. */
function idOf(number: number, isChosen: boolean): Uint8Array {
  const id = Uint8Array.from({ length: 16 }, (_, at) => at < 6 ? 0 : (number * 31 + at) & 0xff);
  if (!isChosen) id[5] = 7;
  return id;
}

/** Returns terms whose upper 32 bits sometimes change. */
function termOf(number: number): number {
  return (number % 3000 < 1000 ? 0 : 2 ** 52) + 2 ** 32 - 500 + number;
}

function responseOf(length: number | null): Uint8Array | null {
  if (length === null) return null;
  const answer = new Uint8Array(length);
  for (let at = 0; at < length; at += 1) answer[at] = length + 3 * at;
  return answer;
}

function push(queue: ResultQueue, number: number, isChosen: boolean): number {
  const id = idOf(number, isChosen);
  return queue.push(id, {
    idHash: hashRequestId(id, 0),
    index: 2 ** 40 + number,
    term: termOf(number),
    digest: -1 - number,
    sinceMs: isChosen ? 1000 + number : 7,
    result: responseOf(LENGTHS[number % LENGTHS.length]!),
  });
}

function check(queue: ResultQueue, position: number, number: number, isChosen: boolean): void {
  const page = queue.pageAt(position);
  const slot = slotInPage(position);
  const id = idOf(number, isChosen);
  assert.deepEqual(page.bytes.subarray(page.idStart(slot), page.idStart(slot) + 16), id);
  assert.equal(page.idHash(slot), hashRequestId(id, 0));
  assert.equal(page.index(slot), 2 ** 40 + number);
  assert.equal(page.term(slot), termOf(number));
  assert.equal(page.digest(slot), -1 - number);
  assert.equal(page.issuedAtMs(slot), isChosen ? 1000 + number : 7);
  const length = LENGTHS[number % LENGTHS.length]!;
  assert.deepEqual(page.result(slot), responseOf(length));
  assert.equal(page.resultBytes(slot), length ?? 0);
}

describe("result queue", () => {
  it("stores responses of every length, for timestamped and user-chosen ids", () => {
    const queue = new ResultQueue();
    const pushed: { position: number; number: number; isChosen: boolean }[] = [];
    for (let number = 0; number < 4 * LENGTHS.length; number += 1) {
      const isChosen = number >= 2 * LENGTHS.length;
      pushed.push({ position: push(queue, number, isChosen), number, isChosen });
    }
    for (const { position, number, isChosen } of pushed) check(queue, position, number, isChosen);
    const sum = LENGTHS.reduce<number>((bytes, length) => bytes + (length ?? 0), 0);
    assert.equal(queue.resultBytes, 4 * sum);
  });

  it("keeps its content hash and counters correct as responses are removed", () => {
    const queue = new ResultQueue();
    const count = 3 * PAGE_SLOTS;
    for (let number = 0; number < count; number += 1) push(queue, number, number % 3 === 0);
    for (let number = 0; number < count - 5; number += 1) {
      assert.ok(queue.span >= queue.count);
      check(queue, queue.first, number, number % 3 === 0);
      queue.shift();
    }
    const other = new ResultQueue();
    for (let number = count - 5; number < count; number += 1) {
      push(other, number, number % 3 === 0);
    }
    assert.equal(queue.contentHash, other.contentHash);
    assert.equal(queue.resultBytes, other.resultBytes);
    for (let number = 0; number < 5; number += 1) queue.shift();
    assert.deepEqual([queue.count, queue.span, queue.resultBytes, queue.contentHash], [0, 0, 0, 0]);
  });

  it("keeps a snapshot view unchanged while pages are added to and removed from the queue", () => {
    const queue = new ResultQueue();
    for (let number = 0; number < 100; number += 1) push(queue, number, false);
    const view = queue.view();
    for (let number = 100; number < 3 * PAGE_SLOTS; number += 1) {
      push(queue, number, false);
      queue.shift();
    }
    assert.deepEqual([view.count, view.pages.length, view.usedSlotCounts[0]], [100, 1, 100]);
    const page = view.pages[0]!;
    for (let slot = 0; slot < 100; slot += 1) {
      assert.equal(page.index(slot), 2 ** 40 + slot);
      assert.deepEqual(page.result(slot), responseOf(LENGTHS[slot % LENGTHS.length]!));
    }
  });
});

/** A model of the queue that the index refers to. `held` maps each live position to its hash. */
class Positions {
  readonly held: Map<number, number> = new Map();
  first: number;
  span = 0;

  constructor(first = 0) {
    this.first = first;
  }

  get count(): number {
    return this.span;
  }

  push(hash: number): number {
    const position = (this.first + this.span) >>> 0;
    this.held.set(position, hash);
    this.span += 1;
    return position;
  }

  shift(): void {
    this.held.delete(this.first);
    this.first = (this.first + 1) >>> 0;
    this.span -= 1;
  }
}

function positionsOf(index: RequestIdIndex, hash: number): number[] {
  const found: number[] = [];
  for (let slot = index.firstSlot(hash); slot >= 0; slot = index.nextSlot(slot, hash)) {
    found.push(index.positionAt(slot));
    assert.ok(found.length < 100, "the search never ends");
  }
  return found.sort((one, other) => one - other);
}

const HASHES = [1, 2, 3, 7, 8, 9, 15, 16, 17, -1, -17];

describe("RequestIdIndex", () => {
  it("finds exactly the live ids, even if their hashes collide", async () => {
    const step = fc.record({
      // Few hashes, some with equal low bits, cause collisions, full buckets and wraparound.
      hash: fc.constantFrom(...HASHES),
      kind: fc.constantFrom("add", "add", "add", "drop", "drop", "remove"),
    });
    const steps = fc.array(step, { maxLength: 200 });
    await fc.assert(fc.property(steps, fc.constantFrom(0, 2 ** 32 - 50), (steps, first) => {
      // The index starts with one bucket, so that it must grow.
      const positions = new Positions(first);
      const index = new RequestIdIndex(positions, 24, 1);
      for (const { hash, kind } of steps) {
        const slot = index.firstSlot(hash);
        if (kind === "add" && positions.count < 24) index.add(hash, positions.push(hash));
        else if (kind === "drop" && positions.count > 0) positions.shift();
        else if (kind === "remove" && slot >= 0) {
          positions.held.delete(index.positionAt(slot));
          index.remove(slot);
        }
        for (const each of HASHES) {
          const held = [...positions.held].filter((pair) => pair[1] === each);
          const want = held.map((pair) => pair[0]).sort((one, other) => one - other);
          assert.deepEqual(positionsOf(index, each), want);
        }
      }
    }));
  });

  it("loses no ids if the table grows after slots were reused", () => {
    const positions = new Positions();
    const index = new RequestIdIndex(positions, 60, 4);
    const add = (hash: number, count: number) => {
      for (let i = 0; i < count; i += 1) index.add(hash, positions.push(hash));
    };
    add(16, 11);
    for (let i = 0; i < 8; i += 1) positions.shift();
    // Seven ids fill the bucket, so the next id gets a slot before those of older ids.
    add(16, 8);
    add(2, 8);
    for (let i = 0; i < 3; i += 1) positions.shift();
    assert.deepEqual(positionsOf(index, 16), [11, 12, 13, 14, 15, 16, 17, 18]);
  });

  it("terminates a search even if every bucket has overflowed before", () => {
    const positions = new Positions();
    const index = new RequestIdIndex(positions, 8, 2);
    const add = (hash: number) => index.add(hash, positions.push(hash));
    for (let i = 0; i < 8; i += 1) add(2);
    for (let i = 0; i < 7; i += 1) positions.shift();
    for (let i = 0; i < 7; i += 1) add(1);
    assert.deepEqual(positionsOf(index, 2), [7]);
    assert.deepEqual(positionsOf(index, 1), [8, 9, 10, 11, 12, 13, 14]);
    assert.deepEqual(positionsOf(index, 4), []);
  });

  it("has room for one id more than its capacity, so a new id can be added before the oldest is removed", () => {
    const positions = new Positions();
    const index = new RequestIdIndex(positions, 10_000);
    for (let id = 1; id <= 50_000; id += 1) {
      const hash = Math.imul(id, 0x9e3779b9);
      index.add(hash, positions.push(hash));
      if (positions.count > 10_000) positions.shift();
    }
    for (const [position, hash] of positions.held) {
      assert.deepEqual(positionsOf(index, hash), [position]);
    }
    assert.deepEqual(positionsOf(index, Math.imul(40_000, 0x9e3779b9)), []);
  });

  it("throws if it is full of live ids", () => {
    const positions = new Positions();
    const index = new RequestIdIndex(positions, 4, 1);
    for (let id = 1; id <= 7; id += 1) index.add(id, positions.push(id));
    assert.throws(() => index.add(8, positions.push(8)), /index of 1 buckets is full/);
  });

  it("hashRequestId is never 0 and spreads over ids that differ in one byte", () => {
    const hashes = new Set<number>();
    for (let at = 0; at < 16; at += 1) {
      for (let byte = 1; byte < 256; byte += 1) {
        const id = new Uint8Array(18);
        id[at + 2] = byte;
        const hash = hashRequestId(id, 2);
        assert.ok(hash !== 0 && hash === (hash | 0));
        hashes.add(hash & 0xffff);
      }
    }
    assert.ok(hashes.size > 3800, `Only ${hashes.size} of 4080 differ in 16 bits`);
  });
});
