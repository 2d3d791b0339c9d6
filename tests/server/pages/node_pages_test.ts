import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { NodePages } from "../../../src/server/pages/node_pages.ts";
import { PageGuard } from "../../../src/server/pages/page_guard.ts";
import type { NodeReadings } from "../../../src/core/driver/node_readings.ts";
import { UNKNOWN_WITNESS } from "../../../src/server/node/status/witness_watch.ts";
import { memberOf } from "../../cli/fake_status.ts";
import {
  nodeReadings as readingsWithOneDown,
  raftReadings,
} from "../observability/fake_readings.ts";
import { sampleOf } from "../observability/prometheus_text.ts";

/** The readings of the leader of three connected nodes. */
function nodeReadings(fields: Parameters<typeof readingsWithOneDown>[0] = {}): NodeReadings {
  const members = [1, 2, 3].map((id) => memberOf(id));
  return readingsWithOneDown({ ...fields, status: { members, ...fields.status } });
}

function pagesOf(readings: NodeReadings | null): NodePages {
  const usage = () => ({ residentBytes: 1, cpuSeconds: 1 });
  return new NodePages({ readings: () => readings, usage });
}

async function healthOf(readings: NodeReadings | null): Promise<[number, string, string[]]> {
  const { status, body } = await pagesOf(readings).respond("/health");
  const health = JSON.parse(body);
  return [status, health.status, health.reasons];
}

