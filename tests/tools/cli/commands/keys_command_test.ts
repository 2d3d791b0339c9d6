import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";

/** An empty prefix matches every key. It often comes from an unset shell variable. */

const ALL = ["del", "--prefix", ""];

async function clusterOfThree(): Promise<FakeCluster> {
  const cluster = new FakeCluster();
  for (const key of ["a", "b", "c"]) await runLine(["put", key, key], { cluster });
  return cluster;
}

/** Returns a host with a terminal at which the user types `answer`. */
function terminalHost(answer: string): FakeHost {
  const host = new FakeHost();
  host.standardInput.isTerminal = true;
  host.standardError.isTerminal = true;
  host.standardInput.bytes = new TextEncoder().encode(answer);
  return host;
}

describe("raft del --prefix ''", () => {
  it("deletes all keys without a prompt in a script, and prints how to undo it", async () => {
    const { output, errors, exit, cluster } = await runLine(ALL, {
      cluster: await clusterOfThree(),
    });
    assert.deepEqual([output, exit, cluster.items.size], ["deleted 3 keys, revision 14\n", 0, 0]);
    assert.equal(
      errors,
      "the prefix is empty, so this deleted all 3 keys\n" +
        "to restore them before the history is compacted: raft undelete --prefix '' --revision 13\n",
    );
  });

  it("uses the singular if it deletes one key", async () => {
    const cluster = new FakeCluster();
    await runLine("put a 1", { cluster });
    const { errors } = await runLine(ALL, { cluster });
    assert.match(errors, /deleted the only key\nto restore it before/);
  });

  it("prompts at a terminal and deletes nothing unless the user confirms", async () => {
    for (const answer of ["\n", "no\n", "", "yesterday\n"]) {
      const ran = await runLine(ALL, {
        cluster: await clusterOfThree(),
        host: terminalHost(answer),
      });
      assert.deepEqual([ran.exit, ran.cluster.items.size], [10, 3], answer);
      assert.match(ran.errors, /delete all 3 keys of the cluster\? \[y\/N\]/);
    }
    for (const answer of ["y\n", "Yes\r\n"]) {
      const ran = await runLine(ALL, {
        cluster: await clusterOfThree(),
        host: terminalHost(answer),
      });
      assert.deepEqual([ran.exit, ran.cluster.items.size], [0, 0], answer);
    }
  });

  it("does not prompt with --yes, --dry-run, a non-empty prefix or no keys", async () => {
    const cluster = await clusterOfThree();
    const one = await runLine("del --prefix a", { cluster, host: terminalHost("") });
    assert.deepEqual([one.exit, cluster.items.size], [0, 2]);
    assert.match(
      one.errors,
      /^to restore it before the history is compacted: raft undelete --prefix a /,
    );
    const look = await runLine([...ALL, "--dry-run"], { cluster, host: terminalHost("") });
    assert.deepEqual([look.exit, look.errors, cluster.items.size], [0, "", 2]);
    assert.equal((await runLine([...ALL, "--yes"], { cluster, host: terminalHost("") })).exit, 0);
    const none = await runLine(ALL, { cluster, host: terminalHost("") });
    assert.deepEqual([none.exit, none.errors, cluster.items.size], [0, "", 0]);
  });
});

describe("the VALUE argument", () => {
  it("is stored verbatim with --literal", async () => {
    for (const value of ["-", "@", "@no-such-file", "--previous", ""]) {
      const { cluster } = await runLine(["put", "--literal", "--", "k", value]);
      assert.equal((await runLine("get k", { cluster })).output, value);
    }
  });

  it("fails with a hint about --literal if @FILE does not exist", async () => {
    const { exit, errors } = await runLine("put k @home");
    assert.equal(exit, 3);
    assert.match(errors, /as the value and not as a file name, add --literal/);
  });

  it("fails if standard input is closed, as do other commands that read it", async () => {
    for (const words of [["put", "k", "-"], ["import"], ["shell"], ["snapshot", "verify", "-"]]) {
      const host = new FakeHost();
      host.standardInput.isClosed = true;
      const { exit, errors, cluster } = await runLine(words, { host });
      assert.deepEqual([exit, cluster.items.size], [2, 0], words.join(" "));
      assert.match(errors, /Cannot read standard input: it is closed/);
    }
  });
});
