/** Tests the total limit for many slow readers that are each within their own limit. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UnreadEvents } from "../../../../src/core/driver/requests/unread_events.ts";
import {
  WATCH_RESPONSE_BYTES,
  WATCH_UNREAD_BYTES_MAX,
  WATCHES_UNREAD_BYTES_MAX,
} from "../../../../src/base/limits.ts";
import { DriverClock } from "../driver_world.ts";

class FakeConnection {
  unreadBytes = 0;
  sentCount = 0;
}

/** Sends messages round-robin until no connection may receive more. */
function sendAll(news: UnreadEvents, lines: readonly FakeConnection[]): void {
  for (let isSent = true; isSent;) {
    isSent = false;
    for (const connection of lines) {
      if (connection.unreadBytes >= WATCH_UNREAD_BYTES_MAX || !news.maySend(connection)) continue;
      news.recordSent(connection, WATCH_RESPONSE_BYTES);
      connection.unreadBytes += WATCH_RESPONSE_BYTES;
      connection.sentCount += 1;
      isSent = true;
    }
  }
}

function heldBytes(lines: readonly FakeConnection[]): number {
  return lines.reduce((sum, { unreadBytes }) => sum + unreadBytes, 0);
}

describe("UnreadEvents", () => {
  it("caps the total unread event bytes of stalled watch connections, and still sends events to connections that read", async () => {
    const clock = new DriverClock();
    const news = new UnreadEvents(clock);
    const stalled = Array.from({ length: 400 }, () => new FakeConnection());
    sendAll(news, stalled);
    assert.equal(heldBytes(stalled), WATCHES_UNREAD_BYTES_MAX);

    // A new connection, or one with no unread data, still gets one message at a time.
    const reader = new FakeConnection();
    const late = [reader, ...Array.from({ length: 100 }, () => new FakeConnection())];
    for (let round = 1; round <= 10; round += 1) {
      sendAll(news, [...stalled, ...late]);
      assert.equal(reader.sentCount, round);
      reader.unreadBytes = 0;
    }
    assert.equal(heldBytes(stalled), WATCHES_UNREAD_BYTES_MAX);
    assert.equal(heldBytes(late), 100 * WATCH_RESPONSE_BYTES);

    // Freed capacity is detected after a short delay.
    for (const connection of stalled) connection.unreadBytes = 0;
    await clock.pass(5);
    sendAll(news, [reader]);
    assert.equal(reader.unreadBytes, WATCH_UNREAD_BYTES_MAX);
  });

  it("does not count bytes that were read in the meantime", () => {
    const news = new UnreadEvents(new DriverClock());
    const connection = new FakeConnection();
    for (let bytes = 0; bytes < 4 * WATCHES_UNREAD_BYTES_MAX; bytes += WATCH_RESPONSE_BYTES) {
      connection.unreadBytes = WATCH_RESPONSE_BYTES;
      assert.ok(news.maySend(connection));
      news.recordSent(connection, WATCH_RESPONSE_BYTES);
    }
  });

  it("forgets closed connections", () => {
    const news = new UnreadEvents(new DriverClock());
    const slow = Array.from({ length: 200 }, () => new FakeConnection());
    sendAll(news, slow);
    for (let gone = 0; gone < 10_000; gone += 1) {
      news.recordSent(new FakeConnection(), WATCH_RESPONSE_BYTES);
    }
    assert.ok(news.connectionCount <= 2 * slow.length, `remembers ${news.connectionCount}`);
  });
});
