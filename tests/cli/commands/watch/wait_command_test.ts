import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DeniedError, UnreachableError } from "../../../../src/base/errors.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { runVirtualLine } from "../../virtual_line.ts";

describe("raft wait", () => {
  it("`wait leader` retries if no node is reachable at first", async () => {
    const cluster = new FakeCluster({ error: new UnreachableError("Nobody is there") });
    cluster.onAsk = (count) => cluster.error = count < 2 ? cluster.error : null;
    const { exit, output } = await runVirtualLine("wait leader --json", { cluster });
    assert.equal(exit, 0);
    assert.equal(JSON.parse(output).id, 1);
    assert.equal(cluster.asked.length, 3);
  });

  it("exits with code 4 at the deadline and reports the reason", async () => {
    const cluster = new FakeCluster({ error: new UnreachableError("Nobody is there") });
    const { exit, errors } = await runVirtualLine("wait leader -t 150ms", { cluster });
    assert.equal(exit, 4);
    assert.match(errors, /gave up waiting for a leader after 150ms +\[condition, exit 4\]/);
    assert.match(errors, /Nobody is there/);
  });

  it("ignores the error of an attempt that starts at the deadline", async () => {
    const cluster = new FakeCluster();
    const host = new FakeHost();
    cluster.onAsk = (count) => {
      // The second attempt starts at the deadline.
      host.aheadMs = count === 0 ? 4_900 : 10_000;
      cluster.error = count === 0 ? null : new UnreachableError("Nobody is there");
    };
    const { exit, errors } = await runVirtualLine("wait key k", { cluster, host });
    assert.equal(exit, 4);
    assert.match(errors, /why: {2}the key does not exist\n/);
  });

  it("reports the result of the previous poll, instead of a timeout error, if the deadline interrupts the current poll", async () => {
    const cluster = new FakeCluster();
    const host = new FakeHost();
    cluster.onAsk = (count) => {
      // The second attempt starts early and runs past the deadline.
      host.aheadMs = count === 0 ? 0 : 10_000;
      cluster.error = count === 0 ? null : new UnreachableError("Timed out");
    };
    const { exit, errors } = await runVirtualLine("wait index 101", { cluster, host });
    assert.equal(exit, 4);
    assert.match(errors, /the commit index is 100/);
  });

  it("does not retry if access is denied", async () => {
    const cluster = new FakeCluster();
    cluster.error = new DeniedError("Wrong cluster");
    assert.equal((await runVirtualLine("wait leader", { cluster })).exit, 8);
  });

  it("`wait key` waits until the key exists, or until it has the value given after the first =", async () => {
    const cluster = new FakeCluster();
    cluster.onAsk = (count) => count === 1 && void cluster.keyValue.put("k", "a=b");
    const found = await runVirtualLine("wait key k=a=b --json", { cluster });
    assert.equal(JSON.parse(found.output).value, "a=b");
    assert.equal((await runVirtualLine("wait key k", { cluster })).exit, 0);
    const other = await runVirtualLine("wait key k=c -t 100ms", { cluster });
    assert.equal(other.exit, 4);
    assert.match(other.errors, /current value is a=b/);
  });

  it("`wait absent` waits until the key is deleted", async () => {
    const cluster = new FakeCluster();
    await cluster.keyValue.put("k", "v");
    cluster.onAsk = (count) => count === 2 && void cluster.keyValue.delete("k");
    assert.equal((await runVirtualLine("wait absent k", { cluster })).exit, 0);
  });

  it("`wait index` waits until the commit index reaches the given index", async () => {
    assert.equal((await runVirtualLine("wait index 100")).exit, 0);
    const late = await runVirtualLine("wait index 101 -t 100ms");
    assert.match(late.errors, /the commit index is 100/);
  });

  it("`wait healthy --voters N` succeeds if the cluster has N voters, and times out if it has fewer", async () => {
    assert.equal((await runVirtualLine("wait healthy --voters 1")).exit, 0);
    const { exit, errors } = await runVirtualLine("wait healthy --voters 3 -t 100ms");
    assert.equal(exit, 4);
    assert.match(errors, /has 1 voter, expected 3/);
  });
});
