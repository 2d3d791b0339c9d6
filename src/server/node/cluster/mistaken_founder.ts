/**
 * The detection of a cluster that this node founded by mistake: its unit still says `--bootstrap`,
 * and its data directory was lost or not mounted, so it began anew in an empty one, at the address
 * where clients look for the cluster that it is a member of. What they write to it would be lost.
 *
 * The other members tell it: they dial it under its id, for their cluster. That counts only where
 * nothing has happened to the new cluster but its founding, not long ago; one that was grown,
 * restored or recovered is meant, and so is one that has served for long: then a node of a cluster
 * that had this address before may come back, and must not stop it.
 *
 * Whoever dials may lag, and not know yet that this node was removed; or it looks for a member
 * where that one may have moved. So it is asked who its members are and where, and its leader, if
 * it has one. Where nobody leads, which is so in a cluster of two without this node, that must last
 * for some election timeouts.
 *
 * @module
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import { ADDRESS_CHECK_TIMEOUT_MS } from "../../../base/limits.ts";
import { askNode } from "../../../core/transport/ask_node.ts";
import { helloOfClient } from "../../../core/transport/dial.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { StatusAnswer } from "../../../core/wire/messages/client_messages.ts";
import type { Hello } from "../../../core/wire/messages/hello.ts";
import type { ThisNode } from "../this_node.ts";
import type { Members } from "./members.ts";
import { isReachedAt } from "./own_address.ts";

/** A cluster that has served for longer is meant as it is, in milliseconds of log time. */
export const FOUNDED_LATELY_MS = 60 * 60 * 1000;

/** A node that may have founded its cluster by mistake. */
export class MistakenFounder {
  readonly #node: ThisNode;
  readonly #members: Members;
  #isAsking = false;
  /** When a member of a cluster without a leader dialed first, by cluster. */
  readonly #firstMs = new Map<string, number>();

  /** Nobody has dialed it yet. */
  constructor(node: ThisNode, members: Members) {
    this.#node = node;
    this.#members = members;
  }

  /** Another cluster dials this node, and was refused. */
  dialed(hello: Hello): void {
    const isMeant = hello.targetNodeId === this.#node.identity.nodeId;
    // Who forms a cluster has a list, which may be wrong; who has formed one has met its members.
    if (!isMeant || hello.configurationIndex === 0 || this.#isAsking || !this.#isNew) return;
    this.#isAsking = true;
    this.#judge(hello).then((member) => {
      this.#isAsking = false;
      if (member === null || !this.#isNew) return;
      this.#members.belongsTo({ clusterId: hello.clusterId, member });
    }, () => this.#isAsking = false);
  }

  /** Whether nothing has happened to this cluster but its founding, by this node alone. */
  get #isNew(): boolean {
    const view = this.#members.membership;
    const { born, formerClusterIds, joinIndex, replaces } = this.#node.identity;
    if (view === null || !born || formerClusterIds.length > 0) return false;
    if (joinIndex > 0 || replaces.length > 0 || this.#node.logTimeMs > FOUNDED_LATELY_MS) {
      return false;
    }
    return view.latest.index === 1 && allMembers(view.latest.configuration).length === 1;
  }

  /** Where a member of the dialer's cluster is reached, if this node is one; else null. */
  async #judge(hello: Hello): Promise<Address | null> {
    const { nodeId } = this.#node.identity;
    const said = await this.#ask(hello, hello.nodeId, hello.address);
    const isLed = said !== null && said.role !== "leader" && said.leaderId > 0;
    const leader = isLed ? await this.#ask(hello, said.leaderId, said.leaderAddress) : said;
    const status = leader ?? said;
    if (status !== null) {
      const known = status.members.find(({ id }) => id === nodeId);
      if (known === undefined || !await this.#isAt(known.address)) return null;
    }
    const member = hello.address || "HOST:PORT";
    if (status?.role === "leader") return member;
    const { clock, timing } = this.#node;
    const firstMs = this.#firstMs.get(hello.clusterId) ?? clock.nowMs();
    this.#firstMs.set(hello.clusterId, firstMs);
    return clock.nowMs() - firstMs >= timing.electionTimeoutMs ? member : null;
  }

  /** Whether an address leads to this node: members are also looked for where they may be. */
  async #isAt(address: Address): Promise<boolean> {
    return address === this.#node.address || await isReachedAt(this.#node, address);
  }

  /** What a node of the dialer's cluster says of it; null where it cannot be asked. */
  async #ask(hello: Hello, id: NodeId, address: Address | ""): Promise<StatusAnswer | null> {
    if (address === "") return null;
    try {
      const { answer } = await askNode(this.#node.runtime, {
        address,
        hello: helloOfClient(hello, id),
        ask: ({ refusal }) => refusal === "none" ? { type: "status", requestId: 1 } : null,
        connectTimeoutMs: ADDRESS_CHECK_TIMEOUT_MS,
        timeoutMs: ADDRESS_CHECK_TIMEOUT_MS,
      });
      return answer?.type === "statusAnswer" ? answer : null;
    } catch {
      return null;
    }
  }
}
