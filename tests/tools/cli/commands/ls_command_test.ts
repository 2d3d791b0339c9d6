import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";
import { runVirtualLine } from "../virtual_line.ts";

const KEYS = ["a", "b b", "c", "d", "e"];

/** Returns a cluster that lists two keys per page. */
async function clusterOf(keys: readonly string[]): Promise<FakeCluster> {
  const cluster = new FakeCluster();
  for (const key of keys) await runLine(["put", key, key], { cluster });
  cluster.asked.length = 0;
  return cluster;
}

describe("raft ls", () => {
  it("prints all keys as text or as JSON", async () => {
    const cluster = await clusterOf(KEYS);
    assert.equal((await runLine("ls", { cluster })).output, "a\nb b\nc\nd\ne\n");
    const { items, more } = JSON.parse((await runLine("ls --json", { cluster })).output);
    assert.deepEqual([items.length, more], [5, false]);
  });

  it("stops at --limit and prints a shell-quoted command for the next page", async () => {
    const cluster = await clusterOf(KEYS);
    const some = await runLine("ls --limit 2", { cluster });
    assert.equal(some.output, "a\nb b\n");
    assert.equal(some.errors, "next page: raft ls --limit 2 --after 'b b'\n");
    assert.equal((await runLine("ls --after d", { cluster })).output, "e\n");
  });

  it("reports the first and last revision at which it read if writes happen between the pages of the listing", async () => {
    const cluster = await clusterOf(KEYS);
    cluster.onAsk = (count) => cluster.revision = 20 + count;
    const text = await runLine("ls", { cluster });
    assert.match(
      text.errors,
      /every write up to revision 20, and possibly some up to revision 22;/,
    );
    cluster.asked.length = 0;
    const { revision, revisionEnd } = JSON.parse(
      (await runLine("ls --json", { cluster })).output,
    );
    assert.deepEqual([revision, revisionEnd], [20, 22]);
  });

  it("stops fetching pages silently if standard output is closed", async () => {
    const cluster = await clusterOf(KEYS);
    const host = new FakeHost();
    cluster.onAsk = (count) => host.standardOutput.readerIsGone = count === 1;
    const { errors, exit } = await runLine("ls", { cluster, host });
    assert.deepEqual([cluster.asked.length, errors, exit], [2, "", 0]);
  });

  it("applies the default timeout per page, but --timeout to the whole list", async () => {
    const cluster = await clusterOf(KEYS);
    const host = new FakeHost();
    cluster.onAsk = () => host.aheadMs += 4_000;
    const timeouts = (): number[] =>
      cluster.asked.splice(0).map(({ options }) => {
        const { timeoutMs } = options as { timeoutMs: number };
        return Math.round(timeoutMs / 1000);
      });
    await runVirtualLine("ls", { cluster, host });
    assert.deepEqual(timeouts(), [5, 5, 5]);
    await runVirtualLine("ls -t 10s", { cluster, host });
    assert.deepEqual(timeouts(), [10, 6, 2]);
  });
});
