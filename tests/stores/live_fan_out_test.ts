import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MACHINE_SLICE_MS } from "../../src/base/limits.ts";
import { LiveFanOut, SharedQuery } from "../../src/stores/live_fan_out.ts";
import { ManualClock } from "../kit/manual_clock.ts";

class Reader {
  takesMore = true;
  resultCount = 0;

  told(): void {
    this.resultCount += 1;
  }

  ended(): void {}
}

describe("the fan-out of live queries", () => {
  it("resumes a backpressured reader while another query is always busy", () => {
    const clock = new ManualClock();
    const createQuery = (text: string) => new SharedQuery(text);
    const fanOut = new LiveFanOut({ resultBytesMax: 1, createQuery });
    const subscribe = (text: string, reader: Reader) =>
      fanOut.subscribe(text, reader, { requestId: 1, startPosition: 0 }).query;
    const publishAndSend = (query: SharedQuery, index: number): void => {
      fanOut.publish(query, { result: Uint8Array.of(index), position: index, index });
      clock.advance(index * MACHINE_SLICE_MS);
      fanOut.sendNext(clock);
    };
    const slow = new Reader();
    slow.takesMore = false;
    publishAndSend(subscribe("quiet", slow), 1);
    // Typed queries run only if there is nothing to send, so a blocked reader must cause no work.
    assert.equal(fanOut.sendNext(clock), false);

    slow.takesMore = true;
    const busy = subscribe("busy", new Reader());
    for (const index of [2, 3, 4]) publishAndSend(busy, index);
    assert.equal(slow.resultCount, 1);
  });
});
