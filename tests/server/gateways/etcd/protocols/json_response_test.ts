import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { MemoryBudgets } from "../../../../../src/base/runtime/memory_budgets.ts";
import { UnsentResponses } from "../../../../../src/core/driver/unsent_responses.ts";
import { RangeResponse } from "../../../../../src/wire/etcd/key_value_messages.ts";
import { encodeMessage } from "../../../../../src/wire/protobuf/binary.ts";
import { EncodedItems } from "../../../../../src/wire/protobuf/encoded_items.ts";
import { toJson } from "../../../../../src/wire/protobuf/json.ts";
import type { EtcdNode } from "../../../../../src/server/gateways/etcd/cluster/etcd_node.ts";
import { GRPC_STATUS } from "../../../../../src/server/gateways/etcd/etcd_error.ts";
import {
  encodeResponse,
  encodeResultLine,
} from "../../../../../src/server/gateways/etcd/protocols/json_response.ts";
import { DriverClock } from "../../../../core/driver/driver_world.ts";
import { ManualMemory, MIB } from "../../../../kit/manual_memory.ts";

const entryOf = (bytes: number) => ({
  key: Buffer.from("key"),
  value: Uint8Array.from({ length: bytes }, (_, at) => at % 251),
});

/** A node of 32 MiB, whose clients have `unsentBytes` left to read. */
function smallNode(unsentBytes = 0, { hasMemory = true } = {}) {
  const clock = new DriverClock();
  const budgets = new MemoryBudgets(clock, new ManualMemory(32 * MIB));
  const buffers = {
    measure: () => unsentBytes,
    onResponse: () => {},
    fitsInMemory: () => hasMemory,
  };
  const responses = new UnsentResponses(clock, budgets, buffers);
  responses.add(unsentBytes);
  const encode = async (value: object, mayRefuse = true) => {
    const node = { clock, responses } as unknown as EtcdNode;
    const encoding = encodeResponse(node, { type: RangeResponse, value, mayRefuse });
    return (await Promise.all([encoding, clock.runUntilIdle()]))[0];
  };
  return { responses, encode };
}

describe("A JSON response of the etcd API", () => {
  it("has the same text in small chunks, even if one value is large", async () => {
    const pages = [[0, 1, 2], [], [49_151, 49_152, 49_153], [5, MIB + 1]]
      .map((sizes) => sizes.map(entryOf));
    const whole = { kvs: pages.flat(), count: 8 };
    const kvs = new EncodedItems(pages.map((kvs) => encodeMessage(RangeResponse, { kvs })));
    const text = JSON.stringify(toJson(RangeResponse, whole));
    const cases = [
      [await smallNode().encode(whole), text],
      [await smallNode().encode({ ...whole, kvs }), text],
      [encodeResultLine(RangeResponse, whole), `{"result":${text}}\n`],
    ] as const;
    for (const [chunks, expected] of cases) {
      assert.ok(Buffer.concat(chunks).toString() === expected, "the text differs");
      assert.ok(chunks.every(({ length }) => length < MIB / 2), "a chunk is large");
    }
  });

  it("makes other reads wait while it is being encoded", async () => {
    const { responses, encode } = smallNode();
    const encoding = encode({ kvs: [entryOf(2 * MIB)] });
    assert.equal(responses.hasRoom("unsentReads"), false);
    await encoding;
    assert.deepEqual([responses.hasRoom("unsentReads"), responses.heldBytes], [true, 0]);
  });

  it("is refused if its copies do not fit into the memory", async () => {
    const encoding = smallNode(0, { hasMemory: false }).encode({ kvs: [entryOf(MIB)] });
    await assert.rejects(encoding, { status: GRPC_STATUS.resourceExhausted });
  });

  it("is refused beside too many unread responses, unless it is small or reports a write", async () => {
    const { encode } = smallNode(9 * MIB);
    const large = { kvs: [entryOf(MIB)] };
    await assert.rejects(encode(large), { status: GRPC_STATUS.resourceExhausted });
    assert.equal((await encode({ kvs: [entryOf(100)] })).length, 1);
    assert.ok((await encode(large, false)).length > 1);
  });
});
