import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UNKNOWN_WITNESS, WitnessWatch } from "../../../../src/server/node/status/witness_watch.ts";
import type { NodeId } from "../../../../src/base/types.ts";
import { memberOf, statusOf } from "../../../cli/fake_status.ts";

interface Seen {
  readonly promotions?: NodeId[];
  /** The witness is active if this is set. */
  readonly standsInFor?: NodeId[];
  readonly members?: NodeId[];
  readonly voters?: NodeId[];
  readonly down?: NodeId[];
}

/** Watches witness 3 from leader 1. The returned function runs one check and returns its log. */
function watching(): (seen: Seen) => string[] {
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const configuration = { witness: 3, voters: [], votersOld: [], learners: [] };
  let check = (): void => {};
  let status = {};
  let unreachable: NodeId[] = [];
  const core = { configuration, commitIndex: 0, followers: [{ id: 2, matchIndex: 0 }] };
  const node = {
    clock: { wallMs: () => 0 },
    timers: { setTimer: (next: () => void) => check = next },
    timing: { electionTimeoutMs: 1_000 },
    logger: { info: log, warn: log, error: log },
    driver: () => ({ consensus: { configuration, status: () => core } }),
    status: () => status,
    peers: { readings: [] },
    transport: { isConnected: (id: NodeId) => !unreachable.includes(id) },
  };
  new WitnessWatch(node as unknown as ConstructorParameters<typeof WitnessWatch>[0])
    .scheduleCheck();
  return ({ promotions = [], standsInFor, members = [1, 2, 3], voters = members, down = [] }) => {
    unreachable = down;
    status = statusOf({
      nodeId: 1,
      role: "leader",
      leaderId: 1,
      promotions,
      members: members.map((id) =>
        memberOf(id, { voter: voters.includes(id), reachable: !down.includes(id) })
      ),
      witness: { ...UNKNOWN_WITNESS, id: 3, ...standsInFor && { isCalled: true, standsInFor } },
    }).status!;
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

  const afterOneCopy: Record<string, readonly [Seen, RegExp]> = {
    "all members are back": [{}, /^Redundancy restored/],
    "the witness is down": [{ down: [3] }, /^A second server has all the data again$/],
    "the other server votes but is down": [{ down: [2] }, /^$/],
    "the other server was removed": [{ members: [1, 3], voters: [1], down: [3] }, /^$/],
  };
  for (const [title, [seen, expected]] of Object.entries(afterOneCopy)) {
    it(`logs the actual redundancy if the one-copy alarm ends and ${title}`, () => {
      const check = watching();
      assert.match(check({ promotions: [2], voters: [1], down: [2] }).join(), /^Only one copy/);
      assert.match(check(seen).join(), expected);
    });
  }
});
