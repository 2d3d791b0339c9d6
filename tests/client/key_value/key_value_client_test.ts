import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { ConditionFailedError } from "../../../src/client/key_value/key_value_response.ts";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import type { Compare, Transaction } from "../../../src/client/key_value/transaction.ts";
import {
  AnswerForgottenError,
  InternalError,
  InvalidRequestError,
  NotFoundError,
  RevisionCompactedError,
  TooLargeError,
} from "../../../src/base/errors.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { FORMAT_MAX } from "../../../src/base/types.ts";
import { encodeKvResult } from "../../../src/wire/key_value/kv_codec.ts";
import { ScriptedCluster } from "../scripted_node.ts";

const decoder = new TextDecoder();

/** Starts a scripted cluster whose leader runs a real KeyValueStore. */
async function startStore() {
  const cluster = await ScriptedCluster.start(1);
  const store = new KeyValueStore();
  store.useFormat(FORMAT_MAX);
  let index = 0;
  cluster.node(1).script = ({ request, reply }) => {
    if (request.type === "propose") {
      index++;
      const result = store.apply(request.command, { index, term: 1, logTimeMs: 1 });
      reply({ type: "proposeAnswer", index, term: 1, duplicate: false, result });
      return true;
    }
    if (request.type === "query") {
      const result = store.query(request.query);
      reply({ type: "queryAnswer", servedBy: 1, index, ageMs: 0, result });
      return true;
    }
    return false;
  };
  const client = cluster.createClient();
  return { cluster, client, keyValue: new KeyValueClient(client) };
}

