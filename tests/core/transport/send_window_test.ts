/** Flow control for the connection that carries large messages. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SEND_WINDOW_BYTES_FIRST, SEND_WINDOW_BYTES_MIN } from "../../../src/base/limits.ts";
import type { Clock } from "../../../src/base/runtime/runtime.ts";
import { SendWindow } from "../../../src/core/transport/send_window.ts";

const RTT_MS = 40;
const DELAY_MS_MAX = 250;

/** Sends one full window per round at `bytesPerMs`, and returns the queueing delays. */
function sendOn(bytesPerMs: number, rounds: number): { window: SendWindow; delaysMs: number[] } {
  let nowMs = 0;
  const window = new SendWindow({ nowMs: () => nowMs } as Clock, {
    rttMs: RTT_MS,
    delayMsMax: DELAY_MS_MAX,
  });
  const delaysMs: number[] = [];
  let sentBytes = 0;
  for (let round = 0; round < rounds; round += 1) {
    const { bytes } = window;
    sentBytes += bytes;
    window.recordSent(sentBytes, bytes);
    const delayMs = bytes / bytesPerMs;
    delaysMs.push(delayMs);
    nowMs += RTT_MS + delayMs;
    window.recordAck(sentBytes, true);
  }
  return { window, delaysMs };
}

describe("SendWindow", () => {
  it("grows to at least 16 MiB on a fast network", () => {
    const { window } = sendOn(1_000_000, 8);
    assert.ok(window.bytes >= 16 * 1024 * 1024, `${window.bytes} bytes`);
  });

  it("limits the queueing delay on a slow network and keeps the network busy", () => {
    for (const bytesPerMs of [250, 2_500]) {
      const { delaysMs } = sendOn(bytesPerMs, 40);
      const later = delaysMs.slice(5);
      assert.ok(Math.max(...later) <= DELAY_MS_MAX + 1, `${Math.max(...later)} ms`);
      assert.ok(Math.min(...later) > DELAY_MS_MAX / 4, `${Math.min(...later)} ms`);
    }
  });

  it("never shrinks below the minimum, and has its initial size after a reset", () => {
    const { window } = sendOn(1, 10);
    assert.equal(window.bytes, SEND_WINDOW_BYTES_MIN);
    const fast = sendOn(1_000_000, 8).window;
    fast.reset();
    assert.equal(fast.bytes, SEND_WINDOW_BYTES_FIRST);
  });
});
