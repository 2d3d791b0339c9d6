/** Tests in simulated time that `raft start` shuts down cleanly and within its timeout. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RunningLine } from "../../line_world.ts";
import { nodeAddress, NodeLines } from "../../node_lines.ts";

const IDS = [1, 2, 3] as const;

/** Starts three nodes and returns them with the leader first. */
async function serving(seed: number, flags = "") {
  const world = new NodeLines(seed);
  const peers = IDS.map((id) => `${id}=${nodeAddress(id)}`).join(",");
  const nodes = IDS.map((id) => ({ id, line: world.startNode(id, `--peers ${peers}${flags}`) }));
  const { id } = await world.document("wait leader --timeout 20s");
  nodes.sort((one, other) => Number(other.id === id) - Number(one.id === id));
  await world.document("put key value");
  return { world, nodes: nodes.map(({ line }) => line) };
}

const faults: Readonly<Record<string, (line: RunningLine) => void>> = {
  up: () => {},
  paused: ({ machine }) => machine.runtime!.process.pause(),
  dead: ({ machine }) => machine.crash("kill"),
  "without power": ({ machine }) => machine.crash("power_loss"),
};

describe("raft start", () => {
  for (const [fate, inject] of Object.entries(faults)) {
    for (const role of ["leader", "follower"] as const) {
      it(`stops cleanly and in time as a ${role} whose peers are ${fate}`, async () => {
        // With this timeout, a leadership transfer that no peer accepts does not expire first.
        const { world, nodes } = await serving(1, " --election-timeout 10s");
        const [stopped, ...others] = role === "leader" ? nodes : nodes.toReversed();
        for (const line of others) inject(line);
        const signalledMs = world.nowMs;
        stopped!.host.signal("SIGTERM");
        const { exit } = await world.outcome(stopped!);
        const tookMs = world.nowMs - signalledMs;
        assert.ok(exit === 0 && tookMs < 4_500, `exit ${exit} after ${tookMs} ms`);
      });
    }
  }

  const hangs = [["", 1, 4_500], [" --stop-timeout 2s", 1, 1_500], [
    " --stop-timeout 1m",
    0,
    20_000,
  ]];
  for (const [flags, code, afterMs] of hangs as [string, number, number][]) {
    it(`on SIGTERM, exits with code ${code} after ${afterMs} ms if its disk hangs for 20 s${flags}`, async () => {
      const world = new NodeLines(1);
      const node = world.startNode(1, `--bootstrap${flags}`);
      await world.document(`put key value -e ${nodeAddress(1)}`);
      node.machine.disk.stall(20_000);
      const stalledMs = world.nowMs;
      await world.outcome(world.start(`put key other -t 100ms -e ${nodeAddress(1)}`));
      const signalledMs = world.nowMs;
      node.host.signal("SIGTERM");
      assert.equal((await world.outcome(node)).exit, code);
      const tookMs = world.nowMs - (code === 0 ? stalledMs : signalledMs);
      assert.ok(tookMs >= afterMs && tookMs < afterMs + 100, `${tookMs} ms`);
    });
  }

  it("transfers leadership on shutdown without waiting for an election timeout", async () => {
    const { world, nodes: [leader] } = await serving(2, " --election-timeout 10m");
    const { term } = await world.document("leader");
    leader!.host.signal("SIGTERM");
    assert.equal((await world.outcome(leader!)).exit, 0);
    const handedOverMs = world.nowMs;
    assert.equal(
      (await world.document("put after it")).term,
      term + 1,
      "exactly one election",
    );
    assert.ok(world.nowMs - handedOverMs < 1_000, `${world.nowMs - handedOverMs} ms`);
  });
});
