import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EventMerger } from "../../../src/client/administration/event_merger.ts";

const NOW_MS = 1_800_000_000_000;

type NodeEvent = readonly [nodeId: number, secondsAgo: number, name: string, details?: object];

/** The clock of node 3 is an hour ahead. */
const SKEW_MS = [0, 0, 0, 3_600_000];

function merged(events: readonly NodeEvent[], untilMs?: number): string[] {
  const merger = new EventMerger();
  for (const [nodeId, secondsAgo, name, details = {}] of events) {
    const ageMs = 1000 * secondsAgo;
    const number = NOW_MS - ageMs + SKEW_MS[nodeId]!;
    const event = { number, ageMs, name, message: "Said", details: JSON.stringify(details) };
    const answer = { type: "eventsAnswer", correlationId: 1, nodeId, events: [event] } as const;
    merger.add(answer, NOW_MS);
  }
  return merger.take(untilMs).map(({ timeMs, event, message }) =>
    `${(timeMs - NOW_MS) / 1000} ${event}: ${message}`
  );
}

function members(index: number, ...list: readonly (readonly [id: number, voter: boolean])[]) {
  const drained = list.filter(([, voter]) => !voter).map(([id]) => id);
  const entries = list.map(([id, voter]) => ({ id, voter, address: `n${id}:1` }));
  return { index, drained, format: index > 5 ? 2 : 1, members: entries };
}

describe("EventMerger", () => {
  it("shows a version upgrade reported by several nodes once, and gives the reason for a shared alarm only for the first node", () => {
    const stuck = { index: 9, reason: "Why", stuck: true };
    assert.deepEqual(
      merged([
        [1, 4, "machine_version", { machineVersion: 2 }],
        [2, 3, "machine_version", { machineVersion: 2 }],
        [1, 2, "alarm", { node: 1, ...stuck }],
        [2, 1, "alarm", { node: 2, ...stuck }],
      ]),
      [
        "-4 machine_version: the cluster now uses version 2 of the state machine",
        "-2 alarm: ALARM: node 1 is stuck. Why",
        "-1 alarm: ALARM: node 2 is stuck at entry 9 too",
      ],
    );
  });

  it("deduplicates and orders events despite clock skew", () => {
    assert.deepEqual(
      merged([
        [1, 9, "started", { version: "1.2.3" }],
        [1, 5, "leader", { term: 2 }],
        [1, 2, "stopping"],
        [2, 4.9, "leader", { term: 2, leader: 1 }],
        [2, 1.9, "disconnected", { peer: 1 }],
        [2, 1.8, "no_leader", { term: 2 }],
        [3, 1.7, "no_leader", { term: 2 }],
        [3, 1.6, "disconnected", { peer: 1 }],
        [3, 1.5, "leader", { term: 3 }],
        [2, 1.4, "leader", { term: 3, leader: 3 }],
        [3, 1, "connected", { peer: 1 }],
        [2, 0.9, "connected", { peer: 1 }],
        [3, 0.6, "members"], // The details were too large for the node to store.
        [3, 0.5, "snapshot", { index: 70, bytes: 2048 }],
        [2, 0.4, "brewed", { reason: "tea" }],
      ]),
      [
        "-9 started: node 1 started, version 1.2.3",
        "-5 leader: node 1 became leader, term 2",
        "-2 stopping: node 1 is stopping",
        "-1.9 disconnected: node 2 lost the connection to node 1",
        "-1.8 no_leader: node 2 has no leader",
        "-1.5 leader: node 3 became leader, term 3",
        "-1 connected: node 3 reconnected to node 1",
        "-0.5 snapshot: node 3 took a snapshot up to index 70, 2KiB",
        "-0.4 brewed: node 2 reports: Said: tea",
      ],
    );
  });

  it("derives membership change events from the member lists of all nodes, even if no single node saw every change", () => {
    assert.deepEqual(
      merged([
        [1, 9, "members", members(1, [1, true], [2, true])],
        [1, 7, "members", members(4, [1, true], [2, false])],
        [2, 8, "members", members(1, [1, true], [2, true])],
        [2, 3, "members", members(6, [1, true], [2, true], [3, true])],
        [1, 2, "members", members(7, [1, true], [3, true])],
      ]),
      [
        "-9 members: the members are nodes 1, 2",
        "-7 drained: node 2 is drained: it has no vote until it is undrained",
        "-3 undrained: node 2 is no longer drained: it is a voter again",
        "-3 member_added: node 3 at n3:1 was added to the cluster",
        "-3 format: the cluster was upgraded to data format 2",
        "-2 member_removed: node 2 was removed from the cluster",
      ],
    );
  });

  it("claims an election only if the leader reports it", () => {
    const follows: NodeEvent = [2, 5, "leader", { term: 2, leader: 1 }];
    assert.deepEqual(merged([follows]), ["-5 leader: node 2 follows node 1, the leader of term 2"]);
    assert.deepEqual(merged([follows, [1, 5, "leader", { term: 2 }]]), [
      "-5 leader: node 1 became leader, term 2",
    ]);
  });

  it("reports an election once, even if a follower's report was taken before it", () => {
    const merger = new EventMerger();
    const report = (nodeId: number, name = "leader"): unknown[] => {
      const details = JSON.stringify({ term: 2, leader: 1 });
      const event = { number: NOW_MS, ageMs: 0, name, message: "Said", details };
      merger.add({ nodeId, events: [event] }, NOW_MS);
      return merger.take().map(({ fields }) => fields);
    };
    assert.deepEqual(report(2), [{ leader: 1, term: 2, follower: 2 }]);
    assert.equal(report(2, "no_leader").length, 1);
    assert.deepEqual(report(1), [{ leader: 1, term: 2 }]);
    assert.deepEqual(report(3, "no_leader"), [], "the outage was already reported");
    assert.deepEqual([report(3), report(1)], [[], []]);
  });

  it("holds back events that are newer than the cutoff time", () => {
    const events: NodeEvent[] = [[1, 0.1, "stopping"], [2, 2, "stopping"]];
    assert.deepEqual(merged(events, NOW_MS - 1000), ["-2 stopping: node 2 is stopping"]);
  });
});
