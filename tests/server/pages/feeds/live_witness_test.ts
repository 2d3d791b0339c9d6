import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { Raft } from "../../../../src/server/library/raft.ts";
import { UNKNOWN_WITNESS } from "../../../../src/server/node/status/witness_watch.ts";
import { ClusterWatcher } from "../../../../src/server/pages/feeds/cluster_watcher.ts";
import { witnessViewFields } from "../../../../src/server/pages/feeds/live_witness.ts";
import type { LiveView } from "../../../../src/wire/pages/live_view.ts";
import { memberOf, statusOf } from "../../../cli/fake_status.ts";
import { PORT, TransportWorld } from "../../../core/transport/transport_world.ts";

const POLLS_MAX = 100;

/** Starts two servers and a witness that runs the watcher. Node 1 is the leader. */
async function openCluster(serverVersion: string) {
  const world = new TransportWorld("witness");
  const runtimes = [1, 2, 3].map((id) => world.boot(id));
  const join = { kind: "join", endpoints: [`node-1:${PORT}`], learner: false } as const;
  const nodes: Raft[] = [];
  for (const nodeId of [1, 2, 3]) {
    nodes.push(
      await world.settle(Raft.start({
        nodeId,
        runtime: runtimes[nodeId - 1]!,
        dataPath: "/data",
        segmentBytes: 64 * 1024,
        listen: { host: `node-${nodeId}`, port: PORT },
        formation: nodeId === 1 ? { kind: "bootstrap" } : join,
        ...nodeId === 3 ? { witness: true, witnessStoreBytes: 4_096 } : { version: serverVersion },
      })),
    );
  }
  const { clock } = runtimes[2]!;
  const watcher = new ClusterWatcher({ client: nodes[2]!.client, clock, servedBy: 3 });
  let seen = 0;
  const pollUntil = async (isSo: (view: LiveView) => unknown): Promise<LiveView> => {
    for (let looks = 0;; looks += 1) {
      const view = await world.settle(watcher.view(true, seen));
      seen = view.look;
      if (isSo(view)) return view;
      assert.ok(looks < POLLS_MAX, `not ${isSo}: ${JSON.stringify(view.witness)}`);
    }
  };
  await pollUntil(({ members, witness }) => members[2]?.isVoter && witness?.isCalled === false);
  const put = (key: string, value = "") =>
    world.settle(new KeyValueClient(nodes[0]!).put(key, value));
  return { lookUntil: pollUntil, put, stop: (id: number) => world.settle(nodes[id - 1]!.stop()) };
}

describe("ClusterWatcher at a witness", () => {
  it("reports key changes, and reports the witness as idle, then active, then full", async () => {
    const { lookUntil: pollUntil, put, stop } = await openCluster("1.2.3");
    await put("color");
    const idle = await pollUntil(({ changes }) => changes?.[0]?.key === "color");
    assert.deepEqual(idle.members.map(({ lag }) => lag), [0, 0, null]);
    const well = { id: 3, isCalled: false, doing: "idle", risk: null, hasOneCopy: false };
    assert.deepEqual(idle.witness, well);

    await stop(2);
    await put("large", "x".repeat(2_500));
    const called = await pollUntil(({ alarms }) => alarms.length > 0);
    assert.match(called.witness!.doing, /^stores 2\.\dKiB of 4KiB for node 2/);
    assert.match(called.witness!.risk!, /one more failure stops writes$/);
    assert.deepEqual([called.witness!.isCalled, called.members[2]!.lag], [true, 0]);
    assert.deepEqual(called.notes, []);

    await put("large", "x".repeat(2_500));
    const full = await pollUntil(({ health }) => health.canWrite === false);
    assert.equal(full.health.findings[0]!.code, "witness_full");
    assert.deepEqual([full.witness!.risk, full.notes], [full.health.findings[0]!.message, []]);
  });

  it("requests no keys if the servers run a different state machine", async () => {
    const { lookUntil: pollUntil } = await openCluster("1.2.3+counter");
    assert.equal((await pollUntil(() => true)).changes, null);
  });
});

describe("witnessViewFields", () => {
  it("uses the witness's own status if there is no leader", () => {
    const leaderless = { role: "follower", members: [1, 2, 3].map((id) => memberOf(id)) } as const;
    const witness = { ...UNKNOWN_WITNESS, id: 3 };
    const own = { ...witness, isCalled: true, storedBytes: 96, storeBytesMax: 4_096 };
    const reported = witnessViewFields([
      statusOf({ ...leaderless, nodeId: 1, witness }).status!,
      statusOf({ ...leaderless, nodeId: 3, witness: own }).status!,
    ]).witness!;
    assert.deepEqual([reported.isCalled, reported.doing], [true, "stores 96B of 4KiB"]);
  });
});
