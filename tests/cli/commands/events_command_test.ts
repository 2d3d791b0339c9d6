import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EVENT_HOLD_MS } from "../../../src/client/administration/event_follower.ts";
import { DeniedError } from "../../../src/base/errors.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import type { TimerHandle } from "../../../src/base/runtime/runtime.ts";
import { SystemClock } from "../../../src/adapters/system_clock.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { downNode } from "../fake_status.ts";
import { runLine } from "../run_line.ts";

/** Skips the delay for which the command buffers events before it prints them. */
class SkippingClock extends SystemClock {
  #skippedMs = 0;

  override nowMs(): number {
    return super.nowMs() + this.#skippedMs;
  }

  override setTimer(callback: () => void, delayMs: number): TimerHandle {
    if (delayMs !== EVENT_HOLD_MS) return super.setTimer(callback, delayMs);
    this.#skippedMs += delayMs;
    return super.setTimer(callback, 0);
  }
}

function clusterWithEvents(): FakeCluster {
  const cluster = new FakeCluster();
  const event = { message: "", ageMs: 3_600_000 };
  cluster.told = [
    { ...event, number: 1, name: "started", details: "{}" },
    { ...event, number: 2, name: "leader", details: '{"term":3}' },
  ];
  return cluster;
}

describe("raft events", () => {
  it("prints each event as a line of text, as JSON or as one field", async () => {
    const cluster = clusterWithEvents();
    const { output } = await runLine("events", { cluster });
    assert.match(output, /^\S+Z {2}node 1 started\n\S+Z {2}node 1 became leader, term 3\n$/);
    const json = await runLine("events -o json", { cluster });
    const documents = json.output.trimEnd().split("\n").map((line) => JSON.parse(line));
    const { time, ...leader } = documents[1];
    assert.ok(Date.now() - Date.parse(time) >= 3_600_000);
    const told = { event: "leader", leader: 1, term: 3, message: "node 1 became leader, term 3" };
    assert.deepEqual(leader, told);
    const names = await runLine("events --field event", { cluster });
    assert.equal(names.output, "started\nleader\n");
  });

  it("with --follow, starts listening for new events before it prints the past ones", async () => {
    const cluster = clusterWithEvents();
    const host = new FakeHost();
    const stop = new AbortController();
    const write = host.standardOutput.write.bind(host.standardOutput);
    let askedBefore: unknown[] = [];
    host.standardOutput.write = (text) => {
      askedBefore = cluster.asked.filter(({ name }) => name === "events");
      stop.abort();
      return write(text);
    };
    await runLine("events --follow", { cluster, host, signal: stop.signal });
    assert.deepEqual(askedBefore.slice(-1), [{ name: "events", options: { after: 2 } }]);
  });

  it("exits with code 8 if the certificate expires during --follow", async () => {
    const cluster = clusterWithEvents();
    const host = new FakeHost();
    const write = host.standardOutput.write.bind(host.standardOutput);
    host.standardOutput.write = (text) => {
      const detail = "it expired at noon";
      const failure = { code: "denied", detail, reasonCode: "certificate_expired" } as const;
      cluster.statuses = [{ ...downNode(1), error: new DeniedError(detail), failure }];
      return write(text);
    };
    const runtime = { ...await detectRuntime(), clock: new SkippingClock() };
    const { exit, errors } = await runLine("events --follow", { cluster, host, runtime });
    assert.equal(exit, 8);
    assert.match(errors, /expired at noon[^]*--renew/);
  });

  it("fails if no node responds", async () => {
    const cluster = clusterWithEvents();
    cluster.statuses = [downNode(1)];
    assert.equal((await runLine("events", { cluster })).exit, 5);
  });
});
