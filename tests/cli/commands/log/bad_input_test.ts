/** Gives bad input to the offline commands. Each error needs an exit code, a cause and a fix. */
import assert from "node:assert/strict";
import { mkdir, readdir, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { runLine } from "../../run_line.ts";
import { DataWorld, putEntry } from "./data_world.ts";

type Mistake = readonly [words: readonly string[], exit: number, says: RegExp];

async function assertMistakes(mistakes: readonly Mistake[]): Promise<void> {
  for (const [words, exit, pattern] of mistakes) {
    const { exit: found, output, errors } = await runLine(words);
    const all = output + errors;
    assert.equal(found, exit, `${words.join(" ")}: ${all}`);
    assert.match(all, pattern, words.join(" "));
    assert.match(all, /fix: /, words.join(" "));
    assert.doesNotMatch(all, /this is a bug|\n\s+at /, words.join(" "));
  }
}

describe("offline commands with bad input", () => {
  let world: DataWorld;
  let file: string;
  let missing: string;
  before(async () => {
    world = await DataWorld.create([[putEntry("key", "value")]]);
    file = join(world.path, "identity");
    missing = join(world.path, "nothing");
  });
  after(() => world.dispose());

  it("report a data directory that is missing or is a file", async () => {
    const apply = ["recover", "apply", "--id", "1", "--confirm", "x", "--data"];
    await assertMistakes(
      [missing, file].flatMap((path): Mistake[] => [
        [["log", "verify", path], 3, /Cannot find the data directory/],
        [["log", "ls", path], 3, /Cannot find the data directory/],
        [["recover", "plan", path], 3, /Cannot find the data directory/],
        [[...apply, path], 3, /Cannot find the data directory/],
        [["recover", "rejoin", "--data", path], 3, /Cannot find the data directory/],
      ]),
    );
  });

  it("report an invalid snapshot path, and refuse to restore over a file", async () => {
    const snapshot = await world.writeSnapshot(1, []);
    const restore = ["snapshot", "restore", "--id", "1", "--data"];
    await assertMistakes([
      [[...restore, missing, missing], 3, /Cannot find the snapshot/],
      [[...restore, file, snapshot], 10, /file exists/],
      [["snapshot", "inspect", world.path], 9, /is a directory/],
    ]);
    await rm(snapshot);
  });

  it("recognize an etcd backup and explain how to import it", async () => {
    const backup = join(world.path, "etcd.db");
    const page = new Uint8Array(4096);
    page.set([0xed, 0xda, 0x0c, 0xed], 16);
    await writeFile(backup, page);
    const way =
      /etcd snapshot or database as a raft snapshot[^]*etcdutl snapshot restore[^]*--from-etcd/;
    await assertMistakes([
      [["snapshot", "restore", backup, "--id", "1", "--data", missing], 9, way],
      [["snapshot", "inspect", backup], 9, way],
    ]);
    const verified = await runLine(["snapshot", "verify", backup, "-o", "json"]);
    assert.equal(verified.exit, 9);
    const { ok, problems: [{ kind }] } = JSON.parse(verified.output);
    assert.deepEqual([ok, kind], [false, "bad_snapshot"]);
    assert.match(verified.output + verified.errors, way);
    await rm(backup);
  });

  it("recognize an etcd data directory and explain how to import it", async () => {
    const data = join(world.path, "etcd");
    const member = join(data, "member");
    await mkdir(join(member, "snap"), { recursive: true });
    await writeFile(join(member, "snap", "db"), "");
    const way = /an etcd data directory[^]*--force-new-cluster[^]*--from-etcd/;
    await assertMistakes([data, member].flatMap((path): Mistake[] => [
      [["snapshot", "restore", path, "--id", "1", "--data", missing], 9, way],
      [["snapshot", "inspect", path], 9, way],
      [["import", path], 9, way],
      [["log", "verify", path], 9, way],
    ]));
    await rm(data, { recursive: true });
  });

  it("reject invalid indexes and ranges", async () => {
    await assertMistakes([
      [["log", "cat", "0", world.path], 2, /expected an integer ≥ 1[^]*raft help log cat/],
      [["log", "cat", "9007199254740993", world.path], 2, /1 to 9007199254740991/],
      [["log", "cat", "1e3", world.path], 2, /expected an integer/],
      [["log", "ls", world.path, "--from", "3", "--to", "2"], 2, /from 3 to 2/],
    ]);
  });

  it("report a directory in place of a file, and a file in place of a directory", async () => {
    await using locked = await world.copy();
    await using cut = await world.copy();
    await mkdir(join(locked.path, "lock.7"));
    await rm(join(cut.path, "log"), { recursive: true });
    await writeFile(join(cut.path, "log"), "");
    await assertMistakes([
      [["log", "verify", locked.path], 9, /lock\.7": it is a directory/],
      [["log", "info", locked.path], 9, /lock\.7": it is a directory/],
      [["recover", "plan", locked.path], 9, /lock\.7": it is a directory/],
      [["doctor", "--data", locked.path], 9, /lock\.7": it is a directory/],
      [["log", "verify", cut.path], 9, /log, offset 0: .*not a directory/],
      [["log", "dump", cut.path], 9, /directory ".*log" does not exist/],
      [["doctor", "--data", cut.path], 9, /log, offset 0: .*not a directory/],
    ]);
  });

  it("leave no partial file if snapshot save is interrupted while connecting", async () => {
    const before = await readdir(world.path);
    const host = new FakeHost();
    const cluster = new FakeCluster();
    let asked = 0;
    cluster.openSnapshot = async () => {
      asked += (await readdir(world.path)).filter((name) => name.endsWith(".partial")).length;
      host.signal("SIGINT");
      return await new Promise<never>(() => {});
    };
    await runLine(["snapshot", "save", join(world.path, "backup")], { host, cluster });
    assert.deepEqual([asked, host.exitCode], [1, 130]);
    assert.deepEqual(await readdir(world.path), before);
  });

  it("reject --field if the output has no such field", async () => {
    await assertMistakes([
      [["start", "--id", "1", "--field", "x"], 2, /has no fields/],
      [["snapshot", "save", "-", "--field", "x"], 2, /snapshot is written to standard output/],
      [["log", "dump", world.path, "--field", "nothing"], 3, /has no field "nothing"/],
    ]);
  });
});

describe("--field with streamed results", () => {
  it("prints the field of every item that has it", async () => {
    await using world = await DataWorld.create([[putEntry("key", "value")]]);
    const dump = await runLine(["log", "dump", world.path, "--field", "index"]);
    assert.equal(dump.output, "1\n2\n");
    assert.equal(dump.exit, 0);
    const folder = new URL("../../../testdata/formats/v1/data/snapshots/", import.meta.url);
    const [name] = await readdir(folder);
    const snapshot = fileURLToPath(new URL(name!, folder));
    const keys = await runLine(["export", "--snapshot", snapshot, "--field", "key"]);
    assert.equal(keys.output.split("\n")[0], "in a session");
    assert.equal(keys.output.trimEnd().split("\n").length, 10);
    const times = await runLine(["export", "--snapshot", snapshot, "--field", "ttlMs"]);
    assert.deepEqual([times.output.trimEnd().split("\n").length, times.exit], [1, 0]);
  });
});
