/** Tests which incoming connections stop an uninitialized node from bootstrapping a cluster. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ProbeOutcome } from "../../../src/server/autopilot/admin_client.ts";
import type { AutopilotOptions } from "../../../src/server/autopilot/autopilot_options.ts";
import { StartupProbes } from "../../../src/server/autopilot/startup_probes.ts";
import { emptyBootstrapState } from "../../../src/server/startup/startup_facts.ts";
import { helloOfClient } from "../../../src/wire/connection/dial.ts";
import { type Hello, refuseHello } from "../../../src/wire/messages/hello.ts";
import { FleetWorld } from "./fleet_world.ts";

/** Whether `own:7238` still probes a node that has dialed it for a minute. */
async function probesBack(dial: Partial<Hello>): Promise<boolean> {
  const world = new FleetWorld();
  const runtime = world.add().machine.boot("own");
  const { signal } = new AbortController();
  const probes = new StartupProbes(
    { runtime, signal, clusterName: "c" } as never as AutopilotOptions,
  );
  const prober = { clusterName: "c", address: "own:7238", instanceId: "ab" };
  const run = () => world.settle(probes.runRound(prober, { configured: [], recorded: [] }));
  await run();
  for (let count = 0; count < 30; count += 1) {
    probes.noteInboundHello({
      ...helloOfClient({ clusterId: "", clusterName: "c" }),
      address: "far:7238",
      ...dial,
    });
    await world.runFor(2_000);
  }
  return (await run()).probes.length > 0;
}

describe("StartupProbes", () => {
  it("probes a node that connected to it through its own host name or an IP address", async () => {
    assert.equal(await probesBack({ dialedAddress: "own:7238" }), true);
    assert.equal(await probesBack({ dialedAddress: "10.0.0.1:7238" }), true);
    assert.equal(await probesBack({}), true);
  });

  it("does not probe back a node whose probe was addressed to another host name, or that connects as a regular peer", async () => {
    assert.equal(await probesBack({ dialedAddress: "other:7238" }), false);
    assert.equal(await probesBack({ role: "peer" }), false);
  });

  it("does not treat an empty node as configured because a recorded member reports it as the leader", async () => {
    const world = new FleetWorld();
    const runtime = world.add().machine.boot("own");
    const { signal } = new AbortController();
    const probes = new StartupProbes(
      { runtime, signal, clusterName: "c" } as never as AutopilotOptions,
    );
    const reply = { ...refuseHello("notReady", ""), clusterName: "c", instanceId: "cd" };
    const outcomes = [{
      address: "follower:7238",
      reply: { ...reply, clusterId: "ef", nodeId: 2 },
      status: { configurationIndex: 1, members: [], leaderAddress: "wiped:7238" },
    }, {
      address: "wiped:7238",
      reply: { ...reply, newcomer: { ...emptyBootstrapState("cd"), knownClusterId: "ef" } },
      status: null,
    }] as never as ProbeOutcome[];
    probes.admin.probe = (addresses) =>
      Promise.resolve(outcomes.filter(({ address }) => [...addresses].includes(address)));
    const round = await world.settle(probes.runRound(
      { clusterName: "c", address: "own:7238", instanceId: "ab" },
      { configured: [], recorded: ["follower:7238"] },
    ));
    assert.deepEqual(
      round.probes.map(({ source, result }) => [source, result.kind]),
      [["recorded", "member"], ["inbound", "empty"]],
    );
  });
});
