/** Tests which certificate errors stop a node that has reached no peer. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UntrustedPeers } from "../../../../src/server/node/cluster/untrusted_peers.ts";
import type { ReasonCode } from "../../../../src/base/reason_codes.ts";
import { NetworkError } from "../../../../src/base/runtime/runtime.ts";

describe("UntrustedPeers", () => {
  it("stops a node if its peers' certificate check fails because of an untrusted CA, but not because of validity dates", () => {
    for (const isForming of [true, false]) {
      const ends = (reasonCode?: ReasonCode): boolean => {
        const error = new NetworkError("ETLSCERTIFICATE", "refused", { reasonCode });
        return new UntrustedPeers(1).onDialFailed(2, error, { ids: [2], isForming }) !== null;
      };
      const dates = [
        "certificate_not_yet_valid",
        "certificate_expired",
        "authority_expired",
      ] as const;
      assert.deepEqual(dates.map(ends), [false, false, false]);
      assert.equal(ends("untrusted_authority"), true);
      assert.equal(ends(), isForming);
    }
  });
});
