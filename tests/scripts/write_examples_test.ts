/** An example that the parser misses would silently go untested. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { findExamples, usesWorld } from "../../scripts/test_runner/write_examples.ts";

const page =
  "One\n\n```ts\nfirst();\n\nsecond();\n```\n\n```sh\nls\n```\n\n```ts ignore\nno();\n```\n";

const source = `/**
 * What it does.
 *
 * \`\`\`ts
 * if (isOuter) {
 *   outer();
 *
 * }
 * \`\`\`
 */
class Thing {
  /**
   * @example
   * \`\`\`ts
   * inner();
   * \`\`\`
   */
}
`;

describe("findExamples", () => {
  it("returns each TypeScript block of a page with its first line number", () => {
    assert.deepEqual(findExamples(page), [{ line: 4, code: "first();\n\nsecond();\n" }]);
  });

  it("strips the leading asterisks of doc comments", () => {
    assert.deepEqual(findExamples(source), [
      { line: 5, code: "if (isOuter) {\n  outer();\n\n}\n" },
      { line: 15, code: "inner();\n" },
    ]);
  });
});

describe("usesWorld", () => {
  it("detects an example that uses a test fixture without declaring it, and ignores names in strings, comments and fields", () => {
    assert.equal(usesWorld(`import { Raft } from "raft";\nawait store.put("a", "b");`), true);
    assert.equal(usesWorld(`const store = new KeyValueClient(raft);`), true);
    assert.equal(usesWorld(`using client = connect(); // not raft\nawait client.leader();`), false);
    assert.equal(usesWorld(`import { a } from "raft";\na({ store: 1 }).client.close();`), false);
  });
});
