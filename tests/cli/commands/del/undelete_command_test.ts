/** These tests run the undo commands exactly as `raft del` prints them. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../../../src/client/raft_client.ts";
import { acquireLock } from "../../../../src/client/recipes/lock.ts";
import { LineWorld, type RanLine } from "../../line_world.ts";

const ALL = ["del", "--prefix", "", "--yes"];
const FOLDER = "/state/raft";
const decoder = new TextDecoder();

/** A cluster, an application client, and an operator's machine that runs the commands. */
class UndoWorld extends LineWorld {
  readonly runtime = this.world.addMachine("program").boot();
  readonly store = new KeyValueClient(
    new RaftClient({ runtime: this.runtime, endpoints: this.cluster.addresses }),
  );
  readonly admin = this.world.addMachine("desk");

  /** Enables a history of `changesMax` changes, and writes the keys k0, k1 and so on. */
  async fill({ keys, changesMax = 1_000 }: { keys: number; changesMax?: number }): Promise<this> {
    this.environment = { XDG_STATE_HOME: "/state" };
    await this.formed();
    await this.settle(this.store.keepHistory({ changesMax, bytesMax: 1e6 }));
    const puts = Array.from({ length: keys }, (_, at) => this.store.put(`k${at}`, `v${at}`));
    await this.settle(Promise.all(puts));
    return this;
  }

  type(line: string | readonly string[]): Promise<RanLine> {
    return this.outcome(this.start(line, this.admin));
  }

  /** Runs the first printed undelete command, without usable default endpoints. */
  async undo({ errors }: Pick<RanLine, "errors">, ...more: string[]): Promise<RanLine> {
    const words = /raft (undelete .*)/.exec(errors)![1]!.split(" ");
    const { endpoints } = this;
    this.endpoints = ["nowhere:1"];
    const typed = [...words.map((word) => word.replaceAll("'", "")), ...more];
    return await this.type(typed).finally(() => this.endpoints = endpoints);
  }

  async content(): Promise<Record<string, string>> {
    const { items } = await this.settle(this.store.list(""));
    return Object.fromEntries(
      items.map((one) => [one.key, one.value].map((b) => decoder.decode(b))),
    );
  }

  get files(): string[] {
    try {
      return this.admin.disk.list(FOLDER).map((name) => `${FOLDER}/${name}`);
    } catch {
      return [];
    }
  }
}

for (const [source, changesMax] of [["the history", 1_000], ["a file", 20]] as const) {
  describe(`raft undelete, from ${source}`, () => {
    it("undoes the deletion of all keys, and keeps later writes", async () => {
      const world = await new UndoWorld(1).fill({ keys: 30, changesMax });
      const { store } = world;
      const { k1: _1, k2: _2, ...before } = await world.content();
      const deleted = await world.type(ALL);
      assert.deepEqual([deleted.exit, world.files.length], [0, source === "a file" ? 1 : 0]);
      for (const key of ["k1", "k2", "new"]) await world.settle(store.put(key, "since"));
      await world.settle(store.delete("k2"));
      const since = { k1: "since", new: "since" };
      const dryRun = await world.undo(deleted, "--dry-run");
      assert.deepEqual([dryRun.output, await world.content()], ["would restore 28 keys\n", since]);
      const { exit, output, errors } = await world.undo(deleted);
      assert.deepEqual([exit, output], [0, "restored 28 keys\n"]);
      assert.equal(errors, "skipped 2 keys created again after the deletion\n");
      assert.deepEqual(await world.content(), { ...before, ...since });
    });

    it("restores leases and TTLs, but skips expired keys and locks", async () => {
      const world = await new UndoWorld(2).fill({ keys: 30, changesMax });
      const { store, runtime } = world;
      const [kept, revoked] = [
        await world.settle(store.grantLease(1e6)),
        await world.settle(store.grantLease(1e6)),
      ];
      const lifetimes = {
        kept: { type: "lease", leaseId: kept.id },
        revoked: { type: "lease", leaseId: revoked.id },
        [`election/a/${kept.id}`]: { type: "lease", leaseId: kept.id },
        short: { type: "ttl", ttlMs: 5_000 },
        long: { type: "ttl", ttlMs: 20_000 },
      } as const;
      for (const [key, lifetime] of Object.entries(lifetimes)) {
        await world.settle(store.put(key, "x", { lifetime }));
      }
      const putAtMs = world.nowMs;
      await world.settle(acquireLock(store, "lock", { runtime, ttlMs: 1e6 }));
      const deleted = await world.type(ALL);
      await world.settle(store.revokeLease(revoked.id));
      await world.pass(10_000);
      const { output } = await world.undo(deleted, "--json");
      assert.deepEqual(JSON.parse(output), { restored: 32, written: 0, ended: 2, places: 2 });
      const others = async () =>
        Object.keys(await world.content()).filter((key) => !/^k\d/.test(key));
      await world.pass(putAtMs + 19_500 - world.nowMs);
      assert.deepEqual(await others(), ["kept", "long"]);
      await world.pass(1_000);
      await world.settle(store.revokeLease(kept.id));
      assert.deepEqual(await others(), []);
    });
  });
}

