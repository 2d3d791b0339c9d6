/** The parser and the output comparison behind tests/e2e/guides_test.ts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { matchesInAnyOrder, matchesInOrder } from "./e2e/kit/guides/expected_output.ts";
import { parseGuide } from "./e2e/kit/guides/guide_page.ts";

const block = (language: string, text: string) => `\`\`\`${language}\n${text}\n\`\`\`\n\n`;

describe("parseGuide", () => {
  it("reads prompts, continued lines and expected output", () => {
    const [scenario] = parseGuide(block("console", "node2$ a \\\n  b\nout\n$ c"));
    assert.deepEqual(scenario!.steps, [
      { kind: "command", machine: "node2", command: "a \\\n  b", output: "out" },
      { kind: "command", machine: "workstation", command: "c", output: "" },
    ]);
  });

  it("applies a directive to the next block only", () => {
    const page = `<!-- test: skip needs root -->\n${block("sh", "a")}${block("sh", "b")}`;
    assert.deepEqual(parseGuide(page)[0]!.steps, [
      { kind: "command", machine: "workstation", command: "b", output: null },
    ]);
  });

  it("repeats a scenario for its stores, each with its own steps", () => {
    const page = `<!-- test: stores keys sql -->\n<!-- test: only sql -->\n${block("sh", "a")}` +
      `${block("sh", "b")}<!-- test: scenario next -->\n${block("sh", "c")}`;
    const found = parseGuide(page).map(({ name, store, steps }) => [name, store, steps.length]);
    assert.deepEqual(found, [["", "keys", 1], ["next", "keys", 1], ["", "sql", 2]]);
  });

  it("rejects a visible raft wait without its own timeout", () => {
    const pages = [
      block("console", "$ raft wait leader\n1 10.0.0.1:7238"),
      block("sh", "for id in 1 2; do restart $id && raft wait healthy || break; done"),
      block("sh", "raft wait leader && raft wait healthy --timeout 1m"),
      `<!-- test: skip needs root -->\n${block("sh", "raft wait leader # -t 1m")}`,
      `<!-- test: file a.sh -->\n${block("sh", "raft wait leader")}`,
    ];
    for (const page of pages) assert.throws(() => parseGuide(page), /--timeout/, page);
  });

  it("accepts a raft wait that has a timeout or is hidden", () => {
    const page = block("sh", "raft wait leader -q -t 1m\nraft wait healthy \\\n  --timeout 10m") +
      "<!-- test: run $ raft wait leader -->\n";
    assert.equal(parseGuide(page)[0]!.steps.length, 2);
  });

  it("rejects an unknown store", () => {
    assert.throws(() => parseGuide(`<!-- test: only sqlite -->\n${block("sh", "a")}`));
  });

  it("rejects a skip without a reason", () => {
    assert.throws(() => parseGuide(`<!-- test: skip -->\n${block("sh", "a")}`));
  });
});

describe("output comparison", () => {
  it("ignores numbers and ids, but not words or extra lines", () => {
    assert.ok(matchesInOrder("node  2 in 0123abcd, 1.5 s\n", "node 1 in ffff0000, 20 ms"));
    assert.ok(!matchesInOrder("node 2 is down", "node 2 is up"));
    assert.ok(!matchesInOrder("a\nwarning", "a"));
    assert.ok(!matchesInOrder("a", ""));
  });

  it("treats an ellipsis as any text or any lines", () => {
    assert.ok(matchesInOrder("a\nb\nc\nd x y", "a\n...\nd ..."));
    assert.ok(!matchesInOrder("a\nb", "a\n...\nd"));
  });

  it("accepts table rows in any order, but not a missing or an extra row", () => {
    assert.ok(matchesInAnyOrder("1 leader\n2 follower", "1 follower\n2 leader"));
    assert.ok(!matchesInAnyOrder("1 leader", "1 follower\n2 leader"));
    assert.ok(!matchesInAnyOrder("1 leader\n2 unknown", "1 leader"));
  });
});
