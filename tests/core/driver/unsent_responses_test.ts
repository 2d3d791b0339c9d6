/** Tests the total limit for many slow readers that are each within their own limit. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  WATCH_RESPONSE_BYTES,
  WATCH_UNREAD_BYTES_MAX,
  WATCHES_UNREAD_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { NO_BUDGETS } from "../../../src/base/runtime/memory_budgets.ts";
import { UnsentResponses } from "../../../src/core/driver/unsent_responses.ts";
import { DriverClock } from "./driver_world.ts";

class FakeConnection {
  unreadBytes = 0;
  sentCount = 0;
}

function unreadBytesOf(connections: readonly FakeConnection[]): number {
  return connections.reduce((sum, { unreadBytes }) => sum + unreadBytes, 0);
}

function responsesOf(clock: DriverClock, connections: readonly FakeConnection[]): UnsentResponses {
  const buffers = { measure: () => unreadBytesOf(connections), onResponse: () => {} };
  return new UnsentResponses(clock, NO_BUDGETS, buffers);
}

/** Sends events round-robin until no connection may receive more. */
function sendAll(responses: UnsentResponses, connections: readonly FakeConnection[]): void {
  for (let isSent = true; isSent;) {
    isSent = false;
    for (const connection of connections) {
      if (connection.unreadBytes >= WATCH_UNREAD_BYTES_MAX) continue;
      if (!responses.maySendEvent(connection)) continue;
      responses.add(WATCH_RESPONSE_BYTES);
      connection.unreadBytes += WATCH_RESPONSE_BYTES;
      connection.sentCount += 1;
      isSent = true;
    }
  }
}

describe("UnsentResponses", () => {
  it("caps the unread events of stalled connections, and still sends events to connections that read", async () => {
    const clock = new DriverClock();
    const stalled = Array.from({ length: 400 }, () => new FakeConnection());
    const reader = new FakeConnection();
    const late = [reader, ...Array.from({ length: 100 }, () => new FakeConnection())];
    const responses = responsesOf(clock, [...stalled, ...late]);
    sendAll(responses, stalled);
    assert.equal(unreadBytesOf(stalled), WATCHES_UNREAD_BYTES_MAX);

    // A new connection, or one with no unread data, still gets one message at a time.
    for (let round = 1; round <= 10; round += 1) {
      sendAll(responses, [...stalled, ...late]);
      assert.equal(reader.sentCount, round);
      reader.unreadBytes = 0;
    }
    assert.equal(unreadBytesOf(stalled), WATCHES_UNREAD_BYTES_MAX);
    assert.equal(unreadBytesOf(late), 100 * WATCH_RESPONSE_BYTES);

    // Freed capacity is detected in the next turn.
    for (const connection of stalled) connection.unreadBytes = 0;
    await clock.runUntilIdle();
    sendAll(responses, [reader]);
    assert.equal(reader.unreadBytes, WATCH_UNREAD_BYTES_MAX);
  });

  it("does not count events that were read in the meantime", async () => {
    const clock = new DriverClock();
    const connection = new FakeConnection();
    const responses = responsesOf(clock, [connection]);
    connection.unreadBytes = WATCH_RESPONSE_BYTES;
    for (let bytes = 0; bytes < 4 * WATCHES_UNREAD_BYTES_MAX; bytes += WATCH_RESPONSE_BYTES) {
      assert.ok(responses.maySendEvent(connection));
      responses.add(WATCH_RESPONSE_BYTES);
      if (bytes % WATCHES_UNREAD_BYTES_MAX === 0) await clock.runUntilIdle();
    }
  });
});