describe("KeyValueClient", () => {
  it("puts, gets and deletes a key", async () => {
    const { cluster, client, keyValue } = await startStore();
    const missing = await cluster.settle(keyValue.get("a"));
    assert.deepEqual([missing.found, missing.revision, missing.servedBy], [false, 0, 1]);
    const put = await cluster.settle(keyValue.put("a", "one"));
    assert.deepEqual([put.revision, put.created, put.index, put.term], [1, true, 1, 1]);
    assert.equal(put.previous, null);
    const again = await cluster.settle(keyValue.put("a", "two", { returnPrevious: true }));
    assert.equal(again.created, false);
    assert.equal(decoder.decode(again.previous?.value), "one");
    const got = await cluster.settle(keyValue.get("a"));
    assert.deepEqual([got.found, got.revision, got.createRevision, got.version], [true, 2, 1, 2]);
    assert.equal(decoder.decode(got.value), "two");
    const deleted = await cluster.settle(keyValue.delete("a"));
    assert.deepEqual([deleted.count, deleted.revision], [1, 3]);
    assert.equal((await cluster.settle(keyValue.delete("a"))).count, 0);
    client.close();
  });

  it("returns the requested key even if the caller reuses its buffer", async () => {
    const { cluster, client, keyValue } = await startStore();
    await cluster.settle(keyValue.put("a", "one"));
    const key = Buffer.from("a");
    const asked = keyValue.getItem(key);
    key.write("b");
    assert.equal(decoder.decode((await cluster.settle(asked))?.key), "a");
    client.close();
  });

  it("fails a conditional write with ConditionFailedError, which carries the key's current value and revision", async () => {
    const { cluster, client, keyValue } = await startStore();
    await cluster.settle(keyValue.put("a", "one"));
    const put = keyValue.put("a", "two", { condition: { type: "absent" } });
    const error = await cluster.rejectionOf(put, ConditionFailedError);
    assert.equal(error.applied, "no");
    assert.equal(error.revision, 1);
    assert.equal(decoder.decode(error.current?.value), "one");
    const condition = { type: "revision", revision: 1 } as const;
    await cluster.settle(keyValue.put("a", "two", { condition }));
    await cluster.rejectionOf(keyValue.delete("a", { condition }), ConditionFailedError);
    client.close();
  });

  it("reads an item, text and JSON, and returns null for a missing key", async () => {
    const { cluster, client, keyValue } = await startStore();
    for (const read of ["getItem", "getText", "getJson"] as const) {
      assert.equal(await cluster.settle(keyValue[read]("user")), null);
    }
    await cluster.settle(keyValue.put("user", JSON.stringify({ name: "Ada" })));
    const item = await cluster.settle(keyValue.getItem("user"));
    assert.equal(decoder.decode(item?.key), "user");
    assert.deepEqual([item?.revision, item?.createRevision, item?.version], [1, 1, 1]);
    assert.equal(await cluster.settle(keyValue.getText("user")), `{"name":"Ada"}`);
    assert.deepEqual(await cluster.settle(keyValue.getJson("user")), { name: "Ada" });
    await cluster.settle(keyValue.put("user", ""));
    assert.equal(await cluster.settle(keyValue.getText("user")), "");
    const error = await cluster.rejection(keyValue.getJson("user"));
    assert.match(error.message, /^Cannot read "user" as JSON: /);
    client.close();
  });

  it("keeps a byte order mark in text and skips it in JSON", async () => {
    const { cluster, client, keyValue } = await startStore();
    const text = `\ufeff{"name":"Ada"}`;
    await cluster.settle(keyValue.put("user", text));
    assert.equal(await cluster.settle(keyValue.getText("user")), text);
    assert.deepEqual(await cluster.settle(keyValue.getJson("user")), { name: "Ada" });
    client.close();
  });

  it("writes with ifUnchanged only if the key is unchanged since the read", async () => {
    const { cluster, client, keyValue } = await startStore();
    const fails = async (write: Promise<unknown>) =>
      await cluster.rejectionOf(write, ConditionFailedError);
    const none = await cluster.settle(keyValue.getItem("owner"));
    await cluster.settle(keyValue.put("owner", "me", { ifUnchanged: none }));
    await fails(keyValue.put("owner", "you", { ifUnchanged: none }));
    const mine = await cluster.settle(keyValue.getItem("owner"));
    await cluster.settle(keyValue.put("owner", "you", { ifUnchanged: mine }));
    await fails(keyValue.delete("owner", { ifUnchanged: mine }));
    const both = { ifUnchanged: mine, condition: { type: "present" } } as const;
    const error = await cluster.rejection(keyValue.put("owner", "me", both));
    assert.match(error.message, /specify only one/);
    client.close();
  });

  it("runs a transaction on several keys and returns each step's result", async () => {
    const { cluster, client, keyValue } = await startStore();
    await cluster.settle(keyValue.put("ada", "7"));
    const move = {
      compare: [{ key: "ada", value: "7" }, { key: "bob", exists: false }],
      then: [
        { put: "ada", value: "3", returnPrevious: true },
        { put: "bob", value: "4" },
        { list: "", order: { by: "value", descending: true }, limit: 1 },
        { then: [{ get: "ada" }, { get: "eve" }] },
        { deletePrefix: "tmp/" },
      ],
      else: [{ get: "bob" }],
    } as const;
    const moved = await cluster.settle(keyValue.transaction(move));
    assert.ok(moved.succeeded);
    // Each result has the type of its step.
    const [ada, bob, [...richest], inner, deleted] = [
      moved.results[0].previous?.value,
      moved.results[1].created,
      moved.results[2].items.map(({ key }) => decoder.decode(key)),
      moved.results[3].results,
      moved.results[4].count,
    ];
    assert.deepEqual([decoder.decode(ada), bob, richest, deleted], ["7", true, ["bob"], 0]);
    assert.ok(inner.length === 2 && inner[1] === null);
    const again = await cluster.settle(keyValue.transaction(move));
    assert.ok(!again.succeeded);
    assert.equal(decoder.decode(again.results[0]?.value), "4");
    assert.equal(again.revision, moved.revision);
    client.close();
  });

  it("supports transaction compares on a key's existence, value, revision, create revision, version and lease", async () => {
    const { cluster, client, keyValue } = await startStore();
    await cluster.settle(keyValue.put("a/1", "x"));
    await cluster.settle(keyValue.put("a/1", "y"));
    await cluster.settle(keyValue.put("a/2", "y"));
    const holds = async (...compare: Compare[]) =>
      (await cluster.settle(keyValue.transaction({ compare }))).succeeded;
    assert.ok(await holds({ key: "a/1", exists: true }, { key: "a", exists: false }));
    assert.ok(await holds({ key: "a/1", revision: 2 }, { key: "a/1", createRevision: 1 }));
    assert.ok(await holds({ prefix: "a/", value: "y" }, { prefix: "a/", is: ">", revision: 1 }));
    assert.ok(await holds({ key: "a/1", is: "!=", version: 1 }, { key: "a/1", leaseId: 0 }));
    assert.ok(!await holds({ prefix: "a/", version: 2 }));
    assert.ok(!await holds({ key: "b", is: "!=", value: "x" }));
    client.close();
  });

  it("rejects an invalid transaction and states what was expected", async () => {
    const { cluster, client, keyValue } = await startStore();
    const wrong: readonly (readonly [unknown, RegExp])[] = [
      [null, /Cannot use the transaction/],
      [{ then: { get: "a" } }, /expected an array/],
      [{ then: [{ got: "a" }] }, /an object with put, get/],
      [{ then: [{ put: "a" }] }, /exactly one of value and keepValue/],
      [{ then: [{ put: "a", value: undefined }] }, /exactly one of value and keepValue/],
      [{ then: [{ get: 7 }] }, /expected a string or a Uint8Array/],
      [{ compare: [{ key: "a" }] }, /exactly one of value, revision/],
      [{ compare: [{ key: "a", value: "1", version: 2 }] }, /exactly one of value, revision/],
      [{ compare: [{ value: "1" }] }, /exactly one of key and prefix/],
      [{ compare: [{ key: "a", is: "==", value: "1" }] }, /is/],
      [{ compare: [{ key: "a", revision: "1" }] }, /expected an integer/],
    ];
    for (const [transaction, reason] of wrong) {
      const error = await cluster.rejectionOf(
        keyValue.transaction(transaction as Transaction),
        InvalidRequestError,
      );
      assert.match(error.message, reason);
    }
    client.close();
  });

  it("fails a transaction whose results exceed the response size limit, instead of leaving out a key", async () => {
    const { cluster, client, keyValue } = await startStore();
    const large = "x".repeat(5 * 1024 * 1024);
    for (const key of ["a", "b"]) await cluster.settle(keyValue.put(key, large));
    const reads = [{ get: "a" }, { get: "b" }] as const;
    await cluster.rejectionOf(keyValue.transaction({ then: reads }), TooLargeError);
    const written = { then: [{ put: "c", value: "1" }, ...reads] } as const;
    const write = await cluster.rejectionOf(keyValue.transaction(written), AnswerForgottenError);
    assert.equal(write.applied, "yes");
    client.close();
  });

  it("pages through an old revision until it is compacted", async () => {
    const { cluster, client, keyValue } = await startStore();
    for (const key of ["a", "b", "c", "d"]) await cluster.settle(keyValue.put(key, "old"));
    const { revision } = await cluster.settle(keyValue.list());
    await cluster.settle(keyValue.deletePrefix("b"));
    await cluster.settle(keyValue.put("a", "new"));
    const walk = async () => {
      const found: string[] = [];
      for await (const { key, value } of keyValue.items("", { revision, limit: 1, after: "a" })) {
        found.push(`${decoder.decode(key)}=${decoder.decode(value)}`);
      }
      return found;
    };
    assert.deepEqual(await cluster.settle(walk()), ["b=old", "c=old", "d=old"]);
    assert.equal(await cluster.settle(keyValue.getText("b", { revision })), "old");
    assert.equal(await cluster.settle(keyValue.getText("b")), null);
    await cluster.rejectionOf(keyValue.getItem("a", { revision: 99 }), NotFoundError);
    const { keptFrom } = await cluster.settle(keyValue.compactHistory(revision + 2));
    assert.equal(keptFrom, revision + 2);
    assert.equal((await cluster.settle(keyValue.compactHistory(revision))).keptFrom, keptFrom);
    const gone = await cluster.rejectionOf(
      keyValue.getItem("a", { revision }),
      RevisionCompactedError,
    );
    assert.equal(gone.keptFrom, keptFrom);
    const kept = await cluster.settle(keyValue.keepHistory({ changesMax: 5, bytesMax: 1000 }));
    assert.deepEqual([kept.changes, kept.changesMax, kept.bytesMax], [1, 5, 1000]);
    client.close();
  });

  it("reports that a node is too old if it does not know the request", async () => {
    const fromOlder = { type: "invalid", message: "The query cannot be decoded" } as const;
    const result = encodeKvResult(fromOlder);
    const older = new KeyValueClient({
      query: () => Promise.resolve({ servedBy: 3, index: 1, ageMs: 0, result }),
      propose: () => {
        const message = "This version of the program does not know the command";
        return Promise.reject(new InvalidRequestError(message));
      },
    });
    for (const asked of [older.history(), older.getItem("a", { revision: 3 })]) {
      await assert.rejects(asked, { code: "refused", message: /node 3 runs an older raft/ });
    }
    const then = [{ put: "a", value: "1" }] as const;
    for (const asked of [older.transaction({ then }), older.compactHistory(3)]) {
      await assert.rejects(asked, { code: "refused", message: /the leader runs an older raft/ });
    }
  });

  it("increments integers and rejects other values", async () => {
    const { cluster, client, keyValue } = await startStore();
    assert.equal((await cluster.settle(keyValue.increment("n"))).value, 1);
    assert.equal((await cluster.settle(keyValue.increment("n", { amount: -5 }))).value, -4);
    await cluster.settle(keyValue.put("text", "x"));
    await cluster.rejectionOf(keyValue.increment("text"), InvalidRequestError);
    const fraction = keyValue.increment("n", { amount: 0.5 });
    await cluster.rejectionOf(fraction, InvalidRequestError);
    client.close();
  });

  it("lists and iterates in pages, and deletes a prefix", async () => {
    const { cluster, client, keyValue } = await startStore();
    for (const key of ["b", "a/3", "a/1", "a/2"]) await cluster.settle(keyValue.put(key, key));
    const page = await cluster.settle(keyValue.list("a/", { limit: 2, withValues: false }));
    assert.deepEqual(page.items.map(({ key }) => decoder.decode(key)), ["a/1", "a/2"]);
    assert.deepEqual(page.items.map(({ value }) => value.length), [0, 0]);
    assert.equal(page.more, true);
    const walk = async () => {
      const found: string[] = [];
      for await (const { value } of keyValue.items("", { limit: 1 })) {
        found.push(decoder.decode(value));
      }
      return found;
    };
    assert.deepEqual(await cluster.settle(walk()), ["a/1", "a/2", "a/3", "b"]);
    const counted = await cluster.settle(keyValue.deletePrefix("a/", { dryRun: true }));
    assert.equal(counted.count, 3);
    assert.equal((await cluster.settle(keyValue.deletePrefix("a/"))).count, 3);
    assert.equal((await cluster.settle(keyValue.list())).items.length, 1);
    client.close();
  });

  it("reports a write as applied if its result is no longer in the deduplication cache or cannot be decoded", async () => {
    const { cluster, client, keyValue } = await startStore();
    cluster.node(1).on("propose", (exchange) => {
      exchange.refuse("answerForgotten", { applied: "yes" });
    });
    const forgotten = await cluster.rejectionOf(keyValue.put("a", "b"), AnswerForgottenError);
    assert.equal(forgotten.applied, "yes");
    cluster.node(1).script = null;
    const strange = await cluster.rejectionOf(keyValue.put("a", "b"), InternalError);
    assert.equal(strange.applied, "yes");
    client.close();
  });
});
