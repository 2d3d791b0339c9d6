import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { revocationDigest } from "../../../../src/wire/security/revocation_digest.ts";
import { checkRevocations } from "../../../../src/cli/commands/doctor/revocation_checks.ts";

/** Each letter is an id. Null stands for a node without support for revocation. */
function statusOf(lists: readonly (string | null)[], own = ""): string | undefined {
  const statuses = lists.map((list, position) => ({
    nodeId: position + 1,
    revocations: list === null
      ? undefined
      : { count: list.length, digest: revocationDigest(new Set(list)) },
  }));
  return checkRevocations(statuses, new Set(own))[0]?.status;
}

describe("checkRevocations", () => {
  it("reports a problem if the nodes have different revocation lists", () => {
    for (const other of ["", "a", "ac", null]) assert.equal(statusOf(["ab", other]), "problem");
    assert.equal(statusOf(["ab", "ba"]), "ok");
    assert.equal(statusOf(["", null]), undefined);
  });

  it("warns if the client's revocation list differs from that of all nodes", () => {
    for (const list of ["", "a", null]) assert.equal(statusOf([list, list], "ab"), "warning");
    assert.equal(statusOf(["ab", "ab"], "ba"), "ok");
  });
});
