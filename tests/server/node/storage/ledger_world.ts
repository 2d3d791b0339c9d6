/**
 * A simulated cluster of persistent state machines.
 *
 * @module
 */
import assert from "node:assert/strict";
import type { NodeId } from "../../../../src/base/types.ts";
import type {
  SimulatedClusterOptions,
  SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { SimulatedRuntime } from "../../../../src/tools/simulator/world/simulated_runtime.ts";
import { FileLedger } from "../../../kit/file_ledger.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

export const FILES = "data/machine_state/files";

interface LedgerOptions extends Partial<SimulatedClusterOptions> {
  readonly create?: () => FileLedger;
  readonly seed?: number;
}

export class LedgerWorld extends ClusterWorld {
  readonly #ledgers: Map<NodeId, FileLedger>;
  /** The expected content of every ledger. */
  readonly written: number[] = [];

  constructor({ create = () => new FileLedger(), seed = 1, ...options }: LedgerOptions = {}) {
    const ledgers = new Map<NodeId, FileLedger>();
    const createMachine = (id: NodeId) => ledgers.set(id, create()).get(id)!;
    super(seed, { nodeCount: 1, segmentBytes: 65_536, mustAgree: true, createMachine, ...options });
    this.#ledgers = ledgers;
  }

  ledger(node = this.node(1)): FileLedger {
    return this.#ledgers.get(node.id)!;
  }

  async write(count: number, bytes = 1): Promise<void> {
    for (let done = 0; done < count; done += 1) {
      const command = new Uint8Array(bytes).fill(this.written.length % 251);
      await this.propose(command);
      for (const byte of command) this.written.push(byte);
    }
  }

  async snapshot(node = this.node(1)): Promise<void> {
    await this.settle(node.running!.raft.triggerSnapshot());
  }

  save(node = this.node(1)): Promise<void> {
    return this.settle(this.ledger(node).context.save());
  }

  /** Cuts the power, runs `offline` on the node's host, and starts the node again. */
  async restart(
    node = this.node(1),
    offline: ((runtime: SimulatedRuntime) => Promise<unknown>) | null = null,
  ): Promise<void> {
    this.cluster.crash(node, "power_loss");
    if (offline !== null) {
      await this.settle(offline(node.machine.boot()));
      node.machine.crash("kill");
    }
    this.cluster.start(node);
    await this.until(() => node.running !== null, { what: "a start" });
  }

  /** Checks that the node serves exactly the commands that were written. */
  async check(node: SimulatedNode = this.node(1)): Promise<void> {
    await this.until(() => node.running !== null && this.cluster.leader !== null, {
      what: "a leader",
    });
    const { commitIndex } = this.cluster.leader!.running!.status();
    await this.until(() => (node.running?.status().appliedIndex ?? 0) >= commitIndex, {
      what: "catch-up",
    });
    const { result } = await this.settle(node.running!.raft.client.query(new Uint8Array(1)));
    assert.deepEqual([...result], this.written);
    assert.deepEqual([...this.ledger(node).query()], this.written);
  }

  corrupt(path: string, node = this.node(1), offset = 0): void {
    node.machine.disk.corrupt({ path, offset, mask: 1 });
  }
}
