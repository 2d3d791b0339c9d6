import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../../src/base/assert.ts";
import {
  PAGE_SLOTS,
  type ResultPage,
} from "../../../src/core/state_machine/exactly_once/result_page.ts";
import {
  ResultQueue,
  type ResultQueueView,
} from "../../../src/core/state_machine/exactly_once/result_queue.ts";
import { encodeDeduplication } from "../../../src/core/state_machine/exactly_once/deduplication_snapshot.ts";

const ID = new Uint8Array(16);
const RESPONSE = new Uint8Array(8);
const RECORD = { idHash: 1, index: 1, term: 1, sinceMs: 1, digest: 5, result: RESPONSE };

/** Appends one page of responses and returns the page that holds the last one. */
function pushPage(queue: ResultQueue): ResultPage {
  let position = 0;
  for (let i = 0; i < PAGE_SLOTS; i += 1) {
    position = queue.push(ID, RECORD);
  }
  return queue.pageAt(position);
}

function shiftPage(queue: ResultQueue): void {
  for (let i = 0; i < PAGE_SLOTS; i += 1) queue.shift();
}

function encode(queue: ResultQueueView): ReturnType<typeof encodeDeduplication> {
  return encodeDeduplication({ nowMs: 1, floorMs: 0, requeueCredits: 0, queue });
}

describe("memory pages of the deduplication cache's response queue", () => {
  it("reuses a page after it was emptied", () => {
    const queue = new ResultQueue();
    const first = pushPage(queue);
    assert.notEqual(pushPage(queue), first);
    shiftPage(queue);
    assert.equal(pushPage(queue), first);
  });

  it("reuses a page only after all snapshot views that refer to it are released", () => {
    const queue = new ResultQueue();
    const [one, two, three] = [pushPage(queue), pushPage(queue), pushPage(queue)];
    const views = [queue.view(), queue.view()];
    views[0]!.release();
    shiftPage(queue);
    const four = pushPage(queue);
    assert.ok(![one, two, three].includes(four), "the other view may still be read");
    views[1]!.release();
    shiftPage(queue);
    assert.equal(pushPage(queue), two);
    assert.throws(() => views[1]!.release(), AssertionError);
  });

  it("releases a snapshot's view of the pages when the snapshot is completed or abandoned", () => {
    const queue = new ResultQueue();
    const first = pushPage(queue);
    for (let i = 0; i < 3; i += 1) pushPage(queue);
    const whole = encode(queue.view());
    assert.equal(first.viewCount, 1);
    assert.ok([...whole].length > 1);
    assert.equal(first.viewCount, 0);
    const partial = encode(queue.view());
    partial.next();
    assert.equal(first.viewCount, 1);
    partial.return();
    assert.equal(first.viewCount, 0);
    const unread = encode(queue.view());
    unread.return();
    assert.equal(first.viewCount, 0);
    unread.return();
    assert.equal(first.viewCount, 0, "released once");
  });
});
