import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftStatus } from "../../../../src/core/driver/requests/requests.ts";
import { UNKNOWN_WITNESS, WitnessWatch } from "../../../../src/server/node/status/witness_watch.ts";
import type { ThisNode } from "../../../../src/server/node/this_node.ts";
import type { NodeId } from "../../../../src/base/types.ts";

/** Watches witness 3 from leader 1. The returned function runs one check and returns its log. */
function watching(): (seen: { promotions: NodeId[]; standsInFor: NodeId[] }) => string[] {
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const configuration = { witness: 3, voters: [], votersOld: [], learners: [] };
  let check = (): void => {};
  let status = {};
  const node = {
    clock: { wallMs: () => 0, setTimer: (next: () => void) => check = next },
    timing: { electionTimeoutMs: 1_000 },
    logger: { info: log, warn: log, error: log },
    running: { consensus: { configuration, status: () => ({ configuration, commitIndex: 0 }) } },
  };
  const parts = { status: () => status as RaftStatus, peers: () => [] };
  new WitnessWatch(node as unknown as ThisNode, parts).follow();
  return ({ promotions, standsInFor }) => {
    status = {
      nodeId: 1,
      role: "leader",
      term: 1,
      promotions,
      drained: [],
      members: [1, 2, 3].map((id) => ({ id, voter: true, reachable: true })),
      witness: { ...UNKNOWN_WITNESS, id: 3, isCalled: true, standsInFor },
    };
    check();
    return lines.splice(0);
  };
}

describe("WitnessWatch", () => {
  it("does not report a demoted server as caught up during joint consensus", () => {
    const check = watching();
    check({ promotions: [], standsInFor: [2] });
    assert.deepEqual(check({ promotions: [2], standsInFor: [] }), [
      "A server that missed writes loses its vote until it catches up, so the witness no " +
      "longer acknowledges writes in its place",
    ]);
    assert.deepEqual(check({ promotions: [], standsInFor: [] }), [
      "A server has caught up and is a voter again",
    ]);
  });
});
