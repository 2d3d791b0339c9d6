/** Reading CSV files in the forms that spreadsheets save. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { notTextError } from "../../../../../src/cli/commands/sql/csv/csv_errors.ts";
import { type CsvOptions, CsvReader } from "../../../../../src/cli/commands/sql/csv/csv_reader.ts";
import { decodeChunks } from "../../../../../src/cli/decode_chunks.ts";

async function read(input: string | Uint8Array, options: CsvOptions & { encoding?: string } = {}) {
  async function* chunks() {
    for (const byte of Buffer.from(input)) yield Uint8Array.of(byte);
  }
  const reader = new CsvReader(options);
  const rows: unknown[] = [];
  const texts = decodeChunks(chunks(), { ...options, refuse: notTextError });
  await reader.read(texts, ({ fields }) => rows.push(fields));
  return [reader.names, ...rows];
}

describe("CsvReader", () => {
  it("reads the same rows with every delimiter, line ending and Unicode encoding", async () => {
    const expected = [["a", "b", "c"], ['é"😀,;\r\n', null, ""], ["", { blob: "x'00'" }, "x'00'"]];
    for (const delimiter of ",;\t") {
      for (const ending of ["\n", "\r\n", "\r"]) {
        const text = ["\ufeff", "a|b|c", '"é""😀,;\r\n"||""', "", "||", `""|x'00'|"x'00'"`]
          .join(ending).replaceAll("|", delimiter);
        const utf16 = Buffer.from(text, "utf16le");
        for (const input of [text, utf16, Buffer.from(utf16).swap16()]) {
          assert.deepEqual(await read(input), expected);
        }
      }
    }
  });

  it("names the line of a bad or ambiguous row", async () => {
    const start = 'a,b\r\n1,"x\r\ny"\r\n\r\n';
    for (const row of ["1", "1,2,3", '1,"2\n3,4', '1, "2"', '"1,"2,3', "a,b", "1,é", "1,\0"]) {
      await assert.rejects(read(Buffer.from(start + row, "latin1")), { message: /^line 5:/ }, row);
    }
    for (const text of ["\na;b,c\n1;2,3", "\na|b", "Title\na;b"]) {
      await assert.rejects(read(text), { message: /^line 2:/ }, text);
    }
  });

  it("needs no options for the unquoted punctuation of spreadsheets", async () => {
    assert.deepEqual(await read("a;b, c\n1;2,5\n3;4"), [["a", "b, c"], ["1", "2,5"], ["3", "4"]]);
    assert.deepEqual(await read('a\tb\n5" disk\t""'), [["a", "b"], ['5" disk', ""]]);
    await assert.rejects(read('a\tb\n"x\t1\n"y"\t2'), { message: /^line 2:/ });
  });

  it("keeps bare quotes as they are written", async () => {
    for (
      const text of ['5"', '1/2" x 3" screw', '"Heroes" (live)', '""Hi"" there', '"a ""b""" c']
    ) {
      for (const delimiter of ",;\t") {
        const file = `${text}|b\n${text}|"x|y"\n|${text}`.replaceAll("|", delimiter);
        assert.deepEqual(await read(file), [[text, "b"], [text, `x${delimiter}y`], [null, text]]);
      }
    }
    assert.deepEqual(await read('w";h"\n1,5;2'), [['w"', 'h"'], ["1,5", "2"]]);
    for (const row of ['"x" ,1', '"x \\"y\\"",1', ' "x,y"']) {
      await assert.rejects(read(`a,b\n${row}`), { message: /^line 2:/ }, row);
    }
  });

  it("needs an option if quotes may join rows", async () => {
    const header = ["a", "b"];
    const file = 'a\tb\n1\t"x\n2\ty"\n';
    const commas = file.replaceAll("\t", ",");
    for (const text of [file, file.replace("x", "x\n"), '\na\t"b\n1\t2"', `${commas}3,5"`]) {
      await assert.rejects(read(text), { message: /^line 2:/ }, text);
    }
    assert.deepEqual(await read(file, { quotes: "csv" }), [header, ["1", "x\n2\ty"]]);
    assert.deepEqual(await read(file, { quotes: "literal" }), [header, ["1", '"x'], ["2", 'y"']]);
    assert.deepEqual(await read(commas), [header, ["1", "x\n2,y"]]);
    assert.deepEqual(await read('a\tb\n1\t"x\ny"'), [header, ["1", "x\ny"]]);
    assert.deepEqual(await read('a\n"x\ny"', { delimiter: "\t" }), [["a"], ["x\ny"]]);
  });

  it("follows the options that resolve an ambiguity", async () => {
    assert.deepEqual(await read("a;b,c", { delimiter: ";" }), [["a", "b,c"]]);
    assert.deepEqual(await read("sep=;\na;b,c"), [["a", "b,c"]]);
    assert.deepEqual(await read('"x\n1', { skip: 1, columns: ["a"] }), [["a"], ["1"]]);
    assert.deepEqual(await read("a\n\n1\n", { keepEmptyRows: true }), [["a"], [null], ["1"]]);
    assert.deepEqual(await read(Uint8Array.of(0x80, 0xe9), { encoding: "windows-1252" }), [["€é"]]);
  });
});
