import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { BeginRecord } from "../../../src/server/black_box/box_record.ts";
import { orderTurns } from "../../../src/tools/incident/causal_order.ts";
import { type MessageSendOrArrival, RecordedRun } from "../../../src/tools/incident/runs.ts";

const LATENCY_MS = 0.2;

/** A node whose recordings the test writes directly. Each turn sends or receives one message. */
class RecordingNode {
  readonly track: RecordedRun[] = [];
  /** How far the node's monotonic clock has fallen behind the real time. */
  lostMs = 0;

  start(): void {
    const beginning = { options: {}, heartbeatMs: 30, electionTimeoutMs: 200 } as BeginRecord;
    this.track.push(new RecordedRun(beginning, this.track));
  }

  send(to: RecordingNode, atMs: number, identifiesSendTime: boolean): void {
    const message = { key: String(atMs), identifiesSendTime };
    this.track.at(-1)!.sends.push(this.#addTurn(atMs, message));
    to.track.at(-1)!.arrivals.push(to.#addTurn(atMs + LATENCY_MS, message));
  }

  #addTurn(
    atMs: number,
    message: Pick<MessageSendOrArrival, "key" | "identifiesSendTime">,
  ): MessageSendOrArrival {
    const run = this.track.at(-1)!;
    const turnIndex = run.timesMs.push(atMs - this.lostMs) - 1;
    run.correctionsMs.push(0);
    const unpaired = { matchingSend: null, isRepeat: false, sendNumber: 0 };
    return { run, turnIndex, isPreVote: false, recordedMs: 0, ...message, ...unpaired };
  }
}

describe("orderTurns", () => {
  it("does not repeat the correction of a clock at each restart of another node", () => {
    const [leader, follower] = [new RecordingNode(), new RecordingNode()];
    const heartbeat = (atMs: number): void => {
      leader.send(follower, atMs, true);
      follower.send(leader, atMs + 1, true);
    };
    leader.start();
    follower.start();
    heartbeat(0);
    leader.lostMs = 20;
    heartbeat(1_000);
    const restartsMs = [2_000, 3_000, 4_000, 5_000];
    for (const atMs of restartsMs) {
      follower.start();
      // Only the second pass pairs this message, and the first has corrected the turns after it.
      leader.send(follower, atMs, false);
      heartbeat(atMs + 100);
    }

    orderTurns([leader.track, follower.track]);

    const startsMs = follower.track.slice(1).map(({ timesMs }) => timesMs[0]!);
    const errorsMs = startsMs.map((atMs, restart) => atMs - restartsMs[restart]!);
    assert.ok(Math.max(...errorsMs) - Math.min(...errorsMs) < 1, errorsMs.join(", "));
  });
});
