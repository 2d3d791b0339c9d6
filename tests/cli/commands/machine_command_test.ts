import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import { encodeKvResult } from "../../../src/wire/key_value/kv_codec.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { runLine } from "../run_line.ts";

const BINARY = new Uint8Array([0, 255, 10, 128]);

/** The fake cluster echoes each command as its result. */
describe("raft propose and raft query", () => {
  it("print the exact result bytes for input from an argument, file or stdin", async () => {
    const host = new FakeHost();
    host.files.contents.set("order", BINARY);
    host.standardInput.bytes = BINARY;
    for (const command of ["propose", "query"]) {
      assert.equal((await runLine([command, "5"])).output, "5");
      assert.equal((await runLine([command, "--literal", "@order"])).output, "@order");
      assert.equal((await runLine([command, "@order"], { host })).exit, 2);
      host.standardOutput.chunks.length = 0;
      await runLine([command, "--file", "order"], { host });
      await runLine([command, "-"], { host });
      assert.deepEqual(host.standardOutput.chunks, [BINARY, BINARY]);
    }
  });

  it("report a typed failure in the exit code with or without --fail", async () => {
    const exits = {
      '{"error":{"message":"sold out","code":null}}': 4,
      '{"invalid":"unknown query"}': 2,
      '{"result":{"error":"none"}}': 0,
      "{}": 0,
      '{"error":null}': 0,
      '{"error":"none","stock":5}': 0,
      '{"error":false}': 0,
      '{"error":"none"}': 0,
      '{"error":{"message":"ok","code":0}}': 0,
      '{"invalid":false}': 0,
      '{"result":1,"invalid":""}': 0,
      "not JSON": 0,
    };
    for (const command of ["propose", "query"]) {
      for (const [response, expected] of Object.entries(exits)) {
        const { exit, output } = await runLine([command, response, "--fail"]);
        assert.deepEqual([exit, output], [expected, response]);
        assert.equal((await runLine([command, response])).exit, expected);
      }
    }
  });

  it("encode a binary result as base64 in JSON output", async () => {
    const host = new FakeHost();
    host.files.contents.set("order", BINARY);
    const { output } = await runLine("propose --file order -o json", { host });
    const answer = { result: "AP8KgA==", encoding: "base64", index: 10, term: 3, duplicate: false };
    assert.deepEqual(JSON.parse(output), answer);
    host.standardOutput.chunks.length = 0;
    await runLine("propose --file order --field result", { host });
    assert.deepEqual(host.standardOutput.chunks, [BINARY]);
    const stale = await runLine("query n -o json --consistency stale");
    assert.deepEqual(JSON.parse(stale.output), { result: "n", servedBy: 1, index: 10, ageMs: 7 });
  });

  it("explain that the cluster runs the key-value store if it cannot decode input", async () => {
    const host = new FakeHost();
    const answer = encodeKvResult({ type: "invalid", message: "The command cannot be decoded" });
    host.files.contents.set("answer", answer);
    for (const command of ["propose", "query"]) {
      const { exit, output, errors } = await runLine([command, "--file", "answer"], { host });
      assert.deepEqual([exit, output], [2, ""]);
      assert.match(errors, /runs the key-value store/);
    }
  });

  it("print the state machine's reason for rejecting a command", async () => {
    const cluster = new FakeCluster({ error: new InvalidRequestError("want: FROM TO AMOUNT") });
    const { exit, errors } = await runLine("propose x", { cluster });
    assert.deepEqual([exit, errors.split("  ")[0]], [2, "error: want: FROM TO AMOUNT"]);
  });
});
