/** The readiness of a restarted voter that replays its log. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { CatchUp } from "../../../../src/server/node/status/catch_up.ts";

/** A voter with 100 committed entries, none of them applied, and no contact with a leader. */
function restartedVoter(options: { tls?: object } = {}) {
  const time = { nowMs: 0 };
  const driver = {
    appliedIndex: 0,
    applyLag: { isBehind: true },
    leaderContact: { ageMs: Infinity, stateAgeMs: Infinity },
  };
  const consensus = {
    nodeId: 1,
    commitIndex: 100,
    membership: { hasJoined: true },
    configuration: { voters: [{ id: 1 }, { id: 2 }, { id: 3 }], votersOld: [] },
  };
  const node = {
    options,
    peers: { hasTlsMismatch: false },
    directory: { identity: {} },
    clock: { nowMs: () => time.nowMs },
    timing: { electionTimeoutMs: 1_000 },
    driver: () => ({ ...driver, consensus }),
    init: { isJoining: false },
  };
  const catchUp = new CatchUp(node as unknown as ConstructorParameters<typeof CatchUp>[0]);
  catchUp.start();
  return { catchUp, driver, time, peers: node.peers };
}

describe("CatchUp", () => {
  it("is not ready while committed entries are unapplied, even without a leader", () => {
    const { catchUp, time } = restartedVoter();
    time.nowMs = 60_000;
    assert.equal(catchUp.lacksData, true);
  });

  it("becomes ready without a leader only after three election timeouts, once it has applied all known commits", () => {
    const { catchUp, driver, time } = restartedVoter();
    driver.appliedIndex = 100;
    time.nowMs = 2_999;
    assert.equal(catchUp.lacksData, true);
    time.nowMs = 3_000;
    assert.equal(catchUp.lacksData, false);
  });

  it("is not ready with TLS before its first handshakes, or while they fail and it has no leader", () => {
    const { catchUp, driver, time, peers } = restartedVoter({ tls: {} });
    driver.applyLag.isBehind = false;
    assert.equal(catchUp.lacksData, true);
    time.nowMs = 3_000;
    assert.equal(catchUp.lacksData, false);
    peers.hasTlsMismatch = true;
    assert.equal(catchUp.lacksData, true);
    driver.leaderContact.ageMs = 0;
    assert.equal(catchUp.lacksData, false);
  });

  it("stays ready if load makes it fall behind later", () => {
    const { catchUp, driver } = restartedVoter();
    driver.leaderContact.ageMs = 0;
    driver.applyLag.isBehind = false;
    assert.equal(catchUp.lacksData, false);
    driver.applyLag.isBehind = true;
    assert.equal(catchUp.lacksData, false);
  });
});
