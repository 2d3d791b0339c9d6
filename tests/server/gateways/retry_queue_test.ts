import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RetryQueue, TURN_RETRY_MS } from "../../../src/server/gateways/retry_queue.ts";

/** Returns the retries of each turn. The connections have the given numbers of due requests. */
function turnsOf(counts: Record<string, number>, costMs: number): string[] {
  const deferred: (() => void)[] = [];
  const turns = [""];
  let nowMs = 0;
  const queue = new RetryQueue({ nowMs: () => nowMs, defer: (end) => void deferred.push(end) });
  for (const name of Object.keys(counts)) {
    queue.add({
      retryNext: () => {
        turns[turns.length - 1] += name;
        nowMs += costMs;
        return --counts[name]! > 0;
      },
    });
  }
  while (deferred.length > 0) {
    turns.push("");
    deferred.shift()!();
  }
  return turns;
}

describe("RetryQueue", () => {
  it("runs cheap retries at once", () => {
    assert.deepEqual(turnsOf({ a: 3, b: 1 }, 0), ["aaab", ""]);
  });

  it("spreads costly retries over turns, and alternates between the connections", () => {
    const turns = turnsOf({ a: 5, b: 2, c: 1 }, TURN_RETRY_MS / 2);
    assert.deepEqual(turns, ["aa", "ab", "ca", "ba", ""]);
  });
});
