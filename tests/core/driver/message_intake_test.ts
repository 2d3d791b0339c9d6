import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes, putUint32 } from "../../../src/base/bytes.ts";
import type { AppendEntriesRequest } from "../../../src/core/consensus/messages.ts";
import {
  lastTimestampMs,
  receivedBatch,
  type ReceivedRecords,
  verifiedMessage,
} from "../../../src/core/driver/message_intake.ts";
import { ProtocolError } from "../../../src/base/errors.ts";
import { encodeEntry } from "../../../src/core/storage/log/record.ts";
import {
  batchTimestampMs,
  createBatch,
  readBatch,
} from "../../../src/tools/testing/log_batches.ts";
import { EntryKind } from "../../../src/base/types.ts";
import type { AppendEntriesFrame } from "../../../src/core/transport/peer_hot_codec.ts";
import { encodeConfiguration } from "../../../src/wire/messages/storage_codec.ts";
import { configurationWith } from "../../kit/configurations.ts";
import { thrownBy } from "../../kit/thrown_by.ts";

const INSTANCE = "0123456789abcdef0123456789abcdef";

const configuration = configurationWith([{
  id: 1,
  address: "10.0.0.1:7238",
  instanceId: INSTANCE,
}]);

/** Returns entries 5 and 6 of term 2, and 7 and 8 of term 3. Entry 7 is a configuration. */
function records(): Uint8Array {
  return joinBytes([
    createBatch({ firstIndex: 5, count: 2, term: 2 }).bytes,
    encodeEntry(EntryKind.configuration, encodeConfiguration(configuration), {
      firstIndex: 7,
      term: 3,
      timestampMs: 70,
    }).bytes,
    createBatch({ firstIndex: 8, count: 1, term: 3 }).bytes,
  ]);
}

function frame(changes: Partial<AppendEntriesFrame> = {}): AppendEntriesFrame {
  return {
    type: "appendEntriesRequest",
    term: 3,
    prevLogIndex: 4,
    prevLogTerm: 2,
    leaderCommit: 4,
    readSequence: 9,
    session: 0,
    provenToken: 0,
    isNotice: false,
    entryCount: 4,
    records: records(),
    ...changes,
  };
}

function frameOfEntries(...entries: { index: number; term: number }[]): AppendEntriesFrame {
  const batches = entries.map(({ index, term }) =>
    createBatch({ firstIndex: index, count: 1, term })
  );
  return frame({
    entryCount: entries.length,
    records: joinBytes(batches.map(({ bytes }) => bytes)),
  });
}

function entriesOf(source: AppendEntriesFrame) {
  const message = verifiedMessage(source) as AppendEntriesRequest;
  return message.entries!;
}

function changed(offset: number, value: number): Uint8Array {
  const bytes = records();
  bytes[offset] = value;
  return bytes;
}

const bad: readonly { name: string; source: AppendEntriesFrame; reason: RegExp }[] = [
  {
    name: "a flipped bit in a payload",
    source: frame({ records: changed(60, 0) }),
    reason: /The log record at offset 0 is damaged: checksum mismatch/,
  },
  {
    name: "a flipped bit in a term",
    source: frame({ records: changed(144 + 16, 9) }),
    reason: /The log record at offset 144 is damaged: checksum mismatch/,
  },
  {
    name: "padding that is not zero",
    source: frame({ records: changed(143, 1) }),
    reason: /The log record at offset 0 is damaged: the padding/,
  },
  {
    name: "a truncated record",
    source: frame({ records: records().subarray(0, -8) }),
    reason: /is damaged: the payload is truncated/,
  },
  {
    name: "a truncated header",
    source: frame({ records: records().subarray(0, 144 + 32) }),
    reason: /The log record at offset 144 is damaged: the header is truncated/,
  },
  {
    name: "a record length of zero",
    source: frame({ records: new Uint8Array(400) }),
    reason: /The log record at offset 0 is damaged: the length 0 is invalid/,
  },
  {
    name: "a record length above the limit",
    source: frame({
      records: (() => {
        const bytes = records();
        putUint32(bytes, 0, 0xffffffff);
        return bytes;
      })(),
    }),
    reason: /the length 4294967295 is invalid/,
  },
  {
    name: "fewer records than the message declares",
    source: frame({ entryCount: 5 }),
    reason: /The message contains 4 entries: expected 5/,
  },
  {
    name: "more records than the message declares",
    source: frame({ entryCount: 3 }),
    reason: /The message contains 4 entries: expected 3/,
  },
  {
    name: "records that do not follow prevLogIndex (bug: gap in the log)",
    source: frame({ prevLogIndex: 5 }),
    reason: /is out of sequence: index 5, expected 6/,
  },
  {
    name: "a gap between record indexes (bug: gap in the log)",
    source: frameOfEntries({ index: 5, term: 2 }, { index: 7, term: 2 }),
    reason: /is out of sequence: index 7, expected 6/,
  },
  {
    name: "the same record twice (bug: gap in the log)",
    source: frameOfEntries({ index: 5, term: 2 }, { index: 5, term: 2 }),
    reason: /is out of sequence: index 5, expected 6/,
  },
  {
    name: "decreasing terms",
    source: frameOfEntries({ index: 5, term: 3 }, { index: 6, term: 2 }),
    reason: /is out of sequence: index 6, expected 6; term 2 after 3/,
  },
  {
    name: "a first term below prevLogTerm",
    source: frame({ prevLogTerm: 3 }),
    reason: /The entries have terms 2 to 3: expected 3 to 3/,
  },
  {
    name: "a last term above the leader's",
    source: frame({ term: 2 }),
    reason: /The entries have terms 2 to 3: expected 2 to 2/,
  },
  {
    name: "an invalid configuration entry",
    source: frame({
      entryCount: 1,
      records: encodeEntry(EntryKind.configuration, new Uint8Array(40).fill(0x55), {
        firstIndex: 5,
        term: 2,
        timestampMs: 1,
      }).bytes,
    }),
    reason: /Cannot decode the configuration entry/,
  },
];

