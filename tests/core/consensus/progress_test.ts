import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Inflights, Progress } from "../../../src/core/consensus/progress.ts";
import { INFLIGHT_BYTES_MAX, INFLIGHT_MESSAGES_MAX } from "../../../src/base/limits.ts";

/** Creates the progress of a follower in replicate mode. */
function replicating(matchIndex: number): Progress {
  const progress = new Progress(matchIndex + 1, 0);
  progress.acknowledgeUpTo(matchIndex, 0);
  return progress;
}

/** Sends entries as the core and its driver do together. */
function send(progress: Progress, lastIndex: number): void {
  progress.sending = true;
  progress.sent(lastIndex, 1);
}

describe("progress", () => {
  it("probes first, one message at a time", () => {
    const progress = new Progress(5, 0);
    assert.equal(progress.mode, "probe");
    assert.equal(progress.canSendEntries, true);
    send(progress, 9);
    assert.equal(progress.canSendEntries, false);
    assert.equal(progress.nextIndex, 5, "the probe may be rejected");
  });

  it("accept switches to pipelined replication", () => {
    const progress = new Progress(5, 0);
    send(progress, 9);
    progress.acknowledgeUpTo(9, 0);
    assert.deepEqual([progress.matchIndex, progress.nextIndex], [9, 10]);
    send(progress, 12);
    send(progress, 15);
    assert.equal(progress.nextIndex, 16);
    assert.equal(progress.inflights.count, 2);
    assert.equal(progress.canSendEntries, true);
  });

  it("accept never lowers the match index", () => {
    const progress = replicating(9);
    progress.acknowledgeUpTo(4, 0);
    assert.deepEqual([progress.matchIndex, progress.nextIndex], [9, 10]);
  });

  it("allows no new send to a follower while one is in progress, in both probe and replicate mode", () => {
    for (const progress of [new Progress(1, 0), replicating(3)]) {
      progress.sending = true;
      assert.equal(progress.canSendEntries, false);
    }
  });

  it("pauses when the window is full and resumes after an acknowledgement (bug: unbounded queue)", () => {
    const progress = replicating(0);
    for (let index = 1; index <= INFLIGHT_MESSAGES_MAX; index += 1) send(progress, index);
    assert.equal(progress.canSendEntries, false);
    progress.acknowledgeUpTo(1, 0);
    assert.equal(progress.canSendEntries, true);
  });

  it("probeFrom clears the in-flight messages", () => {
    const progress = replicating(3);
    send(progress, 8);
    progress.probeFrom(4);
    assert.deepEqual([progress.mode, progress.nextIndex], ["probe", 4]);
    assert.equal(progress.inflights.count, 0);
    assert.equal(progress.canSendEntries, true);
    assert.throws(() => progress.probeFrom(3), /not above match/);
  });

  it("startEmptyProbe holds back entries until the follower responds", () => {
    const progress = replicating(3);
    send(progress, 8);
    progress.startEmptyProbe(20);
    assert.deepEqual([progress.mode, progress.nextIndex], ["probe", 21]);
    assert.deepEqual([progress.isEmptyProbeDue, progress.canSendEntries], [true, false]);
    progress.probeInFlight = true;
    assert.deepEqual([progress.isEmptyProbeDue, progress.canSendEntries], [false, false]);
    progress.probeFrom(6);
    assert.deepEqual([progress.isEmptyProbeDue, progress.canSendEntries], [false, true]);
    progress.startEmptyProbe(20);
    progress.acknowledgeUpTo(20, 0);
    assert.deepEqual([progress.isEmptyProbeDue, progress.canSendEntries, progress.nextIndex], [
      false,
      true,
      21,
    ]);
  });

  it("still allows a probe after a send that began in replicate mode and finished after the switch to probe mode", () => {
    const progress = replicating(3);
    progress.sending = true;
    progress.probeFrom(4);
    assert.equal(progress.canSendEntries, false, "one send at a time");
    progress.sent(8, 1);
    assert.equal(progress.canSendEntries, true);
    send(progress, 8);
    assert.equal(progress.canSendEntries, false, "probe is in flight");
  });

  it("sent does not advance nextIndex past unsent entries", () => {
    const progress = replicating(3);
    send(progress, 50);
    progress.sending = true;
    // After a reconnect, a heartbeat is acknowledged before the driver reports the earlier send.
    progress.probeFrom(4);
    progress.acknowledgeUpTo(3, 0);
    progress.sent(60, 1);
    assert.equal(progress.nextIndex, 4);
  });

  it("sent() with no entries puts the follower in probe mode and pauses replication to it until the next heartbeat", () => {
    for (const progress of [new Progress(4, 0), replicating(3)]) {
      progress.sending = true;
      progress.sent(3, 0);
      assert.deepEqual([progress.mode, progress.nextIndex], ["probe", 4]);
      assert.equal(progress.canSendEntries, false);
      progress.probeInFlight = false;
      assert.equal(progress.canSendEntries, true);
    }
  });

  it("sent() neither lowers nextIndex nor counts a message as in flight if its entries were already acknowledged", () => {
    const progress = replicating(3);
    progress.sending = true;
    progress.acknowledgeUpTo(9, 0);
    progress.sent(7, 1);
    assert.equal(progress.nextIndex, 10);
    assert.equal(progress.inflights.count, 0);
    assert.throws(() => progress.sent(7, 1), /nothing is being sent/);
  });
});

