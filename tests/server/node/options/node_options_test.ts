import assert from "node:assert/strict";
import { it } from "node:test";
import { BUILT_IN } from "../../../../src/core/state_machine/store.ts";
import {
  checkNodeOptions,
  resolveListen,
} from "../../../../src/server/node/options/check_options.ts";
import { heartbeatsPerAckOf } from "../../../../src/server/node/options/derived_options.ts";
import type { StartOptions } from "../../../../src/server/node/options/node_options.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import { DEFAULT_SQL_LIMITS } from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { warningsOf } from "../../../client/warnings.ts";

it("followers acknowledge every second heartbeat instead of every heartbeat if three such acknowledgements fit in an election timeout", () => {
  const perAnswer = (heartbeatMs: number, electionTimeoutMs: number): number =>
    heartbeatsPerAckOf({ heartbeatMs, electionTimeoutMs, leaseReads: false });
  assert.deepEqual([perAnswer(100, 600), perAnswer(100, 599)], [2, 1]);
});

it("a node warns about fewer than three heartbeats in an election timeout, and refuses only one", async () => {
  const base = resolveListen({
    nodeId: 1,
    dataPath: "1",
    listen: "localhost:0",
    formation: { kind: "bootstrap" },
  });
  const warningsWith = (electionTimeoutMs: number): Promise<string[]> =>
    warningsOf(() => checkNodeOptions({ ...base, heartbeatMs: 100, electionTimeoutMs }));
  assert.deepEqual(await warningsWith(300), []);
  assert.deepEqual(await warningsWith(299), [
    "raft: electionTimeoutMs 299 with heartbeatMs 100 lets one late heartbeat start an election: " +
    "set electionTimeoutMs to at least 3 times heartbeatMs",
  ]);
  assert.equal((await warningsWith(101)).length, 1);
  await assert.rejects(warningsWith(100), /must be several times the heartbeat interval/);
});

it("a node listens on the given address, or else on its address in the peer list", () => {
  const listenAt = (options: Partial<StartOptions>): unknown =>
    resolveListen({ nodeId: 2, dataPath: "2", formation: { kind: "bootstrap" }, ...options })
      .listen;
  const peers = [{ id: 1, address: "a:1" }, { id: 2, address: "[::1]:2" }];
  const formation = { kind: "peers", peers } as const;
  assert.deepEqual(listenAt({ formation }), { host: "::1", port: 2 });
  assert.deepEqual(listenAt({ formation, listen: "0.0.0.0:2" }), { host: "0.0.0.0", port: 2 });
  assert.deepEqual(listenAt({ listen: "localhost:0" }), { host: "localhost", port: 0 });
  const reason = (options: Partial<StartOptions>): string => {
    try {
      return String(listenAt(options));
    } catch (error) {
      return String(error);
    }
  };
  assert.match(reason({}), /Cannot use listen undefined: expected HOST:PORT, or node 2 in/);
  assert.match(reason({ formation, nodeId: 3 }), /listen undefined: .* node 3 in formation.peers/);
  assert.match(reason({ listen: "7238" }), /Cannot use listen "7238"/);
});

it("a node refuses a SQL store from another copy or an earlier release of the library", () => {
  const stateMachine = new SqlWithKeys(() => assert.fail("unexpected start"), DEFAULT_SQL_LIMITS);
  const options = resolveListen({
    nodeId: 1,
    dataPath: "1",
    listen: "localhost:0",
    formation: { kind: "bootstrap" },
    stateMachine,
  });
  checkNodeOptions(options);
  const { libraryCopy: _, ...earlier } = stateMachine[BUILT_IN];
  for (const parts of [earlier, { ...earlier, libraryCopy: Symbol("library copy") }]) {
    stateMachine[BUILT_IN] = parts;
    assert.throws(() => checkNodeOptions(options), { code: "invalid_request" });
  }
});
