/**
 * Pins how commands and queries are decoded if no normal Cap'n Proto writer would produce their
 * bytes. Any client can get such a command into the log. Every build must decode it the same way,
 * or mixed-version clusters and log replays diverge.
 *
 * The expected values come from version 0.1.0 and must never change. If a test fails after a
 * capnp-ts upgrade, or after a struct in schema/kv.capnp grows, keep decoding the existing commands
 * as before. Only new commands may be decoded differently.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { describe, it } from "node:test";
import { putUint32 } from "../../src/base/bytes.ts";
import { ProtocolError } from "../../src/base/errors.ts";
import { UnknownMemberError } from "../../src/wire/format/message_check.ts";
import { buildFlat, type StructWriter } from "../../src/wire/format/struct_writer.ts";
import { decodeKvCommand, decodeKvQuery } from "../../src/wire/key_value/kv_request_decoder.ts";

/** The decoded message as JSON with bytes in hexadecimal, or "newer" or "invalid" on failure. */
function outcomeOf(decode: (bytes: Uint8Array) => object, bytes: Uint8Array): string {
  try {
    const fields = Object.entries(decode(bytes)).sort(([a], [b]) => a < b ? -1 : 1);
    return JSON.stringify(
      Object.fromEntries(fields),
      (_, value) => value instanceof Uint8Array ? Buffer.from(value).toString("hex") : value,
    );
  } catch (error) {
    if (error instanceof UnknownMemberError) return "newer";
    if (error instanceof ProtocolError) return "invalid";
    throw error;
  }
}

/** Unusual commands, each with a description and its expected decoding. */
const explained = [
  {
    what: "a short lease grant struct from a build without expiring puts",
    words: "0000000002000000 0000050000000000 8813000000000000",
    outcome: { ttlMs: 5000, type: "leaseGrant" },
  },
  {
    what: "an unused out-of-bounds pointer in a short struct",
    words: "0000000001000100 0000050000000000 1a00000000000000",
    outcome: "invalid",
  },
  {
    what: "an unused out-of-bounds pointer in a short condition",
    words: "0000000003000300 0400000000000000 0000000001000000 0000000000000000 0000000000000000 " +
      "0000000000000000 0000000000000100 074c3568a41a3727",
    outcome: "invalid",
  },
  {
    what: "a key that overlaps a short struct, which is zeroed when it is moved",
    words: "0400000001000100 0d00000042000000 0300000000000000 fdffffff0a000000 0000000000000000",
    outcome: {
      condition: { type: "none" },
      key: "00",
      returnPrevious: true,
      type: "put",
      value: "",
    },
  },
  {
    what: "a key that overlaps a short condition, which is moved before the key is read",
    words: "0000000003000300 0000010000000000 0000000000000000 0000000000000000 090000003a000000 " +
      "0000000003000000 0000000000000000 00d000d5f9eea100 0100000000000000 8813000000000000 " +
      "0000000000000000",
    outcome: { condition: { type: "none" }, key: "00000000000000", type: "delete" },
  },
  {
    what: "a TTL that overlaps a short condition, which is moved after the TTL is read",
    words: "0000000003000300 0100040000000000 0300000000000000 0000000000000000 f1ffffff02000000 " +
      "0000000000000000 ecffffff00000100 0000000000000000 0300010000000000",
    outcome: {
      condition: { type: "none" },
      key: "",
      lifetime: { type: "ttl", ttlMs: 3 },
      returnPrevious: true,
      type: "put",
      value: "",
    },
  },
];

/**
 * For each type: how many of {@linkcode strangeMessages} decode, and a SHA-256 prefix over all
 * outcomes. The types are in the order of their union tags.
 */
const SUMMARIES = {
  command: {
    put: "294 8c0d51f97209f0b9",
    delete: "303 0c82c3ca889be9eb",
    deletePrefix: "608 a14a3be3cf89bfd7",
    increment: "600 6dae0752fcdd9194",
    putExpiring: "297 2afae070e5e06ae1",
    leaseGrant: "897 ea69d3f8dd890876",
    leaseKeepAlive: "892 eab91a2725010822",
    leaseRevoke: "883 a35c51aeafc10232",
  },
  query: {
    get: "687 088a98e21a169487",
    list: "515 a9ce265644c6e88d",
    lease: "691 f8932776abb003ad",
    leases: "961 e02d360e93807850",
  },
};

