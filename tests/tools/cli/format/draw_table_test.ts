import assert from "node:assert/strict";
import { describe, it } from "node:test";
import Drawing from "cli-table3";
import { drawTable } from "../../../../src/tools/cli/format/draw_table.ts";
import { createStyle } from "../../../../src/tools/cli/format/style.ts";

const columns = ["id", "name"];
const names = new Map([[3, "two\nlines"], [120, "広い文字の名前です"], [130, ""]]);
const tableRows = (length: number): string[][] =>
  Array.from({ length }, (_, row) => [`${row}`, names.get(row) ?? "a"]);

describe("drawTable", () => {
  it("draws the same table as a single drawing would", async () => {
    const style = createStyle(true);
    for (const length of [0, 1, 100, 101, 250]) {
      const rows = tableRows(length);
      const whole = new Drawing({ head: columns.map(style.bold), style: { head: [], border: [] } });
      whole.push(...rows);
      assert.equal(await drawTable({ columns, rows }, style), `${whole.toString()}\n`);
    }
  });

  it("limits the rows of each drawing, because its layout takes quadratic time", async () => {
    const { toString } = Drawing.prototype;
    const lengths: number[] = [];
    Drawing.prototype.toString = function (this: Drawing.Table): string {
      lengths.push(this.length);
      return toString.call(this);
    };
    try {
      await drawTable({ columns, rows: tableRows(500) }, createStyle(false));
    } finally {
      Drawing.prototype.toString = toString;
    }
    assert.equal(Math.max(...lengths), 100);
  });
});
