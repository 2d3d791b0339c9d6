/** Duplicate keys in configuration files, `~` in paths, and long numbers in imports. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { findDuplicateKeys } from "../../src/base/text/json_source.ts";
import { FakeHost } from "./fake_host.ts";
import { runLine } from "./run_line.ts";

function hostWith(files: Readonly<Record<string, string>>): FakeHost {
  const host = new FakeHost();
  host.environment = { HOME: "/users/ann" };
  for (const [path, text] of Object.entries(files)) host.files.set(path, text);
  return host;
}

describe("a duplicate key in the configuration file", () => {
  const files = { "c.json": '{"backup": "/mnt/a",\n"id": 1,\n"backup": "/mnt/b"}' };

  it("is detected at any nesting depth, even if one occurrence is written with Unicode escapes", () => {
    assert.deepEqual(findDuplicateKeys('{"a":[{"b":1,\r\n"\\u0062":{"a":2}}],\n"a":null}'), [
      { key: "b", previousLine: 1, line: 2 },
      { key: "a", previousLine: 1, line: 3 },
    ]);
    assert.deepEqual(findDuplicateKeys('{"a":"a","b":[{"a":1},{"a":"\\"a\\":"}],"c":"{"}'), []);
  });

  it("fails config check", async () => {
    const { exit, errors } = await runLine("config check c.json", {
      host: hostWith(files),
    });
    assert.equal(exit, 2);
    assert.match(errors, /"backup".*1.*3/);
  });

  it("is a warning in config show, which uses the last value", async () => {
    const words = ["config", "show", "--config", "c.json", "-o", "json"];
    const { exit, output, errors } = await runLine(words, { host: hostWith(files) });
    assert.deepEqual([exit, JSON.parse(output).backup], [0, "/mnt/b"]);
    assert.match(errors, /"backup"/);
  });

  it("is a warning in the log of a node", async () => {
    // --http-tls without --http ends the command before it opens a port or creates a file.
    const words = ["start", "--config", "c.json", "--log-format", "json", "--http-tls"];
    const { host } = await runLine(words, { host: hostWith(files) });
    const { level, setting } = JSON.parse(host.standardError.lines[0]!);
    assert.deepEqual([level, setting], ["warn", "backup"]);
  });

  it("causes a warning from a client command only if standard error is a terminal", async () => {
    for (const isTerminal of [false, true]) {
      const host = hostWith(files);
      host.standardError.isTerminal = isTerminal;
      const { exit, errors } = await runLine("version --config c.json", { host });
      assert.deepEqual([exit, errors.includes('"backup"')], [0, isTerminal]);
    }
  });
});

describe("~ at the start of a path", () => {
  it("is expanded in the `find` setting and in the path of the configuration file", async () => {
    for (const flags of [["--config=~/c.json"], []]) {
      const host = hostWith({ "/users/ann/c.json": '{"find":"~/nodes","voters":1}' });
      if (flags.length === 0) host.environment["RAFT_CONFIG"] = "~/c.json";
      const { output, errors } = await runLine(["config", "show", "--json", ...flags], { host });
      assert.equal(errors, "");
      assert.equal(JSON.parse(output).find, "/users/ann/nodes");
    }
  });

  it("is expanded in file arguments and --file, but not in keys or values", async () => {
    const host = hostWith({ "/users/ann/t": "then put a 1", "/users/ann/v": "2" });
    assert.equal((await runLine("txn ~/t", { host })).exit, 0);
    const { cluster } = await runLine("put ~/k --file ~/v", { host });
    await runLine("put literal ~/v", { host, cluster });
    assert.equal((await runLine("get ~/k", { cluster })).output, "2");
    assert.equal((await runLine("get literal", { cluster })).output, "~/v");
  });
});

describe("a number that raft import cannot use", () => {
  const LONG = "12345678901234567890";

  async function errorsOf(text: string): Promise<string> {
    const { exit, errors } = await runLine("import f", { host: hostWith({ f: text }) });
    assert.equal(exit, 2, text);
    return errors;
  }

  it("gets an error that suggests quoting the number exactly as it was written", async () => {
    for (const number of [LONG, "1.10", "1e999", "-0", "0.1234567890123456789"]) {
      const errors = await errorsOf(`{"key":"value", "value" : ${number} }`);
      assert.ok(errors.includes(`"${number}"`), errors);
    }
  });

  it("is quoted with all its digits in the error message, which does not suggest jq because jq would round it", async () => {
    const documents = [
      `{"key":${LONG},"value":"v"}`,
      `{"key":"k","value":{"id":[${LONG}]}}`,
      `{"key":"k","value":"v","ttlMs":${LONG}}`,
      `{"key":"k","value":"v","lease":{"etcdId":${LONG}},"ttlMs":5}`,
      `{\n"key":"k",\n"value":${LONG}\n}`,
      `{"a":1,"b":{"id":${LONG}}}`,
      `[{"key":"k","value":${LONG}}]`,
      `[{"Key":"k","Flags":0,"Value":${LONG}}]`,
      `{"kvs":[{"key":"aw==","value":${LONG}}]}`,
    ];
    for (const text of documents) {
      const errors = await errorsOf(text);
      assert.ok(errors.includes(LONG), errors);
      assert.doesNotMatch(errors, /567000|jq /);
    }
  });
});
