import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ByteBuilder } from "../../../src/wire/format/byte_builder.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";

/** A stream that records writes. `isDone` means that it releases the bytes immediately. */
function sink(isDone: boolean, onWrite: () => void = () => {}) {
  const written: Uint8Array[] = [];
  const write = (bytes: Uint8Array): boolean => {
    written.push(bytes);
    onWrite();
    return isDone;
  };
  return { written, write };
}

function send(builder: ByteBuilder, stream: ReturnType<typeof sink>, value: number): Uint8Array {
  builder.append(new Uint8Array(10).fill(value));
  builder.sendTo(stream);
  return stream.written.at(-1)!;
}

describe("A byte builder that sends to a stream", () => {
  it("sends the right bytes for repeated message sizes, whether or not it can reuse its buffer", () => {
    const builder = new ByteBuilder(64);
    const prng = new Prng("sizes");
    for (let value = 1; value < 256; value += 1) {
      const bytes = new Uint8Array(prng.pick([10, 10, 10, 30, 100])).fill(value);
      builder.append(bytes);
      builder.sendTo({
        write(sent) {
          assert.deepEqual(sent, bytes);
          return prng.chance(0.7);
        },
      });
      assert.equal(builder.length, 0);
    }
  });

  it("zeroes and reuses the memory if the stream has released it", () => {
    const builder = new ByteBuilder();
    const stream = sink(true);
    const first = send(builder, stream, 7);
    assert.equal(builder.length, 0);
    assert.equal(builder.reserve(20), 0);
    assert.deepEqual(builder.take(), new Uint8Array(20));
    assert.equal(builder.bytes.buffer, first.buffer);
  });

  it("does not overwrite bytes that the stream still uses", () => {
    const builder = new ByteBuilder();
    const stream = sink(false);
    const first = send(builder, stream, 7);
    send(builder, stream, 8);
    assert.deepEqual(first, new Uint8Array(10).fill(7));
  });

  it("keeps bytes that are appended during the stream's write call", () => {
    const builder = new ByteBuilder();
    let isNested = false;
    const stream = sink(true, () => {
      if (!isNested) builder.append(new Uint8Array([1, 2, 3]));
      isNested = true;
    });
    send(builder, stream, 7);
    assert.deepEqual(builder.take(), new Uint8Array([1, 2, 3]));
  });

  it("releases its buffer after sending if the buffer has grown beyond the normal slab size", () => {
    const builder = new ByteBuilder(16);
    const stream = sink(true);
    builder.append(new Uint8Array(100));
    builder.sendTo(stream);
    assert.equal(builder.bytes.length, 0);
  });
});
