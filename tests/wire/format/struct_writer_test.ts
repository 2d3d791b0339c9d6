/** StructWriter must produce the same bytes as capnp-ts does for the same sequence of calls. */
import { Message } from "capnp-ts";
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  clientChangeMembershipLayout,
  clientErrorAnswerLayout,
  clientMemberChangeLayout,
} from "../../../src/wire/format/generated/layouts.ts";
import { buildFlat, buildFramed } from "../../../src/wire/format/struct_writer.ts";
import {
  ChangeMembership,
  ErrorAnswer,
} from "../../../examples/protocol_client/generated/client.ts";

const addresses = ["", "127.0.0.1:7238", "näher:1", "x".repeat(3000)];

describe("StructWriter", () => {
  it("writes texts and numbers as capnp-ts does", () => {
    const message = new Message();
    const root = message.initRoot(ErrorAnswer);
    root.setCode(7);
    root.setLeaderId(2n ** 53n - 1n);
    root.setMessage("Not now");
    const why = root.initWhy(addresses.length);
    for (const [i, address] of addresses.entries()) why.set(i, address);
    root.initFix(0);
    const written = buildFramed(clientErrorAnswerLayout, (struct) => {
      struct.uint16(0, 7);
      struct.integer(8, 2 ** 53 - 1);
      struct.text(0, "Not now");
      struct.texts(2, addresses);
      struct.texts(3, []);
    });
    assert.deepEqual(written, new Uint8Array(message.toArrayBuffer()));
  });

  it("writes structs in lists, bytes and bits as capnp-ts does", () => {
    const message = new Message();
    const root = message.initRoot(ChangeMembership);
    const changes = root.initChanges(addresses.length);
    for (const [i, address] of addresses.entries()) {
      const change = changes.get(i);
      change.setId(BigInt(i));
      change.setAddress(address);
      change.initInstanceId(i).copyBuffer(new Uint8Array(i).fill(i));
    }
    root.setForce(true);
    const written = buildFlat(clientChangeMembershipLayout, (struct) => {
      const list = { size: clientMemberChangeLayout, values: addresses };
      let i = 0;
      struct.structs(0, list, (change, address) => {
        change.integer(8, i);
        change.text(0, address);
        change.data(1, new Uint8Array(i).fill(i));
        i++;
      });
      struct.bool(0, true);
    });
    assert.deepEqual(written, new Uint8Array(message.toArrayBuffer()).subarray(8));
  });

  it("reuses the previous buffer for a long message and leaves no stale bytes", () => {
    const long = (characters: number): Uint8Array =>
      buildFlat(clientErrorAnswerLayout, (struct) => {
        struct.texts(2, Array.from({ length: 1_000 }, () => "x".repeat(characters)));
      });
    // The second message has text where the first has zero padding, so stale bytes would show.
    const first = long(994);
    long(1007);
    let allocatedBytes = 0;
    const { Uint8Array: Bytes } = globalThis;
    globalThis.Uint8Array = new Proxy(Bytes, {
      construct: (type, words: [number]) => {
        allocatedBytes += words[0];
        return new type(...words);
      },
    });
    try {
      assert.deepEqual(long(994), first);
    } finally {
      globalThis.Uint8Array = Bytes;
    }
    assert.ok(allocatedBytes < 1024, `${allocatedBytes} bytes`);
  });

  it("rejects integers that a message cannot hold", () => {
    for (const value of [-1, 0.5, 2 ** 53, NaN]) {
      const fill = () => buildFlat(clientErrorAnswerLayout, (struct) => struct.integer(8, value));
      assert.throws(fill, /is not an integer from 0 to 2\^53 − 1/);
    }
  });
});