describe("raft del --prefix, with more keys than the history holds", () => {
  it("saves keys that are written concurrently to the undo file too, so that undoing the deletion restores them", async () => {
    const world = await new UndoWorld(3).fill({ keys: 30, changesMax: 20 });
    const { store } = world;
    world.admin.disk.faults.syncLatency = { minMs: 30, typicalMs: 30, tailChance: 0, tailMs: 30 };
    const written: string[] = [];
    let isOver = false;
    const writing = (async () => {
      for (let at = 0; !isOver; at += 1) {
        await store.put(`w${at}`, "x", { lifetime: { type: "ttl", ttlMs: 20_000 } });
        written.push(`w${at}`);
        if (at === 10) await store.delete("k0");
      }
    })();
    const deleted = await world.type(ALL);
    isOver = true;
    await world.settle(writing);
    const file = decoder.decode(world.admin.disk.content(world.files[0]!)!);
    assert.match(file, /isComplete[^]*"w\d+"[^]*deletedAt/, "no concurrent write was saved");
    assert.doesNotMatch((await world.undo(deleted)).errors, /may not include/);
    const content = await world.content();
    assert.deepEqual([written.filter((key) => !(key in content)), "k0" in content], [[], false]);
    await world.pass(21_000);
    assert.equal(Object.keys(await world.content()).length, 29);
  });

  it("prints the name of the file to which it saved the deleted keys even with -q, and saves no such file with --force", async () => {
    const world = await new UndoWorld(4).fill({ keys: 30, changesMax: 20 });
    const quiet = await world.type("del --prefix k1 -q --json");
    assert.ok(quiet.errors.includes(`saved them to ${world.files[0]}, `));
    assert.equal(JSON.parse(quiet.output).file, world.files[0]);
    const forced = await world.type("del --prefix k2 --force");
    assert.deepEqual([forced.output.slice(0, 15), forced.errors], ["deleted 11 keys", ""]);
    assert.equal(world.files.length, 1);
  });

  it("refuses to delete with an empty prefix if the undo file cannot be saved, but only warns for other prefixes", async () => {
    const world = await new UndoWorld(5).fill({ keys: 30, changesMax: 20 });
    world.admin.disk.faults.capacityBytes = 100;
    const confirmed = world.start(["del", "--prefix", ""], world.admin);
    const { standardInput, standardError } = confirmed.host;
    standardInput.isTerminal = standardError.isTerminal = true;
    standardError.columns = Infinity;
    standardInput.bytes = new TextEncoder().encode("y\n");
    const refused = await world.outcomeInSteps(confirmed);
    assert.deepEqual([refused.exit, world.files], [10, []]);
    assert.match(refused.errors, /saving them to a file failed[^]*--force/);
    assert.equal(Object.keys(await world.content()).length, 30);
    const named = await world.type("del --prefix k -q");
    assert.deepEqual([named.exit, await world.content()], [0, {}]);
    assert.match(named.errors, /saving them to a file failed/);
  });

  it("removes expired undo files and no other files", async () => {
    const world = await new UndoWorld(6).fill({ keys: 30, changesMax: 20 });
    const { files } = world.admin.boot();
    await world.settle(files.makeDirectory(FOLDER));
    for (const name of ["deleted-2020-01-01T000000Z-0123abcd.jsonl", "mine.jsonl"]) {
      await world.settle(files.open(`${FOLDER}/${name}`, "create"));
    }
    world.admin.crash("kill");
    const first = JSON.parse((await world.type("del --prefix k1 --json")).output).file;
    const second = JSON.parse((await world.type("del --prefix k2 --json")).output).file;
    assert.deepEqual(new Set(world.files), new Set([first, second, `${FOLDER}/mine.jsonl`]));
  });
});

