import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../../src/base/assert.ts";
import { InvalidRequestError } from "../../../src/base/errors.ts";
import {
  decodeOpenSession,
  decodeSessionControl,
  encodeOpenSession,
  formatRequestId,
  isSessionCommand,
  makeOpenSessionId,
  makeRequestId,
  makeSessionCommandId,
  parseRequestId,
  readSessionCommandId,
  requestIssueTimeMs,
  SESSION_DISTANCE_MAX,
  SESSION_SEQUENCE_MAX,
} from "../../../src/wire/messages/command_id.ts";
import { requestIdFromText } from "../../../src/client/idempotency_key.ts";
import { fc } from "../../kit/fast_check.ts";

describe("command_id", () => {
  it("round-trips every valid session command id (bug: lost integer precision)", async () => {
    await fc.assert(
      fc.property(
        fc.oneof(fc.maxSafeInteger(), fc.constant(Number.MAX_SAFE_INTEGER)),
        fc.oneof(fc.nat(), fc.maxSafeInteger()),
        fc.oneof(fc.nat(2000), fc.constant(SESSION_DISTANCE_MAX)),
        (number, count, distance) => {
          const session = Math.max(1, Math.abs(number));
          const sequence = 1 + Math.abs(count) % SESSION_SEQUENCE_MAX;
          const lowestUnanswered = Math.max(1, sequence - distance);
          const id = { session, sequence, lowestUnanswered };
          const bytes = makeSessionCommandId(id);
          assert.ok(isSessionCommand(bytes));
          assert.deepEqual(readSessionCommandId(bytes), id);
        },
      ),
    );
  });

  it("uses the documented byte layout", () => {
    const id = { session: 0x0102030405, sequence: 0x0607080910, lowestUnanswered: 0x0607080900 };
    assert.deepEqual(
      [...makeSessionCommandId(id)],
      [0x80, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 0x10, 0, 0, 0x10],
    );
    assert.deepEqual(
      [...makeOpenSessionId(Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8))],
      [0x80, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8],
    );
    assert.deepEqual([...encodeOpenSession(60_000)], [1, 0, 0, 0, 0, 0, 0xea, 0x60]);
  });

  it("rejects ids with impossible numbers", () => {
    const beyond = new Uint8Array(16).fill(0xff);
    assert.equal(readSessionCommandId(beyond), null);
    const id = makeSessionCommandId({ session: 5, sequence: 5, lowestUnanswered: 1 });
    assert.equal(readSessionCommandId(id)?.lowestUnanswered, 1);
    id[15] = 5;
    assert.equal(readSessionCommandId(id), null);
    const control = makeSessionCommandId({ session: 5, sequence: 0, lowestUnanswered: 0 });
    assert.deepEqual(readSessionCommandId(control), {
      session: 5,
      sequence: 0,
      lowestUnanswered: 0,
    });
    control[15] = 1;
    assert.equal(readSessionCommandId(control), null);
  });

  it("decodes only the formats that this version supports", () => {
    for (const timeoutMs of [0, 1, 60_000, 2 ** 40]) {
      assert.equal(decodeOpenSession(encodeOpenSession(timeoutMs)), timeoutMs);
    }
    const newer = encodeOpenSession(1);
    newer[0] = 2;
    assert.equal(decodeOpenSession(newer), null);
    assert.equal(decodeOpenSession(new Uint8Array(0)), null);
    assert.equal(decodeSessionControl(Uint8Array.of(1)), 1);
    assert.equal(decodeSessionControl(Uint8Array.of(3)), null);
    assert.equal(decodeSessionControl(Uint8Array.of(1, 1)), null);
  });

  it("never mistakes a request id for a session command id", async () => {
    assert.ok(!isSessionCommand(makeRequestId(2 ** 47 - 1, new Uint8Array(10).fill(255))));
    assert.throws(() => makeRequestId(2 ** 47, new Uint8Array(10)), /out of range/);
    const session = makeSessionCommandId({ session: 9, sequence: 1, lowestUnanswered: 1 });
    const text = formatRequestId(session);
    assert.equal(parseRequestId(text), null);
    assert.ok(!isSessionCommand(requestIdFromText(text)));
  });
});

const random = Uint8Array.from([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);

describe("request_id", () => {
  it("makeRequestId puts the log time in front, big endian", () => {
    const id = makeRequestId(0x0102030405, random);
    assert.equal(formatRequestId(id), "raft-0001020304050102030405060708090a");
    assert.equal(requestIssueTimeMs(id), 0x0102030405);
  });

  it("the issue time can be read back unchanged from a request id for any time that fits in 47 bits", async () => {
    await fc.assert(fc.property(fc.integer({ min: 1, max: 2 ** 47 - 1 }), (timeMs) => {
      assert.equal(requestIssueTimeMs(makeRequestId(timeMs, random)), timeMs);
    }));
  });

  it("makeRequestId reads its random bytes from a buffer at the given offset, and throws if too few bytes remain", () => {
    const pool = Uint8Array.from([99, 98, ...random, 97]);
    assert.deepEqual(makeRequestId(7, pool, 2), makeRequestId(7, random));
    assert.throws(() => makeRequestId(7, pool, 4), AssertionError);
  });

  it("makeRequestId turns time 0 into 1, because 0 marks a user-chosen id", () => {
    assert.equal(requestIssueTimeMs(makeRequestId(0, random)), 1);
  });

  it("makeRequestId rejects an out-of-range time instead of truncating it (bug: lost integer precision)", () => {
    for (const timeMs of [-1, 0.5, 2 ** 47, Number.MAX_SAFE_INTEGER, Number.NaN]) {
      assert.throws(() => makeRequestId(timeMs, random), AssertionError);
    }
  });

  it("parseRequestId reads what formatRequestId wrote", async () => {
    await fc.assert(fc.property(fc.uint8Array({ minLength: 16, maxLength: 16 }), (id) => {
      // The top bit marks session command ids, which are never printed.
      id[0]! &= 0x7f;
      assert.deepEqual(parseRequestId(formatRequestId(id)), Uint8Array.from(id));
    }));
  });

  it("parseRequestId returns null for any other text", () => {
    const digits = ["", "0".repeat(31), "0".repeat(33), "A".repeat(32), `${"0".repeat(31)}g`];
    const texts = [...digits.map((text) => `raft-${text}`), "0".repeat(32), "raft", ""];
    for (const text of texts) assert.equal(parseRequestId(text), null);
  });

  it("requestIdFromText builds an id from six zero bytes followed by the first ten bytes of the text's SHA-256 digest", () => {
    // The first bytes of the digest of "abc", from FIPS 180-2.
    assert.equal(
      formatRequestId(requestIdFromText("abc")),
      "raft-000000000000ba7816bf8f01cfea4141",
    );
    assert.equal(requestIssueTimeMs(requestIdFromText("abc")), 0);
  });

  it("requestIdFromText rejects empty text and text longer than 128 bytes", () => {
    requestIdFromText("x".repeat(128));
    assert.throws(() => requestIdFromText(""), InvalidRequestError);
    assert.throws(() => requestIdFromText("ä".repeat(65)), InvalidRequestError);
  });

  it("requestIdFromText parses a formatted id and hashes any other text", () => {
    const id = makeRequestId(77, random);
    assert.deepEqual(requestIdFromText(formatRequestId(id)), id);
    const digest = "5d41402abc4b2a76b9719d911017c592";
    assert.equal(requestIssueTimeMs(requestIdFromText(digest)), 0);
  });
});
