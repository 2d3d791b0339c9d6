import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { resolveSettings } from "../../../../src/cli/settings/resolve_settings.ts";
import {
  chooseListenAddress,
  type NodePlan,
  planNode,
} from "../../../../src/cli/commands/start/node_plan.ts";
import { startSettings } from "../../../../src/cli/flags/start_settings.ts";
import { deriveClusterId } from "../../../../src/server/startup/cluster_id.ts";
import type { OwnMembership } from "../../../../src/core/storage/directory/identity_file.ts";
import { FakeMachine } from "../../../server/node/port/fake_machine.ts";

function plan(flags: Record<string, unknown>, known: OwnMembership | null = null): NodePlan {
  return planNode(
    resolveSettings(startSettings, { flags: { id: "1", ...flags }, environment: {}, file: null }),
    known,
  );
}

const known: OwnMembership = { clusterId: "c", clusterName: "blue", address: "10.0.0.2:7248" };
const peers = "1=10.0.0.1:7238,2=10.0.0.2:7238";

describe("planNode", () => {
  it("has a default for everything but the id", () => {
    assert.deepEqual(plan({}), {
      nodeId: 1,
      dataPath: "raft-data/1",
      clusterName: "raft",
      listen: "127.0.0.1:7238",
      advertise: "127.0.0.1:7238",
      otherAddresses: [],
      formation: { kind: "existing" },
    });
  });

  it("takes the listen and advertise addresses from the node's own entry in --peers", () => {
    const { listen, advertise, formation } = plan({ id: "2", peers });
    assert.deepEqual([listen, advertise], ["10.0.0.2:7238", "10.0.0.2:7238"]);
    assert.equal(formation.kind, "peers");
  });

  it("joins through the given endpoints, as a permanent learner with --learner", () => {
    const join = "10.0.0.1:7238,10.0.0.2:7238";
    const endpoints = ["10.0.0.1:7238", "10.0.0.2:7238"];
    const listen = "10.0.0.4:7238";
    assert.deepEqual(plan({ id: "4", join, listen }).formation, {
      kind: "join",
      endpoints,
      learner: false,
    });
    const learner = plan({ id: "4", join, listen, learner: true });
    assert.deepEqual(learner.formation, { kind: "join", endpoints, learner: true });
    // A node that already belongs to a cluster ignores --join.
    assert.equal(plan({ id: "2", join }, known).formation.kind, "existing");
  });

  it("refuses one port for two services", () => {
    const listen = "127.0.0.1:7238";
    const both = /Cannot use 0.0.0.0:7238 for both --listen and --etcd/;
    assert.throws(() => plan({ listen, etcd: "0.0.0.0:7238" }), both);
    assert.throws(() => plan({ etcd: "n1:1", http: "n1:1" }), /for both --etcd and --http/);
    assert.throws(() => plan({ etcd: "[::]:1", http: "0.0.0.0:1" }), /for both --etcd and --http/);
    // IPv4 and IPv6 have separate port spaces.
    plan({ etcd: "0.0.0.0:1", http: "[::1]:1" });
    plan({ listen: "127.0.0.1:0", etcd: "127.0.0.1:0", http: "127.0.0.1:7239" });
  });

  it("rejects invalid uses of --join and --learner", () => {
    const cases: readonly (readonly [Record<string, unknown>, RegExp])[] = [
      [{ join: "a:1", bootstrap: true }, /Cannot use --bootstrap together with --join/],
      [{ join: "a:1", peers }, /Cannot use --peers together with --join/],
      [{ learner: true }, /Cannot use --learner without --join/],
      [{ join: "a:1", listen: "a:1" }, /this node's own address/],
      [{ join: "10.0.0.1:7238" }, /cannot reach a loopback address/],
      [{ join: "a:" }, /the port is missing/],
    ];
    for (const [flags, message] of cases) assert.throws(() => plan({ id: "4", ...flags }), message);
    const advertised = plan({ id: "4", join: "10.0.0.1:7238", advertise: "10.0.0.4:7238" });
    assert.equal(advertised.advertise, "10.0.0.4:7238");
  });

  it("advertises the node's own address from --peers if --listen is a wildcard address", () => {
    const { listen, advertise } = plan({ peers, listen: "0.0.0.0:7238" });
    assert.deepEqual([listen, advertise], ["0.0.0.0:7238", "10.0.0.1:7238"]);
  });

  it("defaults to the addresses and cluster name in the data directory", () => {
    for (const flags of [{}, { bootstrap: true }]) {
      const { listen, advertise, clusterName } = plan({ id: "2", ...flags }, known);
      assert.deepEqual([listen, advertise], ["10.0.0.2:7248", "10.0.0.2:7248"]);
      assert.equal(clusterName, "blue");
    }
  });

  it("advertises the address stored in the data directory, unless --advertise or a changed --peers list gives another one", () => {
    const wildcard = plan({ listen: "0.0.0.0:7248" }, known);
    assert.deepEqual([wildcard.listen, wildcard.advertise], ["0.0.0.0:7248", known.address]);
    const told = plan({ listen: "10.0.0.9:1", advertise: "a:1", cluster: "red" }, known);
    assert.equal(told.clusterName, "red");
    assert.deepEqual([told.listen, told.advertise], ["10.0.0.9:1", "a:1"]);
    // The bootstrap --peers list does not override stored addresses, but a different list does.
    const list = [1, 2].map((id) => ({ id, address: `10.0.0.${id}:7238` }));
    const founded = { ...known, clusterId: deriveClusterId("blue", list) };
    const listed = plan({ peers }, founded);
    assert.deepEqual([listed.listen, listed.advertise], [known.address, known.address]);
    const anew = plan({ peers }, known);
    assert.deepEqual([anew.listen, anew.advertise, anew.knownAs], [
      "10.0.0.1:7238",
      "10.0.0.1:7238",
      known.address,
    ]);
    assert.deepEqual(anew.otherAddresses, [{ id: 2, address: "10.0.0.2:7238" }]);
    assert.equal(listed.formation.kind, "existing");
  });

  it("requires --advertise if it listens on a wildcard", () => {
    assert.throws(
      () => plan({ bootstrap: true, listen: "[::]:7238" }),
      /Cannot advertise \[::\]:7238/,
    );
    assert.equal(plan({ listen: "0.0.0.0:1", advertise: "a:1" }).advertise, "a:1");
  });

  it("rejects conflicting flags", () => {
    assert.throws(() => plan({ bootstrap: true, peers }), /--bootstrap together with --peers/);
    assert.throws(
      () => plan({ id: "3", peers }),
      /node 3: it is missing from --peers, which lists 1, 2/,
    );
    assert.throws(() => plan({ peers, advertise: "a:1" }), /--peers lists node 1 at/);
    assert.throws(
      () => plan({ heartbeatMs: "500ms" }),
      /Cannot use --election-timeout 1000ms with --heartbeat 500ms/,
    );
  });
});

describe("chooseListenAddress", () => {
  it("defaults to the advertised address of a joining node if that address belongs to this machine, and to loopback otherwise", async () => {
    const listen = (more: Record<string, string>): Promise<string> => {
      const flags = { id: "1", join: "n2:7", ...more };
      const values = resolveSettings(startSettings, { flags, environment: {}, file: null });
      return chooseListenAddress(planNode(values), { values, routes: new FakeMachine().routes });
    };
    assert.equal(await listen({ advertise: "n1:7" }), "n1:7");
    assert.equal(await listen({ advertise: "10.0.0.1:7" }), "10.0.0.1:7");
    assert.equal(await listen({ advertise: "n3:7" }), "127.0.0.1:7238");
    assert.equal(await listen({ advertise: "n1:7", listen: "127.0.0.1:8" }), "127.0.0.1:8");
  });
});
