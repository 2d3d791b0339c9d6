import assert from "node:assert/strict";
import { test } from "node:test";
import { fromByteString } from "../../../../src/base/text/byte_string.ts";
import {
  type RequestHead,
  RequestReader,
} from "../../../../src/server/gateways/http/http1/request_reader.ts";
import { Meter } from "../../../fuzz/fuzzer.ts";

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

test("a line that arrives byte by byte is not copied again for each byte", () => {
  const value = "v".repeat(4_000);
  const input = fromByteString(`GET / HTTP/1.1\r\nHost: ${value}\r\n\r\n`);
  const reader = new RequestReader();
  const meter = new Meter();
  const parts = [];
  meter.start();
  try {
    for (let at = 0; at < input.length; at += 1) {
      reader.push(input.subarray(at, at + 1));
      parts.push(reader.next());
    }
  } finally {
    meter.stop();
  }
  assert.equal((parts.at(-1) as RequestHead).headers.get("host"), value);
  assert.ok(meter.bytes < 8 * input.length, `allocated ${meter.bytes} bytes`);
});