describe("raft undelete", () => {
  it("lists deletions, each with a command that undoes only that deletion", async () => {
    const world = await new UndoWorld(7).fill({ keys: 30 });
    const { k5: _, ...rest } = await world.content();
    await world.settle(world.store.deletePrefix("k1"));
    await world.settle(world.store.delete("k5"));
    const { exit, output } = await world.type("undelete");
    assert.equal(exit, 0);
    assert.match(output, /^"k5" .*\n"k1" and 10 more .*\n$/);
    const [one, many] = output.split("\n");
    await world.undo({ errors: many! });
    assert.deepEqual(await world.content(), rest);
    assert.equal((await world.undo({ errors: one! })).output, "restored 1 key\n");
  });

  it("prints the list of deletions on standard output even with -q, and exits with 0 if there are no deletions", async () => {
    const world = await new UndoWorld(12).fill({ keys: 2 });
    const empty = await world.type("undelete --json");
    assert.equal(empty.exit, 0);
    assert.deepEqual(JSON.parse(empty.output), { deletions: [], more: false, files: [] });
    assert.equal((await world.type("undelete k0")).exit, 3);
    await world.settle(world.store.delete("k0"));
    const quiet = await world.type("undelete k0 -q");
    assert.deepEqual([quiet.exit, quiet.errors], [0, ""]);
    assert.match(quiet.output, /^"k0" .*raft undelete k0 --deleted-at \d+ /);
    assert.deepEqual(await world.content(), { k1: "v1" });
  });

  it("does not undo later deletions of keys with the same prefix", async () => {
    const world = await new UndoWorld(13).fill({ keys: 5 });
    const { store } = world;
    const { revision } = await world.settle(
      store.transaction({ then: [{ delete: "k0" }, { delete: "k4" }] }),
    );
    await world.settle(store.put("k1", "newer"));
    await world.settle(store.deletePrefix("k"));
    const [, mistake] = (await world.type("undelete")).output.split("\n");
    assert.equal((await world.undo({ errors: mistake! })).output, "restored 2 keys\n");
    assert.deepEqual(await world.content(), { k0: "v0", k4: "v4" });
    await world.settle(store.delete("k0"));
    assert.equal((await world.undo({ errors: mistake! })).exit, 0);
    assert.equal((await world.type(`undelete --deleted-at ${revision + 1}`)).exit, 3);
    assert.equal((await world.type(`undelete --deleted-at ${revision} --revision 1`)).exit, 2);
    assert.deepEqual(await world.content(), { k4: "v4" });
  });

  it("restores the value and lifetime that a key had when it was deleted, not those at --revision", async () => {
    const world = await new UndoWorld(14).fill({ keys: 3 });
    const { store } = world;
    const { revision } = await world.settle(store.put("k3", "v3"));
    for (const key of ["k0", "k1"]) await world.settle(store.put(key, "newer"));
    await world.settle(store.put("k2", "newer", { lifetime: { type: "ttl", ttlMs: 1_000 } }));
    await world.settle(store.delete("k0"));
    await world.settle(store.deletePrefix("k"));
    await world.pass(2_000);
    assert.equal((await world.type(`undelete --prefix k --revision ${revision}`)).exit, 0);
    assert.deepEqual(await world.content(), { k0: "newer", k1: "newer", k3: "v3" });
  });

  it("restores the last value if a key changed after the undo file was saved", async () => {
    const world = await new UndoWorld(15).fill({ keys: 0 });
    const { store } = world;
    const { revision } = await world.settle(store.put("k", "old"));
    const { clusterId } = world.cluster.leader!.running!.raft;
    // raft del leaves such a file if the outcome of the deletion is unknown.
    const lines = [
      { deletedKeys: 1, clusterId, revision, key: "k" },
      { key: "k", value: "old" },
      { isComplete: true, hasLifetimes: true },
    ];
    const file = await world.settle(world.admin.boot().files.open("/saved", "create"));
    file.write([new TextEncoder().encode(lines.map((one) => JSON.stringify(one)).join("\n"))], 0);
    world.admin.crash("kill");
    await world.settle(store.put("k", "newer"));
    await world.settle(store.delete("k"));
    assert.equal((await world.type("undelete --file /saved")).exit, 0);
    assert.deepEqual(await world.content(), { k: "newer" });
  });

  it("lists at most 20 deletions, names the largest one that it omits, and prints a command that lists them all", async () => {
    const world = await new UndoWorld(16).fill({ keys: 22 });
    const { store } = world;
    await world.settle(store.transaction({ then: [{ delete: "k0" }, { delete: "k1" }] }));
    for (let at = 2; at < 22; at += 1) await world.settle(store.delete(`k${at}`));
    const listed = await world.type("undelete --json -q");
    const { deletions, more } = JSON.parse(listed.output);
    assert.deepEqual([deletions.length, more], [20, true]);
    assert.match(listed.errors, /"k0" and 1 more .* --deleted-at /);
    const all = JSON.parse((await world.undo(listed, "--json")).output);
    assert.deepEqual([all.deletions.length, all.more], [21, false]);
  });

  it("suggests an undo file only if it has keys with the requested prefix, and restores only those keys", async () => {
    const world = await new UndoWorld(17).fill({ keys: 30, changesMax: 20 });
    await world.type("del --prefix k");
    const filesOf = async (prefix: string): Promise<{ undo: string }[]> =>
      JSON.parse((await world.type(`undelete --prefix ${prefix} --json`)).output).files;
    assert.deepEqual(await filesOf("other"), []);
    const [file] = await filesOf("k1");
    assert.equal((await world.undo({ errors: file!.undo })).output, "restored 11 keys\n");
  });

  it("skips a key that looks like a lock queue entry, unless --with-places is set", async () => {
    const world = await new UndoWorld(10).fill({ keys: 0 });
    const { id } = await world.settle(world.store.grantLease(1e6));
    const lifetime = { type: "lease", leaseId: id } as const;
    const [alone, ...others] = [`service/${id.toString(16)}`, `user/${id.toString(16)}`, "user/x"];
    for (const key of [alone!, ...others]) {
      await world.settle(world.store.put(key, "x", { lifetime }));
    }
    const deleted = await world.type(ALL);
    assert.match(
      (await world.undo(deleted)).errors,
      /1 key in lock or election queues, .*"service.*--with-places/,
    );
    assert.deepEqual(Object.keys(await world.content()), others);
    assert.equal((await world.undo(deleted, "--with-places")).output, "restored 1 key\n");
    assert.equal((await world.type([...ALL, "-q", "--yes"])).errors, "");
  });

  it("warns if the history no longer has all changes to the prefix since the deletion", async () => {
    const world = await new UndoWorld(11).fill({ keys: 30, changesMax: 20 });
    const deleted = await world.type("del --prefix k");
    assert.match(decoder.decode(world.admin.disk.content(world.files[0]!)!), /^.*"key":"k"\}\n/);
    assert.equal((await world.undo(deleted)).errors, "");
    assert.match(
      (await world.undo(deleted)).errors,
      /no longer has all changes since this deletion/,
    );
  });

  it("first saves the deleted keys to an undo file if writing them back would push their old values out of the history", async () => {
    const world = await new UndoWorld(8).fill({ keys: 30, changesMax: 20 });
    const before = await world.content();
    const { revision } = await world.settle(world.store.deletePrefix("k"));
    const line = `undelete --prefix k --revision ${revision - 1}`;
    const cutShort = world.start(line, world.admin);
    await world.until(() => cutShort.host.standardError.text !== "", { what: "the file" });
    world.admin.crash("kill");
    await world.settle(world.store.put("other", "x"));
    const forgotten = await world.type(line);
    assert.deepEqual([forgotten.exit, /has been compacted/.test(forgotten.errors)], [3, true]);
    assert.equal((await world.undo(forgotten)).exit, 0);
    assert.deepEqual(await world.content(), { ...before, other: "x" });
  });

  it("restores nothing from a damaged file or a file of another cluster", async () => {
    const world = await new UndoWorld(9).fill({ keys: 30, changesMax: 20 });
    await world.type(ALL);
    const text = decoder.decode(world.admin.disk.content(world.files[0]!)!);
    const typeWith = async (content: string, flags = ""): Promise<RanLine> => {
      const file = await world.settle(world.admin.boot().files.open("/copy", "write"));
      await world.settle(file.truncate(0));
      file.write([new TextEncoder().encode(content)], 0);
      world.admin.crash("kill");
      return await world.type(`undelete --file /copy${flags}`);
    };
    const foreign = text.replace(/"clusterId":"\w+"/, '"clusterId":"other"');
    const wrong: readonly [string, number, RegExp][] = [
      ["", 9, /not saved by raft del/],
      ['{"key":"a","value":"1"}\n', 9, /raft import/],
      [text.slice(0, text.indexOf('{"key":"k5"')), 9, /the file is incomplete/],
      [text.replace('"k5","value"', '"k5","val'), 9, /line \d+ is damaged/],
      [foreign, 8, /another cluster[^]*--force/],
    ];
    for (const [content, exit, message] of wrong) {
      const ran = await typeWith(content);
      assert.deepEqual([ran.exit, await world.content()], [exit, {}]);
      assert.match(ran.errors, message);
    }
    assert.equal((await typeWith(foreign, " --force --prefix k1")).output, "restored 11 keys\n");
    const saved = `\ufeff${text.replaceAll("\n", "\r\n")}`;
    assert.equal((await typeWith(saved)).output, "restored 19 keys\n");
  });
});
