import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeEntry } from "../../../../src/cli/commands/log/command_decoding.ts";
import { parseTransactionJson } from "../../../../src/client/key_value/transaction_parser.ts";
import {
  encodeTransaction,
  type Transaction,
} from "../../../../src/client/key_value/transaction.ts";
import { EntryKind } from "../../../../src/base/types.ts";
import { encodeKvCommand } from "../../../../src/wire/key_value/kv_codec.ts";
import type { KvCommand } from "../../../../src/wire/key_value/kv_messages.ts";

/** Decodes a command as it is stored in the log, prefixed with a request id. */
function decode(command: KvCommand) {
  const payload = new Uint8Array([...new Uint8Array(15), 1, ...encodeKvCommand(command)]);
  const kind = EntryKind.command;
  const entry = { index: 7, term: 1, timestampMs: 0, kind, payload };
  const decoded = decodeEntry(entry as Parameters<typeof decodeEntry>[0], { isFull: true });
  assert.ok(decoded !== null);
  return { ...decoded, command: decoded.document["command"] as Record<string, unknown> };
}

describe("decodeEntry", () => {
  it("shows a transaction in the format that raft txn accepts", () => {
    const transaction: Transaction = {
      compare: [
        { key: "a", value: "1" },
        { prefix: "b/", is: ">", revision: 7 },
        { key: Uint8Array.of(255), exists: false },
      ],
      then: [
        { put: "a", value: Uint8Array.of(255), lifetime: { type: "ttl", ttlMs: 5000 } },
        { put: "c", keepValue: true, keepLifetime: true, returnPrevious: true },
        { list: "b/", limit: 3, withValues: false },
        { then: [{ get: "a", revision: 5 }, { delete: "d" }] },
      ],
      else: [{ deletePrefix: "b/", returnPrevious: true }],
    };
    const command = encodeTransaction(transaction);
    const { command: { type, ...fields }, text } = decode(command);
    assert.equal(type, "transaction");
    assert.deepEqual(encodeTransaction(parseTransactionJson(JSON.stringify(fields))), command);
    assert.equal(
      text,
      "if a = 1, b/ to b0 revision > 7, base64:/w== createRevision = 0: " +
        "put a = base64:/w== for 5s; put c; get b/ to b0; (get a; del d); else del b/ to b0",
    );
  });

  it("shows history retention and compaction commands", () => {
    const kept = decode({ type: "keepHistory", changesMax: 7, bytesMax: 1024 });
    assert.deepEqual(kept.command, { type: "keepHistory", changesMax: 7, bytesMax: 1024 });
    assert.equal(kept.text, "limit the history to 7 changes and 1KiB");
    assert.match(decode({ type: "compact", revision: 7 }).text, /before revision 7/);
  });
});