/** Messages with this union tag and pseudo-random pointers. They are the same in every run. */
function* strangeMessages(isQuery: boolean, tag: number): Generator<Uint8Array, void> {
  let seed = tag;
  const below = (bound: number): number => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
    return Math.floor(seed / 4294967296 * bound);
  };
  const size = isQuery ? 2 : 3;
  for (let i = 0; i < 1000; i += 1) {
    const words = 6 + below(12);
    const bytes = new Uint8Array(8 * words);
    const put = (word: number, low: number, high: number): void => {
      putUint32(bytes, 8 * word, low >>> 0);
      putUint32(bytes, 8 * word + 4, high);
    };
    for (let word = 2; word < words; word += 1) {
      if (below(2) === 0) put(word, below(6) + 65536 * below(6), below(8) === 0 ? below(65536) : 0);
    }
    // Half of the structs have the full size from the schema.
    const isFullSize = below(2) === 0;
    const dataWords = isFullSize ? size : 1 + below(size);
    const pointers = isFullSize ? size : below(size + 1);
    put(0, 0, dataWords + 65536 * pointers);
    put(1, isQuery ? tag + 65536 * below(2) : below(2) + 65536 * tag, 0);
    for (let word = 1 + dataWords; word < 1 + dataWords + pointers; word += 1) {
      const distance = 4 * (below(words) - word - 1);
      const kind = below(6);
      if (kind === 0) put(word, 0, 0);
      else if (kind === 1) put(word, distance, below(4) + 65536 * below(2));
      else if (kind === 2) put(word, below(256), below(2));
      else put(word, distance + 1, 8 * below(20) + 2);
    }
    yield bytes;
  }
}

/** A pointer's target: null, a number of bytes, or a condition with its tag and value. */
type Target = null | number | { readonly tag: number; readonly value: null | number };

const TARGETS: readonly Target[] = [
  ...[null, 0, 5],
  ...[0, 1, 2].flatMap((tag) => [null, 0, 5].map((value) => ({ tag, value }))),
];

/** Commands without overlaps, with every combination of targets in used and unused pointers. */
function* orderedCommands(dataWords: number): Generator<Uint8Array, void> {
  for (let tag = 0; tag < Object.keys(SUMMARIES.command).length; tag += 1) {
    for (const first of [null, 0, 5]) {
      for (const targets of TARGETS.flatMap((second) => TARGETS.map((third) => [second, third]))) {
        yield buildFlat({ dataWords, pointers: 3 }, (root) => {
          root.uint16(2, tag);
          root.integer(8, 7);
          for (const [slot, target] of [first, ...targets].entries()) point(root, { slot, target });
        });
      }
    }
  }
}

function point(struct: StructWriter, { slot, target }: { slot: number; target: Target }): void {
  if (target === null) return;
  if (typeof target === "number") return struct.data(slot, new Uint8Array(target).fill(slot + 1));
  const condition = struct.struct(slot, { dataWords: 2, pointers: 1 });
  condition.uint16(0, target.tag);
  point(condition, { slot: 0, target: target.value });
}

/** The number of messages that decode, and a hash of all outcomes. */
function summaryOf(decode: (bytes: Uint8Array) => object, messages: Iterable<Uint8Array>): string {
  const hash = createHash("sha256");
  let read = 0;
  for (const bytes of messages) {
    const outcome = outcomeOf(decode, bytes);
    if (outcome.startsWith("{")) read += 1;
    hash.update(`${outcome}\n`);
  }
  return `${read} ${hash.digest("hex").slice(0, 16)}`;
}

describe("commands and queries with unusual encodings", () => {
  for (const { what, words, outcome } of explained) {
    it(`decode as in 0.1.0: ${what}`, () => {
      const bytes = Uint8Array.from(Buffer.from(words.replaceAll(" ", ""), "hex"));
      const expected = typeof outcome === "string" ? outcome : JSON.stringify(outcome);
      assert.equal(outcomeOf(decodeKvCommand, bytes), expected);
    });
  }

  for (const kind of ["command", "query"] as const) {
    it(`decode as in 0.1.0: every ${kind} type with random pointers`, () => {
      const found = Object.keys(SUMMARIES[kind]).map((type, tag) => {
        const decode = kind === "query" ? decodeKvQuery : decodeKvCommand;
        return [type, summaryOf(decode, strangeMessages(kind === "query", tag))];
      });
      assert.deepEqual(Object.fromEntries(found), SUMMARIES[kind]);
    });
  }

  it("commands with non-overlapping pointer targets, which bypass capnp-ts, decode to the same values as in release 0.1.0", () => {
    for (const dataWords of [2, 3]) {
      assert.equal(summaryOf(decodeKvCommand, orderedCommands(dataWords)), "2700 6883fadae345b386");
    }
  });
});
