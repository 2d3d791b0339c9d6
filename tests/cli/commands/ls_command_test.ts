import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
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

/** Returns a cluster with a real store, which runs `change` before it serves the second page. */
async function changingCluster(
  change: (store: KeyValueClient) => Promise<unknown>,
): Promise<FakeCluster> {
  const cluster = new FakeCluster();
  const store = new KeyValueClient(cluster.leases);
  for (const key of [...KEYS, "z/job"]) await store.put(key, "");
  let isChanged = false;
  cluster.keyValue.listAndCount = (prefix, options) =>
    store.listAndCount(prefix, { ...options, limit: 2 });
  cluster.keyValue.list = async (prefix, options) => {
    if (options?.revision !== undefined && !isChanged) {
      isChanged = true;
      await change(store);
    }
    return await store.list(prefix, { ...options, limit: 2 });
  };
  return cluster;
}

async function compactAll(store: KeyValueClient): Promise<void> {
  await store.compactHistory((await store.put("a", "")).revision);
}

describe("raft ls --match and --one-level", () => {
  const keys = ["a", "u/1/mail", "u/1/name", "u/2/mail", "u/3/mail", "u/x", "v:1", "v:2"];

  it("filters across pages, and counts only matches for --limit", async () => {
    const cluster = await clusterOf(keys);
    const some = await runLine("ls --match *mail --limit 2", { cluster });
    assert.equal(some.output, "u/1/mail\nu/2/mail\n");
    assert.match(
      some.errors,
      /raft ls --limit 2 --revision 18 --match '\*mail' --after u\/2\/mail\n/,
    );
    assert.equal((await runLine("ls u/ --match ?/x", { cluster })).output, "u/x\n");
    assert.match((await runLine("ls u/*", { cluster })).errors, /raft ls --match 'u\/\*'/);
  });

  it("reads only the keys that start with the pattern's literal prefix", async () => {
    const cluster = await clusterOf(keys);
    assert.equal((await runLine("ls --match v:*", { cluster })).output, "v:1\nv:2\n");
    assert.equal(cluster.asked.length, 1);
  });

  it("shows sub-prefixes as lines in text, and in a separate field in JSON", async () => {
    const cluster = await clusterOf(keys);
    const output = async (line: string): Promise<string> =>
      (await runLine(line, { cluster })).output;
    assert.equal(await output("ls u/ --one-level --values"), "u/1/\nu/2/\nu/3/\nu/x   u/x\n");
    assert.equal(await output("ls --one-level --match u/*"), "u/\n");
    assert.equal(await output("ls v --separator :"), "v:\n");
    const { items, prefixes, last, more } = JSON.parse(
      await output("ls --one-level --limit 2 --json"),
    );
    assert.deepEqual([items.length, prefixes, last, more], [
      1,
      [{ key: "u/" }],
      { key: "u/" },
      true,
    ]);
    assert.equal(await output("ls --one-level --after u/"), "v:1\nv:2\n");
  });

  it("rejects flags that cannot select a key before it sends a request", async () => {
    const cluster = await clusterOf([]);
    for (const words of [["u/", "--match", "1*"], ["--match", "[a"], ["--separator", ""]]) {
      assert.equal((await runLine(["ls", ...words], { cluster })).exit, 2, words.join(" "));
    }
    assert.equal(cluster.asked.length, 0);
  });
});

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
    assert.equal(some.errors, "next page: raft ls --limit 2 --revision 15 --after 'b b'\n");
    assert.equal((await runLine("ls --after d", { cluster })).output, "e\n");
  });

  it("lists a key exactly once if a transaction moves it between two pages", async () => {
    for (const line of ["ls", "ls --limit 9", "ls --one-level", "ls --json"]) {
      const cluster = await changingCluster((store) =>
        store.transaction({ then: [{ delete: "z/job" }, { put: "0/job", value: "" }] })
      );
      const { exit, output } = await runLine(line, { cluster });
      assert.deepEqual([exit, output.match(/[0z]\//g)], [0, ["z/"]], line);
    }
  });

  it("after a compaction, fails if it has printed keys, and otherwise starts again", async () => {
    const change = async (store: KeyValueClient) => {
      await store.delete("z/job");
      await compactAll(store);
    };
    const text = await runLine("ls", { cluster: await changingCluster(change) });
    assert.equal(text.exit, 3);
    const json = await runLine("ls --json", { cluster: await changingCluster(change) });
    assert.deepEqual([json.exit, JSON.parse(json.output).items.length], [0, KEYS.length]);
  });

  it("prints all names after a compaction if only values have changed", async () => {
    const change = async (store: KeyValueClient) => {
      await store.put("z/job", "new");
      await compactAll(store);
    };
    const names = await runLine("ls", { cluster: await changingCluster(change) });
    assert.deepEqual([names.exit, names.output], [0, `${[...KEYS, "z/job"].join("\n")}\n`]);
    assert.equal(
      (await runLine("ls --values", { cluster: await changingCluster(change) })).exit,
      3,
    );
  });

  it("finishes a level or a limit even if every earlier revision is compacted at once", async () => {
    const cluster = new FakeCluster();
    const store = new KeyValueClient(cluster.leases);
    for (const key of ["k/a/1", "k/a/2", "k/a/3", "k/b", "k/c/1", "k/d"]) await store.put(key, "");
    cluster.keyValue.listAndCount = (prefix, options) =>
      store.listAndCount(prefix, { ...options, limit: 2 });
    cluster.keyValue.list = async (prefix, options) => {
      await compactAll(store);
      return await store.list(prefix, { ...options, limit: 2 });
    };
    const cases: [flags: string, output: string, hasNextPage: boolean][] = [
      ["--one-level", "k/a/ k/b k/c/ k/d", false],
      ["--one-level --after k/a/ --limit 2", "k/b k/c/", true],
      ["--limit 3", "k/a/1 k/a/2 k/a/3", true],
      ["--limit 2 --match k/*1", "k/a/1 k/c/1", false],
    ];
    for (const [flags, expected, hasNextPage] of cases) {
      const { exit, output, errors } = await runLine(`ls k/ ${flags}`, { cluster });
      const keys = output.trim().replaceAll("\n", " ");
      assert.deepEqual([exit, keys, errors.includes("--after")], [0, expected, hasNextPage], flags);
    }
  });

  it("stops fetching pages silently if standard output is closed", async () => {
    const cluster = await clusterOf([..."abcdefghijklmnopqrstuvwxyz"]);
    const host = new FakeHost();
    cluster.onAsk = (count) => host.standardOutput.readerIsGone = count >= 1;
    const { errors, exit } = await runLine("ls", { cluster, host });
    assert.deepEqual([errors, exit], ["", 0]);
    // The first page is read twice, and pages that are read ahead may already be in transit.
    assert.ok(cluster.asked.length <= 4, `${cluster.asked.length} requests`);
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
    assert.deepEqual(timeouts(), [5, 5, 5, 5]);
    await runVirtualLine("ls -t 14s", { cluster, host });
    assert.deepEqual(timeouts(), [14, 10, 6, 2]);
  });
});
