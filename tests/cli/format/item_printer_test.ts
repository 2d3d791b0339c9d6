import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { OutputStream } from "../../../src/base/runtime/process.ts";
import { ItemPrinter } from "../../../src/cli/format/item_printer.ts";

async function printLine(line: string, isTerminal: boolean): Promise<string> {
  let printed = "";
  const write = (text: string): Promise<void> => Promise.resolve(void (printed += text));
  const printer = new ItemPrinter({ isTerminal, write } as OutputStream, {
    format: "text",
    field: undefined,
  });
  printer.add({ document: () => ({}), line: () => line });
  await printer.flush();
  return printed;
}

describe("ItemPrinter", () => {
  it("escapes control characters on a terminal, and keeps them in a pipe", async () => {
    // As in a line of `raft export`: JSON.stringify does not escape this control character.
    const line = JSON.stringify({ value: "\u009b2J" });
    assert.doesNotMatch(await printLine(line, true), /\u009b/);
    assert.equal(await printLine(line, false), `${line}\n`);
  });
});
