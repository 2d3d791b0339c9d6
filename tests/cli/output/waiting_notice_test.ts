import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { WaitingNotice } from "../../../src/cli/output/waiting_notice.ts";
import type { EndpointObservation } from "../../../src/client/pending/request_report.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";
import { ManualClock } from "../../kit/manual_clock.ts";

function seen(id: number, text: string, reached: boolean): EndpointObservation {
  return { id, voter: true, address: `10.0.0.${id}:7238`, reached, text };
}

function watched(timeoutMs = 5_000) {
  const clock = new ManualClock();
  const cluster = new FakeCluster();
  const lines: string[] = [];
  const notice = new WaitingNotice({
    clock,
    cluster,
    remainingMs: () => Math.max(0, timeoutMs - clock.nowMs()),
    info: (line) => lines.push(line),
  });
  return { clock, cluster, lines, notice };
}

describe("WaitingNotice", () => {
  it("prints the reason and the remaining time once, after one second", () => {
    const { clock, cluster, lines } = watched();
    cluster.requestCounts = { open: 1, settled: 0 };
    cluster.observations = [seen(1, "connection refused", false)];
    clock.advance(clock.atMs + 900);
    assert.deepEqual(lines, []);
    clock.advance(clock.atMs + 4_000);
    assert.deepEqual(lines, [
      "waiting for a response, timeout in 4s (--timeout): node 1 at 10.0.0.1:7238: " +
      "connection refused",
    ]);
    assert.equal(clock.waiting, 0);
  });

  it("reports a missing leader and lists the unreachable nodes", () => {
    const { clock, cluster, lines } = watched(60_000);
    cluster.requestCounts = { open: 1, settled: 0 };
    cluster.observations = [
      seen(1, "candidate, term 4", true),
      seen(2, "connection refused", false),
    ];
    clock.advance(clock.atMs + 1_500);
    assert.deepEqual(lines, [
      "waiting for a leader, timeout in 59s (--timeout): node 2 at 10.0.0.2:7238: " +
      "connection refused",
    ]);
  });

  it("prints nothing while responses arrive or no request is pending", () => {
    const { clock, cluster, lines, notice } = watched();
    for (let settled = 0; settled < 20; settled += 1) {
      cluster.requestCounts = { open: 3, settled };
      clock.advance(clock.atMs + 500);
    }
    cluster.requestCounts = { open: 0, settled: 20 };
    clock.advance(clock.atMs + 10_000);
    assert.deepEqual(lines, []);
    notice.end();
    assert.equal(clock.waiting, 0);
  });

  it("prints the condition that the command waits for", () => {
    const { clock, lines, notice } = watched();
    notice.reportWaiting("key k", "the key does not exist");
    clock.advance(clock.atMs + 1_200);
    assert.deepEqual(lines, [
      "waiting for key k, timeout in 4s (--timeout): the key does not exist",
    ]);
  });

  it("prints only on a terminal, and not with --quiet", async () => {
    const errorsOf = async (isTerminal: boolean, ...words: string[]): Promise<string> => {
      const host = new FakeHost();
      host.standardError.isTerminal = isTerminal;
      const clock = new ManualClock();
      const cluster = new FakeCluster();
      cluster.requestCounts = { open: 1, settled: 0 };
      cluster.onAsk = () => clock.advance(clock.atMs + 1_500);
      await cluster.keyValue.put("k", "v");
      const runtime = { ...await detectRuntime(), clock };
      const { exit, errors } = await runLine(["get", "k", ...words], { host, cluster, runtime });
      assert.deepEqual([exit, clock.waiting], [0, 0]);
      return errors;
    };
    assert.match(await errorsOf(true), /^waiting for a response, timeout in 5s/);
    assert.equal(await errorsOf(false), "");
    assert.equal(await errorsOf(true, "--quiet"), "");
  });
});
