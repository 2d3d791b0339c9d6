/** Alternative spellings that users of other tools try. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { catalogue } from "../../../src/cli/catalogue.ts";
import { parseCommandLine, type ParsedLine } from "../../../src/cli/line/parser.ts";
import { UsageError } from "../../../src/base/usage_error.ts";
import { DataWorld, putEntry } from "../commands/log/data_world.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";

function parse(line: string): Promise<ParsedLine> {
  return parseCommandLine(line.split(" "), catalogue);
}

/** Runs a line on a store with three keys. Returns the exit code and the number of keys left. */
async function runOnThreeKeys(line: string): Promise<[exit: number, keysLeft: number]> {
  const cluster = new FakeCluster();
  for (const key of ["a/1", "a/2", "b"]) await runLine(["put", key, "v"], { cluster });
  const words = line.split(" ").map((word) => word === "''" ? "" : word);
  return [(await runLine(words, { cluster })).exit, cluster.items.size];
}

describe("raft del KEY --prefix", () => {
  it("deletes the keys that start with KEY", async () => {
    const lines = ["del a/ --prefix", "del -t 1s a/ --force --prefix -ojson", "rm a/ --prefix"];
    for (const line of lines) assert.deepEqual(await runOnThreeKeys(line), [0, 1], line);
  });

  it("does not treat a flag that follows --prefix, such as --dry-run, as the prefix value", async () => {
    assert.deepEqual(await runOnThreeKeys("del a/ --prefix --dry-run"), [0, 3]);
    assert.deepEqual(
      await parse("del a/ --prefix --dry-run"),
      await parse("del --prefix a/ --dry-run"),
    );
  });

  it("deletes nothing if KEY is empty, missing or ambiguous", async () => {
    const lines = [
      "del --prefix",
      "del '' --prefix",
      "del '' --prefix --yes",
      "del --prefix --dry-run",
      "del --prefix --force a/",
      "del -t 1s --prefix",
      "del --request-id a/ --prefix",
      "del a/ --request-id --prefix",
      "del a/ --prefix --request-id --dry-run",
      "del a/ --prefix --dryrun",
      "del a/ --prefix b",
      "del a/ --prefix ''",
      "del a/ b --prefix",
      "del a/ --prefix --force b",
      "del a/ --prefix --prefix b",
      "del --prefix=b a/ --prefix",
      "del a/ --prefix --if-revision 1",
      "del -- a/ --prefix",
    ];
    for (const line of lines) assert.deepEqual(await runOnThreeKeys(line), [2, 3], line);
  });
});

describe("--data DIR instead of a DIR argument", () => {
  it("means the same as the argument", async () => {
    const lines = {
      "log info --data d": "log info d",
      "log ls --data=d --decode": "log ls d --decode",
      "log cat --data d 3": "log cat 3 d",
      "log verify --data d": "log verify d",
      "log dump --data d": "log dump d",
      "log repair --data d --truncate-tail": "log repair d --truncate-tail",
      "recover plan --data a --data b,c": "recover plan a b,c",
      "recover plan a --data b": "recover plan a b",
    };
    for (const [line, same] of Object.entries(lines)) {
      assert.deepEqual(await parse(line), await parse(same), line);
    }
  });

  it("is rejected if a directory is given twice, the value is missing, or the command's DIR is not a data directory", async () => {
    const lines = [
      "log repair a --data b",
      "log repair --data a --data b",
      "log repair --data --truncate-tail",
      "backup run --data d",
    ];
    for (const line of lines) await assert.rejects(parse(line), UsageError, line);
  });

  it("ignores RAFT_DATA", async () => {
    await using world = await DataWorld.create([[putEntry("k", "v")]]);
    const exitOf = async (words: string[], variable: string): Promise<number> => {
      const host = new FakeHost();
      host.environment = { RAFT_DATA: variable };
      return (await runLine(["log", "info", ...words], { host })).exit;
    };
    assert.equal(await exitOf([], world.path), 2);
    assert.equal(await exitOf([world.path], `${world.path}/missing`), 0);
    assert.equal(await exitOf(["--data", world.path], `${world.path}/missing`), 0);
  });

  it("is listed in help", async () => {
    assert.match((await runLine("help log info")).output, /^ {2}--data DIR /m);
  });
});

describe("raft help COMMAND CHOICE", () => {
  it("shows the help of the command", async () => {
    for (const [name, choice] of [["bench", "put"], ["completion", "zsh"]] as const) {
      const { exit, output } = await runLine(["help", name, choice]);
      assert.deepEqual([exit, output], [0, (await runLine(["help", name])).output]);
    }
    assert.equal((await runLine("help bench nonsense")).exit, 2);
  });
});
