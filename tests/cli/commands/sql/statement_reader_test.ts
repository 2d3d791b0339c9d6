/** Splitting SQL input that arrives in chunks. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { toExecutableSql } from "../../../../src/cli/commands/sql/script/dot_commands.ts";
import {
  readStatements,
  type Statement,
  StatementReader,
} from "../../../../src/cli/commands/sql/statement_reader.ts";

async function read(bytes: Uint8Array, size: number): Promise<Statement[]> {
  async function* chunks() {
    for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
  }
  const statements = [];
  for await (const some of readStatements(chunks())) statements.push(...some);
  return statements;
}

describe("readStatements", () => {
  it("finds the same statements and lines for every chunk size", async () => {
    const trigger =
      "CREATE TRIGGER g AFTER INSERT ON t BEGIN\nSELECT CASE 1 WHEN 1 THEN 2 END;\nEND";
    const select = "select 'a;''\r\n.quit é€😀', [b;]\n, 1 +\n.5";
    const bytes = new TextEncoder().encode(
      `\ufeff-- it's;\r\n${select};;\n/* ;\n*/\n.tables it's\n${trigger}; SELECT é`,
    );
    for (let size = 1; size <= bytes.length; size += 1) {
      assert.deepEqual(
        (await read(bytes, size)).map(({ line, text }) => [line, text]),
        [[2, select], [8, ".tables it's\n"], [9, trigger], [11, "SELECT é"]],
      );
    }
  });

  it("reads UTF-16 in both byte orders after a byte order mark", async () => {
    const bytes = Buffer.from("\ufeffSELECT 'é😀';", "utf16le");
    for (const input of [bytes, Buffer.from(bytes).swap16()]) {
      assert.deepEqual((await read(input, 1)).map(toExecutableSql), ["SELECT 'é😀'"]);
    }
  });

  it("returns a statement as soon as its semicolon arrives", () => {
    const sql = `SELECT ';'';', ";'" /* ;' */, [;'] -- ;'\n, ';' - 1;`;
    for (let size = 1; size <= sql.length; size += 1) {
      const reader = new StatementReader();
      const chunks = sql.match(new RegExp(`.{1,${size}}`, "gs"))!;
      assert.equal(chunks.flatMap((chunk) => reader.push(chunk)).length, 1);
    }
  });

  it("rejects other encodings instead of replacing their bytes", async () => {
    const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");
    const inputs = [
      Buffer.from("SELECT 'é';", "latin1"),
      utf16("SELECT '\ud83d'"),
      utf16("SELECT 12").subarray(0, -1),
      Buffer.from("SELECT 1;", "utf16le"),
    ];
    for (const bytes of inputs) await assert.rejects(read(bytes, 3), { name: "UsageError" });
  });

  it("rejects CR line endings that would turn SQL into a comment", async () => {
    await assert.rejects(read(Buffer.from("DELETE FROM t -- old\rWHERE a;\r"), 3), {
      name: "UsageError",
    });
    assert.equal((await read(Buffer.from("SELECT '--\ra' -- b\r\n-- c\r\n"), 3)).length, 1);
  });

  it("limits the length of an unfinished statement", () => {
    const reader = new StatementReader();
    reader.push("SELECT '");
    reader.push("x".repeat(16 * 2 ** 20));
    assert.throws(() => reader.push("x"), { exit: 10 });
  });
});
