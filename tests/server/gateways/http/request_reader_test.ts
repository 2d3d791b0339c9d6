import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString } from "../../../../src/core/state_machine/byte_string.ts";
import { RequestReader } from "../../../../src/server/gateways/http/http1/request_reader.ts";

function parse(reader: RequestReader, lines: string) {
  reader.push(fromByteString(`GET / HTTP/1.1\r\nHost: a\r\n${lines}\r\n`));
  return [reader.next(), reader.next()];
}

test("the headers of a request do not depend on the previous request", () => {
  const all = ["", "A: 1\r\n", "A: 2\r\n", "B: 1\r\n", "A: 11\r\n", "A: 1\r\nA: 1\r\n"];
  all.push("A: \xc3\xa9\r\n", "A: \xe9\r\n");
  const reader = new RequestReader();
  for (const previous of all) {
    for (const lines of all) {
      parse(reader, previous);
      assert.deepEqual(parse(reader, lines), parse(new RequestReader(), lines));
    }
  }
});
