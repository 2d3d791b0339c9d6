/** Which refusals of a certificate end a node that has reached nobody. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UntrustedPeers } from "../../../src/node/cluster/untrusted_peers.ts";
import { NetworkError } from "../../../src/runtime/runtime.ts";
import {
  CLOCK_QUESTION,
  EXPIRED_AT,
  EXPIRED_AUTHORITY,
  UNTRUSTED_AUTHORITY,
} from "../../../src/runtime/tls_words.ts";

describe("UntrustedPeers", () => {
  it("ends a node for a foreign authority, and none for dates, also where it forms", () => {
    for (const isForming of [true, false]) {
      const ends = (reason: string): boolean => {
        const error = new NetworkError("ETLSCERTIFICATE", reason);
        return new UntrustedPeers(1).failed(2, error, { ids: [2], isForming }) !== null;
      };
      const reasons = [UNTRUSTED_AUTHORITY, CLOCK_QUESTION, EXPIRED_AT, EXPIRED_AUTHORITY];
      assert.deepEqual(reasons.map(ends), [true, false, false, false]);
      assert.equal(ends("is refused (CERT_NOT_YET_VALID)"), false);
    }
  });
});