describe("NodePages", () => {
  it("hides the application's error texts from the public routes", async () => {
    const pages = pagesOf(nodeReadings({
      status: {
        stuck: [{ nodeId: 1, index: 7, reason: "a secret", passed: [] }],
        alarms: [{ nodeId: 1, index: 7, message: "Node 1 is stuck. a secret" }],
        notes: ["secret input", "a backup is late: secret state"],
        warnings: ["secret field"],
        noteCodes: ["migration_failed", "backup_late", "field_missing"],
      },
    }));
    for (const path of ["/status", "/health"]) {
      const { body } = await pages.respond(path);
      assert.match(body, /migration_failed/);
      assert.doesNotMatch(body, /secret/);
    }
  });

  it("shows an error text in /events to the token only with the option data", async () => {
    const token = "a-token-of-many-characters";
    const details = JSON.stringify({ stuck: true, index: 7, reason: "secret" });
    for (const data of [false, true]) {
      const { body } = await new NodePages({
        guard: new PageGuard(() => Promise.resolve(new TextEncoder().encode(token)), { data }),
        events: () =>
          Promise.resolve([{ number: 1, ageMs: 0, name: "alarm", message: "", details }]),
        readings: () => nodeReadings({ keys: null }),
        usage: () => null,
      }).respond("/events", { authorization: `Bearer ${token}` });
      assert.equal(body.includes("secret"), data);
    }
  });

  it("returns 200 from /health while the node serves, and lists any problems", async () => {
    assert.deepEqual(await healthOf(nodeReadings()), [200, "healthy", []]);
    const notes = ["no room for more of the log"];
    const full = nodeReadings({ status: { notes }, raft: raftReadings({ isFull: true }) });
    assert.deepEqual(await healthOf(full), [200, "degraded", [`node 1: ${notes[0]}`]]);
  });

  it("returns 503 from /health while the node cannot serve clients", async () => {
    const alarms = [{ nodeId: 1, index: 7, message: "the state of node 1 differs" }];
    const deviates = nodeReadings({ status: { alarms }, raft: raftReadings({ deviates: true }) });
    assert.deepEqual(await healthOf(deviates), [503, "degraded", ["the state of node 1 differs"]]);
    const restoring = nodeReadings({ raft: raftReadings({ isRestoring: true }) });
    assert.deepEqual((await healthOf(restoring)).slice(0, 2), [503, "degraded"]);
    const leaderless = nodeReadings({ status: { role: "follower", leaderId: 0 } });
    assert.deepEqual(await healthOf(leaderless), [503, "no_quorum", ["no leader"]]);
    const forming = nodeReadings({
      status: { role: "follower", leaderId: 0, notes: ["waits for 2"] },
      raft: null,
    });
    const reasons = ["no leader", "node 1: waits for 2"];
    assert.deepEqual(await healthOf(forming), [503, "no_quorum", reasons]);
  });

  const witness = { ...UNKNOWN_WITNESS, id: 3 };

  it("on a healthy witness, returns 503 from /health because a witness serves no clients, but 200 from /readyz", async () => {
    const members = [1, 2, 3].map((id) => memberOf(id));
    const readings = nodeReadings({ status: { nodeId: 3, role: "follower", members, witness } });
    const reasons = ["this node is a witness and does not serve clients"];
    assert.deepEqual(await healthOf(readings), [503, "healthy", reasons]);
    assert.equal((await pagesOf(readings).respond("/readyz")).status, 200);
  });

  it("warns in /health that the witness is unreachable, and adds that one server failure would stop writes only if that is true", async () => {
    const unreachable = "witness 3 at 127.0.0.1:7258 is unreachable";
    const reasons = [
      "the witness is unreachable: if a server fails, writes become unavailable",
      unreachable,
    ];
    const readings = readingsWithOneDown({ status: { witness } });
    assert.deepEqual(await healthOf(readings), [200, "degraded", reasons]);
    // With four servers, the cluster still tolerates the failure of one.
    const members = [1, 2, 3, 4, 5].map((id) => memberOf(id, { reachable: id !== 3 }));
    const ofFive = await healthOf(nodeReadings({ status: { witness, members } }));
    assert.deepEqual(ofFive[2], ["the witness is unreachable", unreachable]);
  });

  it("reports no lag for an idle witness on the leader, and reports the witness's state as unknown on a follower", async () => {
    const members = [1, 2, 3].map((id) => memberOf(id, { matchIndex: 90 }));
    const reported = async (role: "leader" | "follower"): Promise<unknown[]> => {
      const pages = pagesOf(nodeReadings({ status: { role, members, witness } }));
      const status = JSON.parse((await pages.respond("/status")).body);
      return [status.witness.state, status.members[1].lag, status.members[2].lag];
    };
    assert.deepEqual(await reported("leader"), ["at_rest", 10, 0]);
    assert.deepEqual(await reported("follower"), ["unknown", null, null]);
  });

  it("passes /readyz even without a leader, and passes /livez from the node's start until it stops", async () => {
    const probe = (pages: NodePages): Promise<number[]> =>
      Promise.all(["/readyz", "/livez"].map(async (path) => (await pages.respond(path)).status));
    const forming = nodeReadings({ status: { leaderId: 0 }, raft: null });
    assert.deepEqual(await probe(pagesOf(null)), [503, 200]);
    assert.deepEqual(await probe(pagesOf(forming)), [200, 200]);
    const stuck = nodeReadings({ raft: raftReadings({ isStuck: true }) });
    assert.deepEqual(await probe(pagesOf(stuck)), [503, 200]);
    const diverged = nodeReadings({ raft: raftReadings({ deviates: true }) });
    assert.deepEqual(await probe(pagesOf(diverged)), [503, 200]);
    const stopped = { readings: () => forming, usage: () => null, hasStopped: () => true };
    assert.deepEqual(await probe(new NodePages(stopped)), [503, 503]);
  });

  it("returns 503 while the node is starting", async () => {
    assert.deepEqual((await healthOf(null)).slice(0, 2), [503, "unknown"]);
    for (const path of ["/metrics", "/status"]) {
      assert.equal((await pagesOf(null).respond(path)).status, 503, path);
    }
  });

  it("returns 404 with a list of pages for an unknown path", async () => {
    const { status, body } = await pagesOf(nodeReadings()).respond("/secret");
    assert.equal(status, 404);
    assert.match(body, /\/metrics.*\/health.*\/status/);
  });

  it("serves the current metrics", async () => {
    const { status, contentType, body } = await pagesOf(nodeReadings()).respond("/metrics");
    assert.deepEqual([status, contentType], [200, "text/plain; version=0.0.4; charset=utf-8"]);
    assert.equal(sampleOf(body, "raft_term"), 3);
  });

  it("includes the node's view of the other members in /status", async () => {
    const { members, leader } = JSON.parse(
      (await pagesOf(readingsWithOneDown()).respond("/status")).body,
    );
    assert.deepEqual(leader, { id: 1, address: "127.0.0.1:7238" });
    assert.deepEqual(
      members.map((
        { id, role, reachable, matchIndex, lag }: Record<string, unknown>,
      ) => [id, role, reachable, matchIndex, lag]),
      [[1, "leader", true, 100, 0], [2, "unknown", true, 90, 10], [
        3,
        "unknown",
        false,
        null,
        null,
      ]],
    );
    const follower = nodeReadings({ status: { nodeId: 2, role: "follower", leaderId: 1 } });
    const seen = JSON.parse((await pagesOf(follower).respond("/status")).body).members;
    assert.deepEqual(
      seen.map(({ role, matchIndex, lag }: Record<string, unknown>) => [role, matchIndex, lag]),
      [["leader", null, null], ["follower", 100, null], ["unknown", null, null]],
    );
  });
});
