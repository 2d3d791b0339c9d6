import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../../../src/base/assert.ts";
import {
  encodeProposals,
  type Proposal,
  type ProposalBatch,
  Proposals,
  proposalsBytes,
} from "../../../../src/core/driver/requests/proposals.ts";
import { type RaftError, ShutdownError } from "../../../../src/base/errors.ts";
import {
  PROPOSALS_BATCH_MAX,
  PROPOSALS_WAITING_BYTES_MAX,
  PROPOSALS_WAITING_MAX,
} from "../../../../src/base/limits.ts";
import {
  recordHeader,
  recordPayload,
  verifyRecords,
} from "../../../../src/core/storage/log/record.ts";
import { EntryKind } from "../../../../src/base/types.ts";

/** Creates proposals and records their failures. */
class Proposer {
  readonly failures = new Map<number, RaftError>();
  readonly #id = new Uint8Array(16);
  #next = 0;

  make(commandBytes = 10): Proposal {
    const correlationId = this.#next;
    this.#next += 1;
    return {
      commandId: this.#id,
      command: new Uint8Array(commandBytes),
      correlationId,
      sink: {
        proposalApplied: () => assert.fail("nothing is applied here"),
        proposalFailed: (id, error) => {
          assert.equal(id, correlationId);
          assert.ok(!this.failures.has(id), `proposal ${id} was answered twice`);
          this.failures.set(id, error);
        },
      },
    };
  }

  batch(count: number): ProposalBatch {
    return { proposals: Array.from({ length: count }, () => this.make()), firstIndex: 0 };
  }
}

function emptyQueue(): { proposer: Proposer; proposals: Proposals } {
  return { proposer: new Proposer(), proposals: new Proposals() };
}

const ids = (list: readonly Proposal[]) => list.map(({ correlationId }) => correlationId);

describe("Proposals", () => {
  it("returns waiting proposals in order, up to a byte limit", () => {
    const { proposer, proposals } = emptyQueue();
    assert.equal(proposals.hasWaiting, false);
    for (const bytes of [30, 30, 30, 500, 10, 10]) proposals.add(proposer.make(bytes));
    assert.equal(proposals.hasWaiting, true);
    assert.deepEqual(ids(proposals.takeWaiting(100)), [0, 1, 2]);
    assert.deepEqual(ids(proposals.takeWaiting(100)), [3], "an oversized one is sent alone");
    assert.deepEqual(ids(proposals.takeWaiting(100)), [4, 5]);
    assert.equal(proposals.hasWaiting, false);
    assert.throws(() => proposals.takeWaiting(100), AssertionError);
  });

  it("takeWaiting returns all queued zero-length commands in one batch, even with a limit of one byte", () => {
    const { proposer, proposals } = emptyQueue();
    for (let i = 0; i < 5; i += 1) proposals.add(proposer.make(0));
    assert.equal(proposals.takeWaiting(1).length, 5);
  });

  it("serves clients round-robin if more proposals wait than fit in a batch", () => {
    const { proposer, proposals } = emptyQueue();
    const sinks = [proposer.make().sink, proposer.make().sink];
    const make = (client: number) => ({ ...proposer.make(), sink: sinks[client]! });
    const flood = Array.from({ length: 3 * PROPOSALS_BATCH_MAX }, () => make(0));
    for (const proposal of flood) proposals.add(proposal);
    const single = make(1);
    proposals.add(single);
    const batch = proposals.takeWaiting(1e6);
    assert.equal(batch.length, PROPOSALS_BATCH_MAX);
    assert.deepEqual(batch.slice(0, 4), [flood[0], single, flood[1], flood[2]]);

    const later = make(1);
    proposals.add(later);
    assert.ok(proposals.takeWaiting(1e6).indexOf(later) <= 1, "it waits for at most one proposal");
    const rest: Proposal[] = [];
    while (proposals.hasWaiting) rest.push(...proposals.takeWaiting(1e6));
    assert.deepEqual(rest, flood.slice(-rest.length), "per-client order is kept");
  });

  it("rejects commands as not applied if the queue is full (bug: unbounded queue)", () => {
    const { proposer, proposals } = emptyQueue();
    for (let i = 0; i <= PROPOSALS_WAITING_MAX; i += 1) proposals.add(proposer.make(1));
    assert.deepEqual([...proposer.failures.keys()], [PROPOSALS_WAITING_MAX]);
    const error = proposer.failures.get(PROPOSALS_WAITING_MAX)!;
    assert.deepEqual([error.code, error.applied], ["overloaded", "no"]);
    proposals.takeWaiting(1);
    proposals.add(proposer.make(1));
    assert.equal(proposer.failures.size, 1);
  });

  it("limits queued bytes, but accepts any size if the queue is empty (bug: unbounded queue)", () => {
    const { proposer, proposals } = emptyQueue();
    const [huge, small, more] = [PROPOSALS_WAITING_BYTES_MAX + 1, 1, 1].map((bytes) =>
      proposer.make(bytes)
    );
    proposals.add(huge!);
    proposals.add(small!);
    assert.deepEqual([...proposer.failures.keys()], [small!.correlationId]);
    assert.deepEqual(proposals.takeWaiting(1), [huge]);
    proposals.add(more!);
    assert.deepEqual(proposals.takeWaiting(1), [more]);
  });

  it("finds the pending proposal for a log index, and returns null for an entry that has no proposal", () => {
    const { proposer, proposals } = emptyQueue();
    assert.equal(proposals.takeLogged(1), null);
    proposals.markLogged(proposer.batch(2), 5);
    proposals.markLogged(proposer.batch(1), 7);
    proposals.markLogged(proposer.batch(1), 9);
    const found = [4, 5, 6, 7, 8, 9, 10].map((index) => {
      const proposal = proposals.takeLogged(index);
      return proposal === null ? null : proposal.correlationId;
    });
    assert.deepEqual(found, [null, 0, 1, 2, null, 3, null]);
  });

  it("throws if an applied index skips a pending proposal", () => {
    const proposals = new Proposals();
    proposals.markLogged(new Proposer().batch(2), 5);
    assert.throws(() => proposals.takeLogged(7), AssertionError);
  });

  it("tracks thousands of batches correctly", () => {
    const { proposer, proposals } = emptyQueue();
    for (let i = 0; i < 5_000; i += 1) proposals.markLogged(proposer.batch(1), i + 1);
    for (let i = 0; i < 4_000; i += 1) {
      assert.equal(proposals.takeLogged(i + 1)?.correlationId, i);
    }
    proposals.failLogged(4_000, "over");
    assert.equal(proposer.failures.size, 1_000);
  });

  it("fails waiting proposals as not applied, each with its own error", () => {
    const { proposer, proposals } = emptyQueue();
    proposals.add(proposer.make());
    proposals.add(proposer.make());
    proposals.failWaiting(() => new ShutdownError("The node is stopping"));
    assert.deepEqual([...proposer.failures.values()].map(({ applied }) => applied), ["no", "no"]);
    assert.equal(proposals.hasWaiting, false);
    proposals.failWaiting(() => assert.fail("nothing waits"));
  });

  it("fails logged proposals as unknown when leadership ends (bug: proposals left pending)", () => {
    const { proposer, proposals } = emptyQueue();
    proposals.markLogged(proposer.batch(3), 5);
    proposals.markLogged(proposer.batch(2), 8);
    proposals.takeLogged(5);
    proposals.takeLogged(6);
    proposals.failLogged(6, "Leadership ended");
    assert.deepEqual([...proposer.failures.keys()], [2, 3, 4]);
    for (const { code, applied, message } of proposer.failures.values()) {
      assert.deepEqual([code, applied, message], [
        "leadership_lost",
        "unknown",
        "Leadership ended",
      ]);
    }
    assert.equal(proposals.takeLogged(8), null);
    proposals.failLogged(6, "again");
    assert.equal(proposer.failures.size, 3);
  });

  it("counts logged, pending, refused and unknown proposals", () => {
    const { proposer, proposals } = emptyQueue();
    const counts = () => Object.values(proposals.readings);
    proposals.markLogged(proposer.batch(3), 10);
    proposals.markLogged(proposer.batch(2), 13);
    proposals.add(proposer.make());
    assert.deepEqual(proposals.readings, { logged: 5, pending: 6, refused: 0, unknown: 0 });
    proposals.failWaiting(() => new ShutdownError("over"));
    proposals.rejectBatch(proposer.batch(7), () => new ShutdownError("over"));
    assert.deepEqual(counts(), [5, 5, 8, 0]);
    for (const index of [10, 11, 12]) proposals.takeLogged(index);
    proposals.takeLogged(13);
    proposals.failLogged(13, "leadership ended");
    assert.deepEqual(counts(), [5, 0, 8, 1]);
  });
});

