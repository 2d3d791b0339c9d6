import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Fifo } from "../../../src/base/collections/fifo.ts";

describe("Fifo", () => {
  it("keeps insertion order after an item is deleted from the middle, and after the queue is emptied and refilled", () => {
    const fifo = new Fifo<string>();
    assert.equal(fifo.first, null);
    for (const item of ["a", "b", "c", "d"]) fifo.add(item);
    assert.equal(fifo.first, "a");
    assert.equal(fifo.delete("b"), true);
    assert.equal(fifo.delete("b"), false);
    assert.equal(fifo.first, "a");
    fifo.delete("a");
    assert.equal(fifo.first, "c");
    fifo.delete("c");
    fifo.add("e");
    fifo.delete("d");
    assert.equal(fifo.first, "e");
    fifo.delete("e");
    assert.equal(fifo.first, null);
    fifo.add("f");
    assert.equal(fifo.first, "f");
    assert.deepEqual(fifo.toArray(), ["f"]);
  });
});
