import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { NodeId } from "../../../../src/base/types.ts";
import type { DriverOptions } from "../../../../src/core/driver/driver_options.ts";
import { SpaceAdmission } from "../../../../src/core/driver/space/space_admission.ts";
import { configurationWith } from "../../../kit/configurations.ts";

const VOTERS = [1, 2, 3].map((id) => ({ id, address: `n${id}:7238`, instanceId: `${id}` }));

/** Returns whether node 1, a leader with enough space, restricts writes. */
function isRestricted(followers: { overdrawn: NodeId[]; rejecting: NodeId[] }): boolean {
  const options = {
    consensus: { nodeId: 1, isLeader: true, configuration: configurationWith(VOTERS) },
    transport: { stateOf: (id: NodeId) => ({ isOverdrawn: followers.overdrawn.includes(id) }) },
  } as unknown as DriverOptions;
  const diskSpace = { isOverdrawn: false, isShortageBrief: false, isReleasingScratch: false };
  const admission = new SpaceAdmission(options, diskSpace, new Set(followers.rejecting));
  admission.update();
  return admission.isRestricted;
}

describe("SpaceAdmission with a follower that rejects the leader's snapshot", () => {
  it("restricts writes if the other follower is overdrawn", () => {
    assert.equal(isRestricted({ overdrawn: [2], rejecting: [] }), false);
    assert.equal(isRestricted({ overdrawn: [2], rejecting: [3] }), true);
  });

  it("admits all writes if the other follower has space", () => {
    assert.equal(isRestricted({ overdrawn: [3], rejecting: [3] }), false);
  });

  it("reports no lack of space if no voter is overdrawn", () => {
    assert.equal(isRestricted({ overdrawn: [], rejecting: [2, 3] }), false);
  });
});