/** Creates a window of in-flight messages, each with one entry and one byte. */
function windowOf(messages: number): Inflights {
  const inflights = new Inflights();
  for (let index = 1; index <= messages; index += 1) inflights.add(index, 1);
  return inflights;
}

describe("inflights", () => {
  it("is full at the message limit (bug: unbounded queue)", () => {
    assert.equal(windowOf(INFLIGHT_MESSAGES_MAX - 1).full, false);
    const inflights = windowOf(INFLIGHT_MESSAGES_MAX);
    assert.equal(inflights.full, true);
    assert.throws(() => inflights.add(INFLIGHT_MESSAGES_MAX + 1, 1), /full/);
  });

  it("is full at the byte limit (bug: unbounded queue)", () => {
    const inflights = new Inflights();
    inflights.add(1, INFLIGHT_BYTES_MAX - 1);
    assert.equal(inflights.full, false);
    inflights.add(2, 1);
    assert.equal(inflights.full, true);
  });

  it("freeTo frees only fully acknowledged messages", () => {
    const inflights = new Inflights();
    inflights.add(10, INFLIGHT_BYTES_MAX / 2);
    inflights.add(20, INFLIGHT_BYTES_MAX / 2);
    inflights.freeTo(9);
    assert.equal(inflights.count, 2);
    inflights.freeTo(19);
    assert.equal(inflights.count, 1);
    assert.equal(inflights.full, false);
    inflights.freeTo(100);
    assert.equal(inflights.count, 0);
  });

  it("keeps the in-flight count correct while freeTo and add cycle through many times the window's capacity", () => {
    const inflights = windowOf(INFLIGHT_MESSAGES_MAX);
    for (let index = INFLIGHT_MESSAGES_MAX + 1; index < 10 * INFLIGHT_MESSAGES_MAX; index += 1) {
      inflights.freeTo(index - INFLIGHT_MESSAGES_MAX);
      inflights.add(index, 1);
      assert.equal(inflights.count, INFLIGHT_MESSAGES_MAX);
    }
  });

  it("reset clears the message and byte counts", () => {
    const inflights = new Inflights();
    inflights.add(1, INFLIGHT_BYTES_MAX);
    inflights.reset();
    assert.equal(inflights.count, 0);
    assert.equal(inflights.full, false);
    inflights.add(1, 1);
  });

  it("add throws if the index does not increase", () => {
    assert.throws(() => windowOf(3).add(3, 1), /is not after the last index/);
  });
});
