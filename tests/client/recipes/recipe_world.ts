import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { RaftClient } from "../../../src/client/raft_client.ts";
import type { Runtime } from "../../../src/base/runtime/runtime.ts";
import { machineName } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { ClusterWorld } from "../../server/node/cluster_world.ts";

/** A machine with a client of the cluster. */
export interface ClientMachine {
  readonly name: string;
  readonly runtime: Runtime;
  readonly store: KeyValueClient;
}

/** Three nodes on virtual time, and machines with clients, which can be cut off. */
export class RecipeWorld extends ClusterWorld {
  constructor(seed: number) {
    super(seed, { nodeCount: 3 });
  }

  /** A machine of its own for a client. */
  client(name: string): ClientMachine {
    const runtime = this.world.addMachine(name).boot();
    const client = new RaftClient(runtime, { endpoints: this.cluster.addresses });
    return { name, runtime, store: new KeyValueClient(client) };
  }

  /** Has nothing pass between a client and the cluster any more. */
  cutOff({ name }: ClientMachine): void {
    const nodes = this.cluster.nodes.map(({ id }) => machineName(id));
    this.world.network.cut({ from: [name], to: nodes, bothWays: true });
  }

  /** Kills the leader, and starts it again once there is another one. */
  async changeLeader(): Promise<void> {
    const leader = this.cluster.leader!;
    this.cluster.crash(leader, "kill");
    await this.until(() => ![null, leader].includes(this.cluster.leader), "another leader");
    this.cluster.start(leader);
  }

  /** Has no node run for a while. */
  async standStill(milliseconds: number): Promise<void> {
    const { nodes } = this.cluster;
    for (const node of nodes) this.cluster.crash(node, "kill");
    await this.pass(milliseconds);
    for (const node of nodes) this.cluster.start(node);
  }
}
