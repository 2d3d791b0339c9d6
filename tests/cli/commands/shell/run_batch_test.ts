import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UnknownOutcomeError, UnreachableError } from "../../../../src/base/errors.ts";
import { splitWords } from "../../../../src/cli/commands/shell/run_batch.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { type Ran, runLine } from "../../run_line.ts";

function shell(lines: string, flags: readonly string[] = []): Promise<Ran> {
  const host = new FakeHost();
  host.standardInput.bytes = new TextEncoder().encode(lines);
  return runLine(["shell", ...flags], { host });
}

describe("raft shell with piped input", () => {
  it("runs one command per line", async () => {
    const { output, exit } = await shell("put a 'x y'\n\n# comment\nraft get a\nget a");
    assert.equal(output, "created a, revision 11\nx y\nx y\n");
    assert.equal(exit, 0);
  });

  it("rejects CR line endings that would turn commands into a comment", async () => {
    const { output, exit } = await shell("put a 1 # first\rput b 2\r");
    assert.deepEqual({ output, exit }, { output: "", exit: 2 });
  });

  it("stops at the first error and exits with its code", async () => {
    const { output, errors, exit } = await shell("get nope\nput a 1\n");
    assert.equal(output, "");
    assert.match(errors, /key "nope" does not exist/);
    assert.match(errors, /the error was on line 1; later lines were not run\n$/);
    assert.equal(exit, 3);
  });

  it("continues with --keep-going and exits with the code of the last error", async () => {
    const { output, exit } = await shell("get nope\nput a 1\n", ["--keep-going"]);
    assert.equal(output, "created a, revision 11\n");
    assert.equal(exit, 3);
  });

  it("prints one JSON document per line, in order, each with its exit code", async () => {
    const lines = "put a 1\nget a\nget nope\nput 'a\nput\nhelp\nls -o table\n";
    const { host, errors } = await shell(lines, ["--keep-going", "-o", "json"]);
    const documents = host.standardOutput.lines.map((line) => JSON.parse(line));
    assert.deepEqual(documents.map(({ exit }) => exit), [0, 0, 3, 2, 2, 0, 0]);
    assert.equal(documents[0].revision, 11);
    assert.equal(documents[1].value, "1");
    assert.equal(documents[2].error.code, "not_found");
    assert.equal(documents[6].items.length, 1);
    assert.equal(errors, "");
  });

  it("collects the streamed results of a command in one JSON document", async () => {
    const { host } = await shell("top --count 2 --interval 100ms\nget a", ["-o", "json"]);
    const [top, get] = host.standardOutput.lines.map((line) => JSON.parse(line));
    assert.deepEqual([top.results.length, top.results[1].leader.id, top.exit], [2, 1, 0]);
    assert.equal(get.exit, 3);
  });

  it("permits a retry of the whole script only if no line may have written", async () => {
    const cases = [
      { lines: "get a --default 1\nquery down", exits: [0, 5], exit: 5 },
      { lines: "del a --dry-run\nquery down", exits: [0, 5], exit: 5 },
      { lines: "put a 1 --if-present\nquery down", exits: [4, 5], exit: 5 },
      { lines: "incr a\nquery down", exits: [0, 5], exit: 7 },
      { lines: "query down\nincr a", exits: [5, 0], exit: 7 },
      { lines: "propose lost\nquery down", exits: [7, 5], exit: 7 },
      { lines: "incr a\nget nope", exits: [0, 3], exit: 3 },
    ];
    for (const { lines, ...expected } of cases) {
      const [host, cluster] = [new FakeHost(), new FakeCluster()];
      cluster.query = () => Promise.reject(new UnreachableError("The node is down"));
      cluster.propose = () => Promise.reject(new UnknownOutcomeError("The reply is lost"));
      host.standardInput.bytes = new TextEncoder().encode(lines);
      const { exit } = await runLine("shell --keep-going --json", { host, cluster });
      const exits = host.standardOutput.lines.map((line) => JSON.parse(line).exit);
      assert.deepEqual({ exits, exit }, expected, lines);
    }
  });

  it("does not deny a write whose result it cannot print", async () => {
    const host = new FakeHost();
    host.standardInput.bytes = new TextEncoder().encode("incr a");
    host.standardOutput.write = () => Promise.reject(new Error("The disk is full"));
    const { errors } = await runLine("shell --json", { host });
    assert.equal(JSON.parse(errors).error.applied, "unknown");
  });

  it("names the failed line despite --quiet", async () => {
    assert.match((await shell("put a 1\nput 'a", ["-q"])).errors, /^error: .*line 2/s);
  });

  it("stops at the exit command", async () => {
    assert.equal((await shell("exit\nput a 1\n")).output, "");
  });

  it("passes its own flags to each line, which may override them", async () => {
    const cluster = new FakeCluster();
    const host = new FakeHost();
    host.standardInput.bytes = new TextEncoder().encode(
      "get a --default 1\nget a --default 1 --consistency lease\n",
    );
    await runLine("shell --consistency stale", { host, cluster });
    const asked = cluster.asked.map(({ options }) => (options as { consistency: string }));
    assert.deepEqual(asked.map(({ consistency }) => consistency), ["stale", "lease"]);
  });

  it("rejects raft demo and values read from standard input", async () => {
    const { errors, exit } = await shell("demo\nput a -\n", ["--keep-going"]);
    assert.match(errors, /raft demo cannot run inside the shell/);
    assert.match(errors, /Cannot read a value from standard input inside the shell/);
    assert.equal(exit, 2);
  });
});

describe("splitWords", () => {
  it("splits at spaces outside quotes", () => {
    assert.deepEqual(splitWords("put  a/b:c 'two words' \"x y\""), [
      "put",
      "a/b:c",
      "two words",
      "x y",
    ]);
  });

  it("joins quoted and bare parts, and keeps an empty word", () => {
    assert.deepEqual(splitWords(`a'b c'"d e"f ''`), ["ab cd ef", ""]);
  });

  it("handles backslash escapes", () => {
    assert.deepEqual(splitWords('a\\ b "x\\n\\"y" \'\\n\''), ["a b", 'x\n"y', "\\n"]);
  });

  it("drops a comment, but keeps # inside a word", () => {
    assert.deepEqual(splitWords("get a#b # what is it"), ["get", "a#b"]);
    assert.deepEqual(splitWords("# nothing"), []);
  });

  it("preserves non-ASCII characters", () => {
    assert.deepEqual(splitWords("put clé 日本"), ["put", "clé", "日本"]);
  });

  it("rejects an unclosed quote or a trailing backslash", () => {
    assert.throws(() => splitWords("put 'a"), /closing ' is missing/);
    assert.throws(() => splitWords('put "a'), /closing " is missing/);
    assert.throws(() => splitWords("put a\\"), /ends with a backslash/);
  });
});
