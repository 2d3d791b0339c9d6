import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { catalogue } from "../../../src/cli/catalogue.ts";
import { parseCommandLine, type ParsedLine } from "../../../src/cli/line/parser.ts";
import { UsageError } from "../../../src/base/usage_error.ts";
import { rejectionOf } from "../../kit/rejection_of.ts";

function parse(line: string): Promise<ParsedLine> {
  return parseCommandLine(line.split(" ").filter((word) => word !== ""), catalogue);
}

function refusal(line: string): Promise<UsageError> {
  return rejectionOf(parse(line), UsageError);
}

describe("parser", () => {
  it("parses the command and its arguments", async () => {
    const { command, argumentValues } = await parse("put greeting hello");
    assert.equal(command?.name, "put");
    assert.deepEqual(argumentValues, { key: "greeting", value: "hello" });
  });

  it("accepts global flags before and after the command", async () => {
    const { globalFlags } = await parse("-o json get k -e 10.0.0.1:7 --timeout 1s");
    assert.deepEqual(globalFlags, { output: "json", endpoints: "10.0.0.1:7", timeoutMs: "1s" });
  });

  it("prefers a command's own flag to a global flag of the same name", async () => {
    assert.deepEqual((await parse("get k --cluster blue")).globalFlags, { cluster: "blue" });
    for (const line of ["start --cluster blue", "--cluster blue start"]) {
      const { globalFlags, optionFlags } = await parse(line);
      assert.deepEqual([globalFlags, optionFlags], [{}, { cluster: "blue" }]);
    }
  });

  it("merges a repeated list flag, and accepts the same value twice", async () => {
    const { globalFlags } = await parse("get k -e a:1 -t 1s -e b:2 -t 1s");
    assert.deepEqual(globalFlags, { endpoints: "a:1,b:2", timeoutMs: "1s" });
  });

  it("refuses two values of any other flag, also around the command name", async () => {
    const lines = [
      "del --prefix a --prefix=b",
      "get k -t 1s --timeout 2s",
      "--cluster a get k --cluster b",
      "--cluster a member --cluster b ls",
      "--cluster a start --cluster b",
    ];
    for (const line of lines) await assert.rejects(parse(line), /twice/, line);
  });

  it("parses a two-word command with flags between the words", async () => {
    const { command, globalFlags, optionFlags } = await parse("wait -o json healthy --voters 3");
    assert.equal(command?.name, "wait healthy");
    assert.deepEqual(globalFlags, { output: "json" });
    assert.deepEqual(optionFlags, { voters: "3" });
  });

  it("reads no flag after the first unknown letter of a group", async () => {
    const groups = { "-vanish": "-anish", "-quit": "-uit", "-q-x --dry-run": "--x" };
    for (const [words, unknown] of Object.entries(groups)) {
      assert.ok((await refusal(`put k ${words}`)).message.includes(`"${unknown}"`), words);
    }
  });

  it("treats a negative number as an argument", async () => {
    assert.deepEqual((await parse("incr k -5")).argumentValues, { key: "k", by: "-5" });
  });

  it("treats everything after -- as arguments", async () => {
    const { argumentValues } = await parse("put -- --key --value");
    assert.deepEqual(argumentValues, { key: "--key", value: "--value" });
  });

  it("treats a single dash as an argument", async () => {
    assert.deepEqual((await parse("put k -")).argumentValues, { key: "k", value: "-" });
  });

  it("suggests the closest command for a typo", async () => {
    const error = await refusal("stauts");
    assert.match(error.message, /Unknown command "stauts"/);
    assert.match(error.fix.join("\n"), /did you mean raft status\?/);
  });

  it("suggests the closest flag for a typo", async () => {
    const error = await refusal("put k v --if-absnt");
    assert.match(error.message, /Unknown flag "--if-absnt" for raft put/);
    assert.match(error.fix.join("\n"), /did you mean --if-absent\?/);
  });

  it("suggests the equivalent of a flag from another tool", async () => {
    const cases = {
      "start --id 1 --port 7238": "--listen HOST:PORT",
      "start --id 1 --data-dir d": "--data DIR",
      "start --name n1": "--id N",
      "get k --host a": "--endpoints HOST:PORT,…",
      "get --prefix jobs/": "raft ls PREFIX --values",
      "ls --prefix=jobs/": "raft ls PREFIX",
    };
    for (const [line, meant] of Object.entries(cases)) {
      assert.equal((await refusal(line)).fix[0], `did you mean ${meant}?`, line);
    }
  });

  it("shows the correct usage if an argument was passed as a flag", async () => {
    const cases = {
      "log info --dir d": "raft log info DIR",
      "log verify --data-dir=d": "raft log verify DIR",
      "recover plan --data-dir d": "raft recover plan DIR…",
      "put --key k --value v": "raft put KEY [VALUE] [FLAG…]",
      "drain --node 3": "raft drain ID",
    };
    for (const [line, meant] of Object.entries(cases)) {
      assert.equal(
        (await refusal(line)).fix[0],
        `pass the value as an argument, without the flag: ${meant}`,
        line,
      );
    }
  });

  it("rejects an unknown flag before the command", async () => {
    assert.match((await refusal("--ouput json get k")).fix.join("\n"), /did you mean --output\?/);
  });

  it("rejects a value for a boolean flag", async () => {
    assert.match((await refusal("put k v --if-absent=yes")).message, /takes no value/);
  });

  it("rejects a flag whose value is missing", async () => {
    assert.match((await refusal("get k --timeout")).message, /--timeout needs a value/);
  });

  it("rejects an extra argument", async () => {
    assert.match((await refusal("get a b")).message, /Unexpected argument "b"/);
  });

  it("lists the subcommands if the subcommand is missing", async () => {
    assert.match(
      (await refusal("wait")).fix.join("\n"),
      /leader, healthy, safe-to-stop, key, absent, index/,
    );
    assert.match((await refusal("wait leder")).fix.join("\n"), /did you mean raft wait leader/);
  });

  it("turns --help into a help topic at any position", async () => {
    assert.deepEqual((await parse("--help")).helpTopic, []);
    assert.deepEqual((await parse("put --help")).helpTopic, ["put"]);
    assert.deepEqual((await parse("wait --help")).helpTopic, ["wait"]);
    assert.deepEqual((await parse("wait leader -h")).helpTopic, ["wait", "leader"]);
  });

  it("shows help for an empty line, and the version for --version", async () => {
    assert.equal((await parse("")).command, null);
    for (const line of ["--version", "--version --timeout x", "-o json --config none --version"]) {
      const { command, globalFlags } = await parse(line);
      assert.deepEqual([command?.name, globalFlags], ["version", {}], "other flags are ignored");
    }
  });

  it("treats -v without a command as --version, and keeps the other flags", async () => {
    const { command, globalFlags } = await parse("-v -o json");
    assert.equal(command?.name, "version");
    assert.deepEqual(globalFlags, { output: "json" });
    assert.equal((await parse("-v --help")).command, null);
    assert.deepEqual((await parse("-v get k")).globalFlags, { verbose: true });
  });

  it("explains how to stop or restart a node, for which no command exists", async () => {
    for (const word of ["stop", "kill", "shutdown", "quit"]) {
      const fix = (await refusal(word)).fix.join("\n");
      assert.match(fix, /to stop a node, stop its process with Ctrl-C/);
      assert.doesNotMatch(fix, /did you mean/);
    }
    assert.match((await refusal("restart")).fix.join("\n"), /raft help restart/);
  });

  it("detects typographic dashes and quotes", async () => {
    const cases = {
      "—version": "--version",
      "get k –-json": "--json",
      "get k −o=json": "-o=json",
      "put k “b c”": "plain quotes",
    };
    for (const [line, meant] of Object.entries(cases)) {
      assert.match(
        (await refusal(line)).fix[0] ?? "",
        new RegExp(`type plain .*${meant}|${meant}`),
      );
    }
  });

  it("detects a space in a list of addresses", async () => {
    const { fix } = await refusal("get k -e 10.0.0.1:7238, 10.0.0.2:7238");
    assert.match(fix[0] ?? "", /with commas and no spaces/);
  });
});

describe("catalogue", () => {
  it("has a matching name, a summary and an example for each command", async () => {
    for (const { name, load } of catalogue) {
      const command = await load();
      assert.equal(command.name, name);
      assert.ok(command.summary.length > 0, name);
      assert.ok(Object.keys(command.examples).length > 0, `raft ${name} has no example`);
    }
  });

  it("has only examples that parse", async () => {
    for (const { load } of catalogue) {
      for (const line of Object.keys((await load()).examples)) {
        const own = /raft ([^|>;&)"]*)/.exec(line)?.[1] ?? "";
        const words = own.replace(/<.*/, "").replaceAll("'", "").split(" ");
        await parseCommandLine(words.filter((word) => word !== ""), catalogue);
      }
    }
  });
});
