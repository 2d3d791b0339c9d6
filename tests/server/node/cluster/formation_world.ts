/** Simulated nodes that form a cluster from a peer list. */
import assert from "node:assert/strict";
import type { RaftObserver } from "../../../../src/core/driver/observer.ts";
import type { ClusterFormation } from "../../../../src/server/node/options/node_options.ts";
import type { NodeId } from "../../../../src/base/types.ts";
import {
  addressOf,
  type MemberNode,
  MembershipWorld,
  type MemberStart,
} from "./membership_world.ts";

export function peersOf(...ids: NodeId[]): ClusterFormation {
  return { kind: "peers", peers: ids.map((id) => ({ id, address: addressOf(id) })) };
}

/** Checks that all nodes have the same first log entry, and that it never changes. */
export class FormationWorld extends MembershipWorld {
  /** The encoded first entry of each node that has one. */
  readonly firstEntries = new Map<NodeId, Uint8Array>();

  override start(id: NodeId, options: MemberStart): MemberNode {
    return super.start(id, { ...options, isForeign: true, observer: this.#observer(id) });
  }

  /** Waits until all nodes are initialized and know a leader, then compares their first entries. */
  async formed(...nodes: MemberNode[]): Promise<void> {
    await this.untilStable(() =>
      nodes.every((node) => node.isInitialized && node.raft!.leader !== null)
    );
    const [first, ...others] = nodes;
    const firstEntry = this.firstEntries.get(first!.id);
    assert.ok(firstEntry !== undefined, "the first entry was not seen");
    for (const other of others) {
      assert.deepEqual(this.firstEntries.get(other.id), firstEntry, "first entries differ");
      assert.equal(other.raft!.clusterId, first!.raft!.clusterId);
    }
  }

  #observer(id: NodeId): RaftObserver {
    const nothing = () => {};
    return {
      opened: async ({ log }) => {
        if (log.lastIndex === 0) return;
        const { bytes } = await log.read({ firstIndex: 1, lastIndex: 1, bytesMax: 1 });
        if (this.firstEntries.has(id)) {
          assert.deepEqual(bytes, this.firstEntries.get(id), `node ${id} changed its first entry`);
        }
        this.firstEntries.set(id, bytes);
      },
      appended: nothing,
      truncated: nothing,
      installed: nothing,
      committed: nothing,
      applying: nothing,
      roleChanged: nothing,
    };
  }
}