describe("verifiedMessage", () => {
  it("passes through messages without entries", () => {
    const vote = {
      type: "requestVoteResponse",
      term: 3,
      voteGranted: true,
      preVote: false,
    } as const;
    assert.equal(verifiedMessage(vote), vote);
    const heartbeat = verifiedMessage(frame({ entryCount: 0, records: new Uint8Array(0) }));
    assert.deepEqual(heartbeat, {
      type: "appendEntriesRequest",
      term: 3,
      prevLogIndex: 4,
      prevLogTerm: 2,
      leaderCommit: 4,
      readSequence: 9,
      session: 0,
      provenToken: 0,
      isNotice: false,
      entries: null,
    });
  });

  it("extracts the indexes, terms and configurations of the entries", () => {
    const entries = entriesOf(frame());
    assert.deepEqual([entries.firstIndex, entries.lastIndex], [5, 8]);
    assert.deepEqual(entries.termRuns, [{ term: 2, firstIndex: 5 }, { term: 3, firstIndex: 7 }]);
    assert.deepEqual(entries.configurations, [{ index: 7, configuration }]);
  });

  for (const { name, source, reason } of bad) {
    it(`rejects ${name} (bug: crash on malformed input)`, () => {
      const error = thrownBy(() => verifiedMessage(source), ProtocolError);
      assert.match(error.message, reason);
    });
  }

  it("rejects a record with any bit flipped, always with ProtocolError (bug: crash on malformed input)", () => {
    const good = createBatch({ firstIndex: 5, count: 1, term: 2, payloadBytes: 9 }).bytes;
    for (let bit = 0; bit < good.length * 8; bit += 1) {
      const bytes = good.slice();
      bytes[bit >> 3] = bytes[bit >> 3]! ^ (1 << (bit & 7));
      const source = frame({ entryCount: 1, records: bytes });
      assert.throws(() => verifiedMessage(source), ProtocolError, `bit ${bit}`);
    }
  });
});

describe("receivedBatch", () => {
  it("returns the received records from a given index on", () => {
    const source = frame();
    const received = entriesOf(source).source as ReceivedRecords;
    const whole = receivedBatch(received, 5);
    assert.equal(whole.bytes, source.records);
    for (const firstIndex of [5, 6, 7, 8]) {
      const batch = receivedBatch(received, firstIndex);
      assert.deepEqual([batch.firstIndex, batch.lastIndex], [firstIndex, 8]);
      assert.deepEqual(
        readBatch(batch).map(({ index }) => index),
        [5, 6, 7, 8].filter((index) => index >= firstIndex),
      );
    }
  });
});

describe("lastTimestampMs", () => {
  it("returns the log time of the last record", () => {
    const received = entriesOf(frame()).source as ReceivedRecords;
    assert.equal(lastTimestampMs(received), batchTimestampMs(8));
  });
});
