import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { toBytes } from "../../../src/cli/bytes_text.ts";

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
  it("is refused in a script, even with --force", async () => {
    const cluster = await clusterOfThree();
    for (const line of [ALL, [...ALL, "--force"]]) {
      assert.deepEqual([(await runLine(line, { cluster })).exit, cluster.items.size], [10, 3]);
    }
  });

  it("deletes all keys with --yes, and prints how to undo it", async () => {
    const { output, errors, exit, cluster } = await runLine([...ALL, "--yes"], {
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
    const { errors } = await runLine([...ALL, "--yes"], { cluster });
    assert.match(errors, /deleted the only key\nto restore it before/);
  });

  it("prompts at a terminal and deletes nothing unless the user confirms", async () => {
    for (const answer of ["\n", "no\n", "", "yesterday\n"]) {
      const ran = await runLine(ALL, {
        cluster: await clusterOfThree(),
        host: terminalHost(answer),
      });
      assert.deepEqual([ran.exit, ran.cluster.items.size], [10, 3], answer);
      assert.match(ran.errors, /delete all 3 keys of the cluster test\? \[y\/N\]/);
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

  it("reads a file or standard input only if one argument of text cannot have asked", async () => {
    const stored = {
      "put k --file .env": "file",
      "put --file - -- k": "input",
      "put k -": "input",
      "put k @.env": undefined,
      "put -- k @.env": undefined,
      "put -- k -": undefined,
      "put k --file=.env": undefined,
      "put k text --file .env": undefined,
      "put k": undefined,
    };
    for (const [line, value] of Object.entries(stored)) {
      const host = new FakeHost();
      host.files.set(".env", "file");
      host.standardInput.bytes = new TextEncoder().encode("input");
      const { exit, cluster } = await runLine(line, { host });
      const { output } = await runLine("get k", { cluster });
      assert.deepEqual([exit, output], value === undefined ? [2, ""] : [0, value], line);
    }
  });

  it("refuses an oversized file without reading it", async () => {
    const real = await detectRuntime();
    const files = { size: () => Promise.resolve(2 ** 40) };
    const runtime = Object.create(real, { files: { value: files } });
    // The host has no such file, so a read would exit with code 3.
    assert.equal((await runLine("put k --file huge", { runtime })).exit, 10);
  });

  it("is printed with escaped control characters only on a terminal", async () => {
    const value = "a\x1b]0;title\x07\n\tb\udce9";
    const { cluster } = await runLine(["put", "k", value]);
    for (const line of ["get k", "get k --field value"]) {
      const host = new FakeHost();
      host.standardOutput.isTerminal = true;
      const { output } = await runLine(line, { cluster, host });
      assert.equal(output, "a\\x1b]0;title\\x07\n\tb\\xe9\n");
    }
    await runLine(["put", "t", "\x1b[8m"], { cluster });
    assert.match((await runLine("get t -o table", { cluster })).output, /\\x1b\[8m/);
    const piped = await runLine("get k", { cluster });
    assert.deepEqual(piped.host.standardOutput.chunks, [toBytes(value)]);
    await runLine(["put", "k", "\x1b[2J"], { cluster });
    assert.match((await runLine("put k v --previous", { cluster })).output, /was \\x1b\[2J/);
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
