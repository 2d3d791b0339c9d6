import assert from "node:assert/strict";
import { describe, it } from "node:test";
import stringWidth from "string-width";
import { alignColumns, drawTable } from "../../../src/cli/format/draw_table.ts";
import { createStyle } from "../../../src/cli/format/style.ts";
import { displayWidth } from "../../../src/cli/format/text_width.ts";

const columns = ["id", "name"];

describe("drawTable", () => {
  it("aligns wide characters, combining marks and cells with several lines", () => {
    const rows = [["1", "two\nlines"], ["2", "広い字"], ["3", "e\u0301👍🏽"], ["", ""]];
    assert.deepEqual(drawTable({ columns, rows }, createStyle(false)).split("\n"), [
      "┌────┬────────┐",
      "│ id │ name   │",
      "├────┼────────┤",
      "│ 1  │ two    │",
      "│    │ lines  │",
      "├────┼────────┤",
      "│ 2  │ 広い字 │",
      "├────┼────────┤",
      "│ 3  │ e\u0301👍🏽    │",
      "├────┼────────┤",
      "│    │        │",
      "└────┴────────┘",
      "",
    ]);
  });

  it("draws only the header of an empty table, and gives colour codes no width", () => {
    assert.equal(
      drawTable({ columns: ["id"], rows: [] }, createStyle(true)),
      "┌────┐\n│ \x1b[1mid\x1b[22m │\n└────┘\n",
    );
  });
});

describe("alignColumns", () => {
  it("aligns wide characters, and leaves no space at the end of a line", () => {
    assert.equal(alignColumns([["広い", "a"], ["b", "cd"], ["c", ""]]), "広い  a\nb     cd\nc");
  });

  it("neither measures nor pads the last column, which can hold large values", (t) => {
    const segment = t.mock.method(Intl.Segmenter.prototype, "segment");
    assert.equal(alignColumns([["a", "広い"], ["b", "c"]]), "a  広い\nb  c");
    assert.equal(segment.mock.callCount(), 0);
  });
});

describe("displayWidth", () => {
  it("measures a long text without splitting a character", () => {
    assert.equal(displayWidth(`a${"𠮷".repeat(1_500)}`), 3_001);
    assert.equal(displayWidth("👩‍💻".repeat(1_500)), 3_000);
  });

  it("agrees with string-width in and around the ranges that it measures itself", () => {
    for (const [first, last] of [[0, 0x5ff], [0x2000, 0x206f]] as const) {
      for (let code: number = first; code <= last; code += 1) {
        const text = `a${String.fromCharCode(code)}`;
        assert.equal(displayWidth(text), stringWidth(text), `U+${code.toString(16)}`);
      }
    }
  });
});