const sink = { proposalApplied: () => {}, proposalFailed: () => {} };

function proposal(commandBytes: number, fill: number): Proposal {
  return {
    commandId: new Uint8Array(16).fill(fill),
    command: new Uint8Array(commandBytes).fill(255 - fill),
    sink,
    correlationId: fill,
  };
}

describe("encodeProposals", () => {
  it("writes consecutive records whose payload is the command id and the command", () => {
    const proposals = [proposal(0, 1), proposal(1, 2), proposal(8, 3), proposal(1_000, 4)];
    const batch = encodeProposals(proposals, { firstIndex: 41, term: 7, timestampMs: 123 });
    assert.deepEqual([batch.firstIndex, batch.lastIndex], [41, 44]);
    assert.equal(batch.bytes.length, proposalsBytes(proposals));
    const verified = verifyRecords(batch.bytes, 41);
    assert.deepEqual(verified.termRuns, [{ term: 7, firstIndex: 41 }]);
    assert.deepEqual(verified.configurationOffsets, []);
    for (const [i, offset] of verified.offsets.entries()) {
      const kind = EntryKind.command;
      const header = { index: 41 + i, term: 7, timestampMs: 123, kind };
      assert.deepEqual(recordHeader(batch.bytes, offset), header);
      const payload = recordPayload(batch.bytes, offset);
      assert.deepEqual(payload.subarray(0, 16), proposals[i]!.commandId);
      assert.deepEqual(payload.subarray(16), proposals[i]!.command);
    }
  });

  it("copies the commands, so that their buffers can be reused", () => {
    const first = proposal(100, 1);
    const batch = encodeProposals([first], { firstIndex: 1, term: 1, timestampMs: 1 });
    const before = batch.bytes.slice();
    first.command.fill(9);
    first.commandId.fill(9);
    assert.deepEqual(batch.bytes, before);
  });

  it("throws if there are no proposals", () => {
    const header = { firstIndex: 1, term: 1, timestampMs: 1 };
    assert.throws(() => encodeProposals([], header), AssertionError);
  });
});
