import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { witnessFromStatuses } from "../../../src/client/administration/witness_view.ts";
import { UNKNOWN_WITNESS } from "../../../src/server/node/status/witness_watch.ts";

describe("witnessFromStatuses", () => {
  it("ignores the outdated status of a server that does not know yet that it was demoted", () => {
    // Node 1 holds the only copy of the data and is down.
    const members = (voters: number[]) =>
      [1, 2, 3].map((id) => ({ id, voter: voters.includes(id), reachable: id !== 1 }));
    const both = { term: 3, drained: [], witness: { ...UNKNOWN_WITNESS, id: 3 } };
    const behind = { commitIndex: 8, members: members([1, 2, 3]), promotions: [] };
    const newer = { commitIndex: 72, members: members([1]), promotions: [2] };
    const { state, risks, alarms } = witnessFromStatuses([
      { nodeId: 2, role: "candidate", ...both, ...behind },
      { nodeId: 3, role: "learner", ...both, ...newer },
    ])!;
    assert.deepEqual([state, risks, alarms.map(({ name }) => name)], ["no_vote", [], ["one_copy"]]);
  });
});
