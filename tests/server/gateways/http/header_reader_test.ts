import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HeaderReader } from "../../../../src/server/gateways/http/http2/header_reader.ts";
import { Http2Error } from "../../../../src/server/gateways/http/http2/http2_error.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { HeaderPacker } from "./header_packer.ts";
import { RequestReader } from "../../../../src/server/gateways/http/http2/request_reader.ts";
import type { Headers } from "./http2_peer.ts";

function bytesOfHex(hex: string): Uint8Array {
  return Uint8Array.from(
    hex.replaceAll(" ", "").match(/../g) ?? [],
    (byte) => Number.parseInt(byte, 16),
  );
}

function read(reader: HeaderReader, bytes: Uint8Array): string[] {
  return reader.read(bytes, 0, bytes.length).fields.map(({ name, value }) => `${name}: ${value}`);
}

const first = [":method: GET", ":scheme: http", ":path: /", ":authority: www.example.com"];
const requests = [
  first,
  [...first, "cache-control: no-cache"],
  [
    ...[":method: GET", ":scheme: https", ":path: /index.html", ":authority: www.example.com"],
    "custom-key: custom-value",
  ],
];

describe("HeaderReader", () => {
  it("reads the requests of RFC 7541, C.3 and C.4", () => {
    const plain = [
      "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
      "8286 84be 5808 6e6f 2d63 6163 6865",
      "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
    ];
    const huffman = [
      "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
      "8286 84be 5886 a8eb 1064 9cbf",
      "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
    ];
    for (const blocks of [plain, huffman]) {
      const reader = new HeaderReader();
      assert.deepEqual(blocks.map((block) => read(reader, bytesOfHex(block))), requests);
    }
  });

  it("reads single fields of RFC 7541, C.2", () => {
    const blocks = {
      "400a 6375 7374 6f6d 2d6b 6579 0d63 7573 746f 6d2d 6865 6164 6572":
        "custom-key: custom-header",
      "040c 2f73 616d 706c 652f 7061 7468": ":path: /sample/path",
      "1008 7061 7373 776f 7264 0673 6563 7265 74": "password: secret",
      "82": ":method: GET",
    };
    for (const [block, field] of Object.entries(blocks)) {
      assert.deepEqual(read(new HeaderReader(), bytesOfHex(block)), [field]);
    }
  });

  it("decodes random representations and table size updates", () => {
    const prng = new Prng("headers");
    for (let connection = 0; connection < 60; connection += 1) {
      const reader = new HeaderReader();
      const packer = new HeaderPacker(prng);
      for (let block = 0; block < 40; block += 1) {
        const headers: Headers = Array.from({ length: prng.range(0, 6) }, () => packer.draw());
        const bytes = packer.pack(headers);
        assert.deepEqual(read(reader, bytes), headers.map(([name, value]) => `${name}: ${value}`));
      }
    }
  });

  it("rejects malformed header blocks", () => {
    const blocks = {
      "80": /no index 0/,
      "be": /no index 62/,
      "3fe21f": /4097 bytes/,
      // This refers to the oldest of three fields, but the table holds only two.
      "3f25 4001610162 4001610162 4001610162 c0": /no index 64/,
      "8220": /0 bytes is not allowed here/,
      "ff8080808001": /too long/,
      "ff80": /past the end of the header block/,
      "400161": /past the end of the header block/,
      "40016102": /past the end of the header block/,
      // These Huffman strings end with zero padding, a full byte of padding, and EOS.
      "400161811e": /string is incomplete/,
      "4001618207ff": /string is incomplete/,
      "40016184ffffffff": /string is incomplete/,
    };
    for (const [block, reason] of Object.entries(blocks)) {
      assert.throws(() => read(new HeaderReader(), bytesOfHex(block)), (error: Error) => {
        assert.match(error.message, reason, block);
        return error instanceof Http2Error && error.code === 9;
      });
    }
  });
});

describe("RequestReader", () => {
  it("does not reuse a cached header block after the dynamic table changes", () => {
    const reader = new RequestReader();
    const valueOf = (hex: string) => {
      const block = bytesOfHex(hex);
      return reader.read(block, 0, block.length).headers.fields.at(-1)!.value;
    };
    const values = ["4001780131", "be", "be", "4001780132", "be", "4001780133", "be"].map(valueOf);
    assert.deepEqual(values, ["1", "1", "1", "2", "2", "3", "3"]);
  });
});
