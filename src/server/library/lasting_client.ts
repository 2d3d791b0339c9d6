/**
 * A cluster client that outlives the restarts of its node. It connects to the current node in
 * memory. During a restart, it uses the other members that it knows.
 *
 * @module
 */
import type { Network } from "../../base/runtime/runtime.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { createEmbeddedClient, localNetwork } from "../node/clients/embedded_client.ts";
import type { VersionedNode } from "../node/clients/versioned_client.ts";
import type { RaftNode } from "../node/raft_node.ts";

export class LastingClient {
  #node!: RaftNode;
  #network!: Network;
  #client: RaftClient | null = null;
  /** Null until `close` is called. */
  #closeReason: string | null = null;

  attach(node: RaftNode): void {
    const network = localNetwork(node.runtime, node);
    void node.stopped.then(network.close);
    this.#node = node;
    this.#network = network;
    node.outerClient = () => this.#client;
    // Request ids, sessions and revisions have no meaning in another cluster.
    const ids = [this.#client?.clusterId ?? "", node.clusterId];
    if (ids[0] !== ids[1] && !ids.includes("")) {
      this.#client?.close("its node joined another cluster");
    }
  }

  get client(): RaftClient {
    if (this.#client?.isClosed === false) return this.#client;
    const network: Network = {
      listen: (options) => this.#network.listen(options),
      connect: (options) => this.#network.connect(options),
    };
    const versioned = this.#node.versioned && ((): VersionedNode => this.#node.versioned!());
    this.#client = createEmbeddedClient(this.#node.runtime, this.#node, { network, versioned });
    if (this.#closeReason !== null) this.#client.close(this.#closeReason);
    return this.#client;
  }

  close(note: string): void {
    this.#closeReason = note;
    this.#client?.close(note);
  }
}
