import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RecordBatch } from "../../../../src/core/storage/log/log.ts";
import { recordBytes, sealRecord } from "../../../../src/core/storage/log/record.ts";
import { SafetyCheckers } from "../../../../src/tools/simulator/checkers/safety_checkers.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import { NodeRules } from "../../../../src/tools/simulator/cluster/node_rules.ts";
import { NodeWatch } from "../../../../src/tools/simulator/cluster/node_watch.ts";
import { configurationOf, EntryKind } from "../../../../src/base/types.ts";
import { encodeConfiguration } from "../../../../src/wire/messages/storage_codec.ts";
import { appendEntries } from "../../../kit/core_messages.ts";

/** The configuration entry of a single-node cluster. */
function formation(): RecordBatch {
  const payload = encodeConfiguration(
    configurationOf([{ id: 1, address: "node-1:7238", instanceId: "" }], 1),
  );
  const bytes = new Uint8Array(recordBytes(payload.length));
  bytes.set(payload, bytes.length - payload.length);
  const kind = EntryKind.configuration;
  sealRecord(bytes, 0, { index: 1, term: 1, timestampMs: 0, kind, payloadBytes: payload.length });
  return { firstIndex: 1, lastIndex: 1, bytes };
}

/** A fake single-node cluster that the test drives. */
class Node {
  readonly checkers = new SafetyCheckers();
  readonly watch = new NodeWatch(1, this.checkers, () => this.eventCount);
  commitIndex = 0;
  eventCount = 0;
  readonly rules = new NodeRules({
    nodeId: 1,
    checkers: this.checkers,
    watch: this.watch,
    nowMs: () => 0,
    eventCount: () => this.eventCount,
    configurationIndex: () => this.watch.configurationIndex,
    commitIndex: () => this.commitIndex,
  });

  /** Starts with these records, which are durable. */
  constructor(...batches: RecordBatch[]) {
    for (const batch of batches) this.watch.appended(batch);
    this.rules.opened({ currentTerm: 2, votedFor: 1 }, "instance", true);
  }

  becomes(role: "leader" | "follower", term: number): void {
    this.eventCount += 1;
    this.watch.roleChanged({ role, term, leaderId: 1 });
    this.rules.roleChanged({ role, term, leaderId: 1 });
  }
}

describe("NodeRules", () => {
  it("accepts a leader's commit at the moment it steps down, but not a later one", () => {
    const node = new Node(formation(), createBatch({ firstIndex: 2, count: 1, term: 2 }));
    node.becomes("leader", 2);
    node.commitIndex = 2;
    node.becomes("follower", 2);
    node.rules.committed(2);
    assert.throws(() => node.rules.committed(3), /considers entry 3 committed/);
  });

  it("rejects entries sent for a term in which the node no longer leads", () => {
    const node = new Node(formation());
    const message = appendEntries({ term: 2, prevLogIndex: 1, prevLogTerm: 1 });
    // A leader sends its first entries before it reports its new role.
    node.rules.sentEntries(message);
    node.becomes("leader", 2);
    node.rules.sentEntries(message);
    node.becomes("follower", 3);
    assert.throws(() => node.rules.sentEntries(message), /Sender rule.*after 1.*term 2/);
    node.becomes("leader", 4);
    node.rules.sentEntries({ ...message, term: 4 });
  });

  it("checks an acknowledgement against the leader's log only while the leader is running", () => {
    const leader = new Node(formation());
    leader.becomes("leader", 2);
    const response = { nodeId: 2, leaderId: 1, term: 2, index: 7, entryTerm: 2 };
    const { acknowledgementRule } = leader.checkers;
    assert.throws(() => acknowledgementRule.onAcknowledged(response), /nothing there/);
    leader.rules.ended();
    acknowledgementRule.onAcknowledged(response);
  });
});

describe("NodeWatch", () => {
  it("checks leader completeness against the term reported with a commit, not the term of the node's last reported role", () => {
    const node = new Node(createBatch({ firstIndex: 1, count: 1, term: 1 }));
    node.becomes("follower", 1);
    // The leader of term 2 may lack an entry that was committed in term 3.
    const log = { lastIncludedIndex: 0, lastIncludedTerm: 0, entries: [] };
    node.checkers.onLeader({ nodeId: 2, term: 2, log });
    node.watch.committed(1, 3);
    assert.throws(
      () => node.checkers.onLeader({ nodeId: 2, term: 4, log }),
      /Leader Completeness/,
    );
  });
});
