import assert from "node:assert/strict";
import { test } from "node:test";
import { ArrayQueue } from "../../../src/base/collections/array_queue.ts";

test("ArrayQueue behaves like a Set when it removes a first, middle, last or missing item", () => {
  const items = ["a", "b", "c"];
  for (const removed of [...items, "missing"]) {
    const queue = new ArrayQueue<string>();
    const model = new Set(items);
    for (const item of items) queue.add(item);
    const before = queue.toArray();
    assert.equal(queue.has(removed), model.has(removed));
    assert.equal(queue.delete(removed), model.delete(removed));
    assert.deepEqual(queue.toArray(), [...model]);
    assert.deepEqual([queue.first, queue.size], [[...model][0], model.size]);
    assert.deepEqual(before, items);
  }
});
