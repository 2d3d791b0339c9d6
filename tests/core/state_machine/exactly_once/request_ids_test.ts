import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Random } from "../../../../src/base/runtime/runtime.ts";
import { formatRequestId, requestIssueTimeMs } from "../../../../src/wire/messages/command_id.ts";
import { RequestIds } from "../../../../src/wire/messages/command_id.ts";

/** Produces distinct numbers and counts the calls to `fill`. */
class CountingRandom implements Random {
  calls = 0;
  #last = 0;

  uint32(): number {
    return this.#last += 1;
  }

  fill(target: Uint8Array): Uint8Array {
    this.calls += 1;
    const view = new DataView(target.buffer, target.byteOffset);
    for (let at = 0; at + 4 <= target.length; at += 4) view.setUint32(at, this.uint32());
    return target;
  }
}

describe("RequestIds", () => {
  it("gives each command a unique id that contains its log time", () => {
    const random = new CountingRandom();
    const ids = new RequestIds(random);
    assert.equal(random.calls, 0);
    const made = Array.from({ length: 1_000 }, (_, number) => ids.next(number + 1));
    assert.equal(new Set(made.map((id) => formatRequestId(id).slice(-20))).size, made.length);
    assert.deepEqual(made.map((id) => requestIssueTimeMs(id)), made.map((_, number) => number + 1));
    assert.ok(random.calls <= 4, `random bytes were drawn ${random.calls} times`);
  });
});
