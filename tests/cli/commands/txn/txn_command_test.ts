import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTransactionText } from "../../../../src/cli/commands/txn/transaction_text.ts";
import { encodeTransaction } from "../../../../src/client/key_value/transaction.ts";
import { FakeCluster } from "../../fake_cluster.ts";
import { FakeHost } from "../../fake_host.ts";
import { type Ran, runLine } from "../../run_line.ts";

/** Runs `raft txn` with these lines on its standard input. */
function txn(cluster: FakeCluster, lines: readonly string[], ...flags: string[]): Promise<Ran> {
  const host = new FakeHost();
  host.standardInput.bytes = new TextEncoder().encode(lines.join("\n"));
  return runLine(["txn", ...flags], { cluster, host });
}

describe("raft txn", () => {
  it("refuses to order values by a plain number, which would be compared as text", async () => {
    const cluster = new FakeCluster();
    await txn(cluster, ["then put stock 10"]);
    const exits = {
      "if stock > 9": 2,
      "if 'stock' < 9 # 'few'": 2,
      "if --prefix st > -1": 2,
      "if stock > 9.5": 2,
      "if stock > .5": 2,
      'value("stock") > 9': 2,
      "if stock > '9'": 4,
      'value("stock") > "9"': 4,
      "if stock > 09": 0,
      "if stock > 0": 2,
      "if stock > 00": 0,
      "if stock = 10": 0,
      "if stock version < 9": 0,
    };
    for (const [line, exit] of Object.entries(exits)) {
      assert.equal((await txn(cluster, [line])).exit, exit, line);
    }
  });

  it("deletes an empty prefix only with --yes", async () => {
    const cluster = new FakeCluster();
    await txn(cluster, ["then put a 1"]);
    const nested = '{"else": [{"then": [{"deletePrefix": ""}]}]}';
    for (const line of ["then del '' --prefix", nested]) {
      assert.equal((await txn(cluster, [line])).exit, 10);
    }
    const { output } = await txn(cluster, ["then del '' --prefix"], "--yes");
    assert.equal(output, "deleted 1 key\n");
  });

  it("runs the then branch if all comparisons hold, otherwise the else branch", async () => {
    const cluster = new FakeCluster();
    const lines = [
      "# moves three",
      "if bob absent",
      "then put ada 4 --previous",
      'then put bob "3 or so"',
      "then ls ''",
      "else get bob",
      "else get eve",
    ];
    const first = await txn(cluster, lines);
    assert.equal(first.output, "put ada\nput bob\nada = 4\nbob = 3 or so\n");
    assert.deepEqual([first.exit, first.errors], [0, "done, revision 41\n"]);
    const second = await txn(cluster, lines);
    assert.equal(second.output, "bob = 3 or so\neve does not exist\n");
    assert.equal(second.exit, 4);
    const { output, exit } = await txn(cluster, lines, "-o", "json");
    const bob = { key: "bob", value: "3 or so", revision: 41, createRevision: 41, version: 1 };
    assert.deepEqual(JSON.parse(output), { succeeded: false, revision: 41, results: [bob, null] });
    assert.equal(exit, 4);
  });

  it("accepts JSON with binary values, and rejects invalid JSON", async () => {
    const cluster = new FakeCluster();
    const json = JSON.stringify({
      compare: [{ key: "a", exists: false }],
      then: [
        { put: "a", value: "/w==", encoding: "base64", ttlMs: 5000 },
        { then: [{ get: "a" }] },
      ],
    });
    const { output } = await txn(cluster, [json], "-o", "json");
    const [put, { results: [read] }] = JSON.parse(output).results;
    assert.deepEqual([put, read.value, read.encoding], [{ created: true }, "/w==", "base64"]);
    const wrong = [
      ['{"then":[{"put":"a","valeu":"1"}]}', /did you mean "value"/],
      ['{"then":[{"put":"a"}]}', /exactly one of value and keepValue/],
      ['{"then":{"get":"a"}}', /"then": expected an array/],
      ['{"then":[{"get":1}]}', /"then.0.get": expected a string/],
      ["// note\n{}", /JSON does not allow comments/],
      ['[{"get":"a"}]', /Invalid transaction: expected an object/],
      ['{"then":[7]}', /expected an object/],
      [
        '{"then":',
        /Cannot read the transaction as JSON: line 1: the input ends before \{ is closed/,
      ],
    ] as const;
    for (const [text, reason] of wrong) {
      const { exit, errors } = await txn(cluster, [text]);
      assert.deepEqual([exit, reason.test(errors)], [2, true], errors);
    }
  });

  it("writes nothing if a step has a misplaced or repeated field", async () => {
    const cluster = new FakeCluster();
    await txn(cluster, ["then put a old"]);
    const inputs = [
      '{"then":[{"deletePrefix":"a","limit":1}]}',
      '{"compare":[{"key":"a","exists":false}],"then":[{"delete":"a"}],"compare":[]}',
      "then del a --prefix --limit 1",
      "then put a new --revision 99",
      "then put a new --ttl 1h --ttl 1s",
      "\nput a new --ttl=1h --ttl=1s",
      "then del a\nthen get b --revision 41 --rev 40",
    ];
    for (const input of inputs) assert.equal((await txn(cluster, [input])).exit, 2, input);
    assert.equal((await txn(cluster, ["then get a"])).output, "a = old\n");
  });

  it("rejects empty input", async () => {
    for (const lines of [[], ["", "  "]]) {
      const { exit, errors } = await txn(new FakeCluster(), lines);
      assert.equal(exit, 2);
      assert.match(errors, /standard input is empty/);
    }
  });

  it("accepts etcdctl syntax", () => {
    const etcdctl = parseTransactionText(
      'mod("a") > "0"\nvalue("b c") = "x"\nver(d) = 2\n\nput a "1 2"\nget b --prefix\n\ndel c\n',
    );
    const ours = parseTransactionText(
      "if a revision > 0\nif 'b c' = x\nif d version 2\nthen put a '1 2'\nthen ls b\nelse del c",
    );
    assert.deepEqual(encodeTransaction(etcdctl), encodeTransaction(ours));
    // If there are no comparisons, the first line is empty.
    const plain = encodeTransaction(parseTransactionText("\nput a 1 --lease=7\n\n\n"));
    assert.deepEqual([plain.compares.length, plain.then.length, plain.else.length], [0, 1, 0]);
  });

  it("reports the number of an invalid line and what was expected", async () => {
    const wrong = [
      ["then get a\nthen putt a 1", /Line 2: Unknown step "putt"/],
      ["if a == 1", /Line 1: Invalid comparison/],
      ["if a revision x", /Line 1: Cannot compare with "x"/],
      ["then put a", /Line 1: Missing argument: expected put KEY VALUE/],
      ["then put a 1 --tll 5s", /Line 1: Unknown flag "--tll"[^]*did you mean --ttl/],
      ["then put a 1 --ttl 5", /Line 1: --ttl/],
      ['then put a "1', /Line 1: The closing " is missing/],
      ["then get a\nget b", /Line 2: Cannot use "get" here: expected if, then or else/],
      ["\nput a 1\n\nget a\n\nget b", /Line 6: Too many sections/],
    ] as const;
    for (const [text, reason] of wrong) {
      const { exit, errors } = await txn(new FakeCluster(), [text]);
      assert.deepEqual([exit, reason.test(errors)], [2, true], errors);
    }
  });
});

describe("raft history", () => {
  it("shows which old revisions are still readable, compacts them, and sets how many changes are retained", async () => {
    const cluster = new FakeCluster();
    await txn(cluster, ["then put a 1", "then put b 1"]);
    await txn(cluster, ["then put a 2", "then del b"]);
    const run = async (...words: string[]) => {
      const { exit, output, errors } = await runLine(words, { cluster });
      return exit === 0 ? output : `${exit} ${errors}`;
    };
    assert.equal(await run("get", "a", "--revision", "41"), "1");
    assert.equal(await run("ls", "--revision", "41", "--values"), "a  1\nb  1\n");
    assert.equal(await run("ls", "--revision", "42"), "a\n");
    assert.match(await run("get", "b", "--revision", "42"), /^3 .*did not exist at revision 42/);
    assert.match(
      await run("get", "a", "--revision", "43"),
      /^3 .*That revision does not exist yet/,
    );
    assert.match(await run("history"), /retained from revision 1; the last change is revision 42/);
    await run("history", "compact", "42");
    assert.match(await run("get", "a", "--revision", "40"), /^3 .*available from revision 42\b/);
    await run("history", "keep", "--changes", "7");
    const kept = JSON.parse(await run("history", "-o", "json"));
    assert.deepEqual([kept.keptFrom, kept.changes, kept.changesMax], [42, 2, 7]);
    assert.equal(kept.bytesMax, 64 * 1024 * 1024);
    assert.match(await run("history", "keep"), /^2 .*No retention limit was given/);
  });
});
