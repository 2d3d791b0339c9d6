import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RevisionCompactedError } from "../../../../src/base/errors.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { FakeWatches } from "../../fake_watches.ts";
import { type Ran, runLine } from "../../run_line.ts";
import { runVirtualLine } from "../../virtual_line.ts";

/** Runs `raft watch`. Each watch receives the changes in `lines`, up to revision 50. */
async function watch(words: readonly string[], ...lines: readonly string[]): Promise<Ran> {
  const cluster = new FakeCluster();
  await cluster.keyValue.put("color", "red");
  await cluster.keyValue.put("size", "7");
  cluster.watches.onWatch = (reader) => FakeWatches.send(reader, 50, ...lines);
  return await runVirtualLine(["watch", ...words], { cluster });
}

const CHANGES = ["41 put color blue", "42 delete color", "43 expire color", "44 put color green"];

describe("raft watch", () => {
  it("prints changes until --count is reached", async () => {
    const { exit, output } = await watch(["color", "--count", "3"], ...CHANGES);
    assert.equal(exit, 0);
    assert.equal(output, "41  put     color  blue\n42  del     color\n43  expire  color\n");
  });

  it("prints one JSON document per change", async () => {
    const { output } = await watch(["--count", "2", "-o", "json", "--previous"], ...CHANGES);
    const [put, del] = output.split("\n").slice(0, 2).map((line) => JSON.parse(line));
    const value = { value: "blue", createRevision: 1, version: 1 };
    assert.deepEqual(put, { op: "put", key: "color", revision: 41, ...value, previous: null });
    assert.deepEqual(del, { op: "del", key: "color", revision: 42, previous: null });
  });

  it("prints --field only for the changes that have it", async () => {
    const words = ["color", "--count", "4", "--field", "value"];
    assert.equal(
      (await watch(words, ...CHANGES.slice(1), "45 put color red")).output,
      "green\nred\n",
    );
    const { exit, errors } = await watch(["color", "--field", "valu"], ...CHANGES);
    assert.equal(exit, 3);
    assert.match(errors, /did you mean "value"/);
  });

  it("exits once the key has the --until value, even if it has it already", async () => {
    const found = await watch(["--until", "color=green"], ...CHANGES, "45 put color red");
    assert.deepEqual([found.exit, found.output.split("\n").length - 1], [0, 4]);
    const there = await watch(["--until", "color=red"]);
    assert.deepEqual([there.exit, there.output], [0, ""]);
    const initial = await watch(["--initial", "--until", "color=red"]);
    assert.deepEqual(initial.output.match(/\w+ +\w+$/gm), ["color  red", "size  7"]);
  });

  it("exits at --timeout, with code 4 if --until was not met", async () => {
    assert.equal((await watch(["color", "-t", "50ms"], ...CHANGES)).exit, 0);
    const { exit, errors } = await watch(["--until", "size=9", "-t", "50ms"], ...CHANGES);
    assert.equal(exit, 4);
    assert.match(errors, /gave up waiting for size=9 after 50ms/);
  });

  it("reports the oldest available revision if --from is compacted", async () => {
    const cluster = new FakeCluster();
    cluster.watches.onWatch = (reader) => reader.failed(new RevisionCompactedError(40));
    for (const program of [[], ["--", "true"]]) {
      const { exit, errors } = await runLine(["watch", "--from", "7", ...program], { cluster });
      assert.equal(exit, 3);
      assert.match(errors, /changes before revision 40 have been compacted/);
      assert.match(errors, /--from 40/);
    }
  });

  it("stops on Ctrl-C inside raft shell and on a signal outside it", async () => {
    for (const isInShell of [true, false]) {
      const cluster = new FakeCluster();
      const host = new FakeHost();
      const abort = new AbortController();
      cluster.watches.onWatch = (reader) => FakeWatches.send(reader, 50, ...CHANGES);
      const action = { atMs: 10, act: () => isInShell ? abort.abort() : host.signal("SIGTERM") };
      const world = { cluster, host, action, ...(isInShell ? { signal: abort.signal } : {}) };
      const { exit, output } = await runVirtualLine("watch", world);
      assert.deepEqual([exit, output.split("\n").length - 1], [isInShell ? 130 : 143, 4]);
    }
  });

  it("rejects invalid flag combinations", async () => {
    const lines = [
      "k --prefix p",
      "--prefix p --end q",
      "--initial --from 3",
      "--until k",
      "--exec-mode latest",
    ];
    for (const line of lines) {
      const { exit, cluster } = await watch(line.split(" "));
      assert.deepEqual([line, exit, cluster.watches.asked.length], [line, 2, 0]);
    }
  });
});

describe("raft wait key", () => {
  it("rereads the key when a watch reports a change, instead of polling", async () => {
    const cluster = new FakeCluster();
    let act = (): void => assert.fail("the command has opened no watch");
    cluster.watches.onWatch = (reader) => {
      FakeWatches.send(reader, 40);
      act = () => {
        void cluster.keyValue.put("color", "red");
        FakeWatches.send(reader, 41, "41 put color red");
      };
    };
    const action = { atMs: 200, act: () => act() };
    const { exit } = await runVirtualLine("wait key color", { cluster, action });
    assert.equal(exit, 0);
    // The command reads at the start, after the watch opens, and after the change.
    assert.equal(cluster.asked.filter(({ name }) => name === "get").length, 3);
  });
});
