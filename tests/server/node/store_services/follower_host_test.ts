import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { DriverLoop } from "../../../../src/core/driver/driver_loop.ts";
import type { LeaderHost } from "../../../../src/core/state_machine/leader_service.ts";
import { createFollowerHost } from "../../../../src/server/node/store_services/follower_host.ts";

describe("the host of a follower's service", () => {
  it("does not count a silent leader, whose id a learner keeps", () => {
    const hasLeader = (leaderId: number | null, ageMs: number): boolean => {
      const driver = { consensus: { leaderId }, leaderContact: { ageMs } } as DriverLoop;
      const options = { isClosed: () => false, electionTimeoutMs: 1_000 };
      return createFollowerHost({} as LeaderHost, driver, options).hasLeader();
    };
    assert.equal(hasLeader(1, 900), true);
    assert.equal(hasLeader(1, 2_000), false);
    assert.equal(hasLeader(null, 0), false);
  });
});
