/** Error messages for invalid input must give advice that works exactly as written. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeHost } from "./fake_host.ts";
import { runLine } from "./run_line.ts";

type Mistake = readonly [words: string, says: RegExp];

const MISTAKES: readonly Mistake[] = [
  ["write a 1", /did you mean raft put\?/],
  ["remove a", /did you mean raft del\?/],
  ["members", /did you mean raft member ls\?/],
  ["member update 1", /did you mean raft member set\?/],
  ["start --id 1 --snapshot-bytes 268435456", /write 268435456B, which is 256MiB;/],
  ["start --id 1 --segment-bytes 16", /write 16MiB; accepted forms/],
  ["start --id 1 --heartbeat 100", /write 100ms or 100s;/],
  ["start --id 1 --segment-bytes 1KiB", /"1KiB" as a size: expected 64KiB to 1GiB/],
  ["start --id 1 --segment-bytes 65537B", /--segment-bytes: .*: expected a multiple of 512B/],
  ["start --id 1 --heartbeat 0s", /--heartbeat: Cannot use "0s" as a duration: expected 1ms to 1d/],
  ["put k v --ttl 0s", /--ttl: Cannot use "0s" as a duration: expected 1ms to 3650d/],
  [
    "log cat data 2",
    /INDEX: Cannot use "data" as a number.*\n {2}fix: {2}usage: raft log cat INDEX DIR/,
  ],
  ["start --id 1 --segment-bytes 1500", /fix: {2}expected 64KiB to 1GiB\n/],
  // Zero is invalid in any unit, so the message must not suggest a unit.
  ["quota set 0", /"0" as a limit: it must be greater than 0 .*\n {2}fix: {2}.* none\n/],
  ["quota set -1", /"-1" as a limit: .*\n {2}fix: {2}to remove the limit, use the value none\n/],
  ["get a -t 0", /--timeout: Cannot use "0" as a duration: expected at least 1ms/],
  ["lease grant 9999d", /Cannot use "9999d" as a duration: expected 1ms to 3650d/],
  ["get a -e http://127.0.0.1:7238", /it is a URL; remove http:/],
  ["get a -e n1:7238/v1", /a path follows the port/],
  [
    "get a -e n1:7238;n2:7238",
    /"n1:7238;n2:7238" as an address: separate multiple addresses with commas/,
  ],
  ["get a -e n1:port", /the port "port" is not a number/],
  ["incr a b", /"b" as a number: expected an integer {2,}\[/],
  ["--get a", /did you mean raft get\?/],
  ["--foo a", /Unknown flag "--foo" +\[usage, exit 2\]\n {2}fix: {2}see: raft help\n/],
  ["help stop", /to stop a node, stop its process/],
  ["member set 1", /add --address HOST:PORT: The new address/],
  ["log ls data --from 5 --to 3", /--from 3 --to 5/],
  ["get -- -x", /raft put -- '-x' VALUE/],
  ["lock", /usage: raft lock NAME \[FLAG…\] \[-- CMD…\]\n/],
  ["top --interval 30d", /--interval: Cannot use "30d" as a duration: expected 100ms to 1d/],
  // This fails before any node is started.
  ["demo --script nofile", /"nofile": no such file/],
  ["-x", /fix: {2}see: raft help\n/],
  ["put k 1 --request-id=", /--request-id: The value must not be empty/],
  ["start --id 1 --bootstrap --data=", /--data: The value must not be empty/],
];

const LINES: readonly (readonly [line: string, says: RegExp])[] = [
  ['{"key":"a"}', /its "value" field is missing, expected a string/],
  ['{"key":"a","value":5}', /its "value" field is 5, expected a string: "5"/],
  ['{"key":["a"],"value":"5"}', /its "key" field is \["a"\], expected a string\n/],
  ['{"Key":"a","value":"5"}', /an unknown field "Key": did you mean "key"\?/],
];

describe("invalid input", () => {
  it("gets a message that suggests the correction", async () => {
    for (const [words, pattern] of MISTAKES) {
      const { exit, errors } = await runLine(words);
      assert.ok(exit === 2 || exit === 3, words);
      assert.match(errors, pattern);
    }
  });

  it("such as RAFT_TIMEOUT=0s is ignored if the command contacts no cluster", async () => {
    const host = new FakeHost();
    host.environment = { RAFT_TIMEOUT: "0s" };
    assert.equal((await runLine("config show", { host })).exit, 0);
    assert.match((await runLine("get a", { host })).errors, /expected at least 1ms/);
  });

  it("in an imported line gets a message that names the field", async () => {
    for (const [line, pattern] of LINES) {
      const host = new FakeHost();
      host.standardInput.bytes = new TextEncoder().encode(line);
      const { exit, errors } = await runLine("import", { host });
      assert.equal(exit, 2);
      assert.match(errors, pattern);
      assert.match(errors, /nothing was imported/);
    }
  });
});
