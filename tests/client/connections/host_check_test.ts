import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HostCheck } from "../../../src/client/connections/host_check.ts";
import type { Credentials } from "../../../src/wire/security/credentials.ts";
import { securedNetwork } from "../../../src/wire/security/secured_network.ts";
import { addressOf, ScriptedCluster } from "../scripted_node.ts";

describe("HostCheck", () => {
  it("finds the host of a paused process reachable, because it connects without a TLS handshake", async () => {
    const cluster = await ScriptedCluster.start(1);
    cluster.node(1).machine.runtime!.process.pause();
    const { clock, random, network } = cluster.runtime;
    const credentials = {
      reloadOrCurrent: () => assert.fail("TLS is not used"),
    } as unknown as Credentials;
    const runtime = { clock, random, network: securedNetwork(network, credentials) };
    const check = new HostCheck(runtime, addressOf(1), 1_000);
    await cluster.run(100);
    assert.equal(check.isReachable, true);
  });
});
