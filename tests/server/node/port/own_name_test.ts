/** If a node's name resolves to loopback, it must also listen where its peers can reach it. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Raft, RaftPort, type Runtime } from "../../../../mod.ts";
import { TransportWorld } from "../../../core/transport/transport_world.ts";
import { FakeMachine } from "./fake_machine.ts";

const peers = [{ id: 1, address: "n1:7" }, { id: 2, address: "n2:7" }];

/** Returns the addresses that the node listens on, and checks that stopping closes them all. */
async function listening(
  start: (runtime: Runtime) => Promise<{ stop(): Promise<void> }>,
): Promise<string[]> {
  const world = new TransportWorld("own name");
  const machine = new FakeMachine();
  const { name, version, files, clock, random, network: simulated } = world.boot(1);
  const network: Runtime["network"] = {
    routes: machine.routes,
    listen: async (at) => ({ ...await machine.open(at), openFilesMax: null }),
    connect: (options) => simulated.connect(options),
  };
  const node = await world.settle(start({ name, version, files, clock, random, network }));
  const addresses = [...machine.listening];
  await world.settle(node.stop());
  assert.deepEqual([...machine.listening], []);
  return addresses;
}

describe("a node whose name resolves to loopback", () => {
  const node = { nodeId: 1, dataPath: "/data" };
  const both = ["127.0.1.1:7", "10.0.0.1:7"];

  it("also listens on the interface that routes to its peers", async () => {
    const formation = { kind: "peers", peers } as const;
    assert.deepEqual(
      await listening((runtime) => Raft.start({ ...node, runtime, formation })),
      both,
    );
  });

  it("also listens on the interface that routes to its join endpoints", async () => {
    const formation = { kind: "join", endpoints: ["n2:7"], learner: false } as const;
    const start = (runtime: Runtime) => Raft.start({ ...node, runtime, listen: "n1:7", formation });
    assert.deepEqual(await listening(start), both);
  });

  it("also listens on the interface that routes to the peers of its Raft groups", async () => {
    const start = async (runtime: Runtime): Promise<RaftPort> => {
      const port = await RaftPort.open({ runtime, nodeId: 1, listen: "n1:7" });
      const formation = { kind: "peers", peers } as const;
      await Raft.start({ port, dataPath: "/data", clusterName: "blue", formation });
      return port;
    };
    assert.deepEqual(await listening(start), both);
  });
});
