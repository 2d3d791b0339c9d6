import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  benchKey,
  commonPrefix,
  encodeBenchKey,
  PreloadedKeys,
} from "../../../../src/cli/commands/bench/bench_keys.ts";
import { FakeCluster } from "../../fake_cluster.ts";

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

describe("benchKey", () => {
  it("is the letter k followed by the number, padded to 15 digits", () => {
    assert.equal(text(benchKey(0)), "k000000000000000");
    assert.equal(text(benchKey(9_070)), "k000000000009070");
    assert.equal(text(benchKey(999_999_999_999_999)), "k999999999999999");
  });
});

describe("encodeBenchKey", () => {
  it("overwrites the whole previous key and no adjacent bytes", () => {
    const target = new TextEncoder().encode("<k123456789012345>");
    encodeBenchKey(target, 1, 42);
    assert.equal(text(target), "<k000000000000042>");
  });
});

describe("PreloadedKeys", () => {
  it("removes the keys that it wrote, but not existing keys", async () => {
    const { items, keyValue } = new FakeCluster();
    await keyValue.put("k000000000000007", "old");
    await keyValue.put("other", "old");
    const { signal } = new AbortController();
    const keys = new PreloadedKeys({ keyValue, timeoutMs: 1_000, signal });
    await keys.write({ count: 300, valueBytes: 8 });
    assert.equal(items.size, 301);
    await keys.remove();
    assert.deepEqual([...items.keys()], ["k000000000000007", "other"]);
  });

  it("stops writing keys on abort, and remove() still deletes the keys that were written", async () => {
    const cluster = new FakeCluster();
    const stop = new AbortController();
    cluster.onAsk = (count) => count >= 10 && stop.abort();
    const { items, keyValue } = cluster;
    const keys = new PreloadedKeys({ keyValue, timeoutMs: 1_000, signal: stop.signal });
    await keys.write({ count: 100_000, valueBytes: 8 });
    assert.ok(items.size > 0 && items.size < 1_000, `${items.size} keys`);
    await keys.remove();
    assert.equal(items.size, 0);
  });
});

describe("commonPrefix", () => {
  it("is the longest prefix that all benchmark keys share", () => {
    assert.equal(commonPrefix(1), "k000000000000000");
    assert.equal(commonPrefix(10), "k00000000000000");
    assert.equal(commonPrefix(10_000), "k00000000000");
    assert.equal(commonPrefix(10_001), "k0000000000");
  });
});
