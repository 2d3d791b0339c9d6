/**
 * Detects a cluster that this node bootstrapped by mistake. This happens if the service definition
 * still has `--bootstrap` and the data directory was lost or is not mounted. Clients would then
 * write to a new, empty cluster at the address of the real one.
 *
 * The mistake shows when members of the real cluster connect to this node under its node id. Only a
 * recently bootstrapped cluster whose membership has never changed is checked, so that a returning
 * node of an earlier cluster cannot stop an intended one.
 *
 * The connecting member may not know yet that this node was removed, or may be trying this address
 * for a member that has moved. So this node requests the member list from it and from its leader.
 * If no leader confirms the list, the connection attempts must continue for an election timeout.
 *
 * @module
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { StatusResponse } from "../../../wire/messages/client_messages.ts";
import type { Hello } from "../../../wire/messages/hello.ts";
import { isOwnAddress, tryStatus } from "./probe_node.ts";
import type { Members } from "./members.ts";
import type { Dependencies } from "../dependencies.ts";

/** A cluster with more log time than this is assumed to be intended. */
export const RECENT_BOOTSTRAP_MS = 60 * 60 * 1000;

type Deps = Dependencies<"runtime" | "clock" | "timing" | "directory" | "driver" | "ownAddress"> & {
  readonly members: Members;
};

export class BootstrapGuard {
  readonly #deps: Deps;
  #isChecking = false;
  /** When a member of each cluster without a confirmed leader first connected. */
  readonly #firstContactMs = new Map<string, number>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Called after this node has rejected a connection from another cluster. */
  onForeignHello(hello: Hello): void {
    const isForThisNode = hello.targetNodeId === this.#deps.directory.identity.nodeId;
    // Ignore a node that is still bootstrapping (index 0), because its peer list may be wrong.
    if (!isForThisNode || hello.configurationIndex === 0 || this.#isChecking || !this.#isNew) {
      return;
    }
    this.#isChecking = true;
    this.#findOldCluster(hello).then((member) => {
      this.#isChecking = false;
      if (member === null || !this.#isNew) return;
      this.#deps.members.stopWrongBootstrap({ clusterId: hello.clusterId, member });
    }, () => this.#isChecking = false);
  }

  /** True if this node recently bootstrapped the cluster alone, and is still its only member. */
  get #isNew(): boolean {
    const view = this.#deps.members.membership;
    const { born, formerClusterIds, joinIndex, replaces } = this.#deps.directory.identity;
    if (view === null || !born || formerClusterIds.length > 0) return false;
    const { logTimeMs } = this.#deps.driver()!;
    if (joinIndex > 0 || replaces.length > 0 || logTimeMs > RECENT_BOOTSTRAP_MS) return false;
    return view.latest.index === 1 && allMembers(view.latest.configuration).length === 1;
  }

  /** Returns the sender's address if this node is a member of the sender's cluster. */
  async #findOldCluster(hello: Hello): Promise<Address | null> {
    const { nodeId } = this.#deps.directory.identity;
    const sender = await this.#statusOf(hello, hello.nodeId, hello.address);
    const isLed = sender !== null && sender.role !== "leader" && sender.leaderId > 0;
    const leader = isLed
      ? await this.#statusOf(hello, sender.leaderId, sender.leaderAddress)
      : sender;
    const status = leader ?? sender;
    if (status !== null) {
      const known = status.members.find(({ id }) => id === nodeId);
      if (known === undefined || !await this.#isOwnAddress(known.address)) return null;
    }
    const member = hello.address || "HOST:PORT";
    if (status?.role === "leader") return member;
    const { clock, timing } = this.#deps;
    const firstMs = this.#firstContactMs.get(hello.clusterId) ?? clock.nowMs();
    this.#firstContactMs.set(hello.clusterId, firstMs);
    return clock.nowMs() - firstMs >= timing.electionTimeoutMs ? member : null;
  }

  /** Returns true if `address` leads to this node. Peers also try alternative addresses. */
  async #isOwnAddress(address: Address): Promise<boolean> {
    return address === this.#deps.ownAddress() || await isOwnAddress(this.#deps, { address });
  }

  async #statusOf(hello: Hello, id: NodeId, address: Address | ""): Promise<StatusResponse | null> {
    if (address === "") return null;
    return await tryStatus(this.#deps.runtime, { address, hello: helloOfClient(hello, id) });
  }
}
