/**
 * A node's own address in the configuration, kept right where nobody else could do it: a node that
 * is its cluster's only member says itself where it is reached. A node that was restored from a
 * backup learns its address that way, at its first start, and one that moved may go on.
 *
 * With other members the leader does it, for those that are reached elsewhere than where they are
 * known, and for itself where it is not reached there any more: a fleet that was started with new
 * addresses finds itself by them, and needs no operator. It dials the new address before, as for
 * any such change: a wrong one costs a vote, and two of them the quorum, without which no address
 * can be mended. Whoever is still reached where it is known stays there (`raft member set`).
 *
 * @module
 */
import { splitAddress } from "../../../base/address.ts";
import { allMembers, memberOf } from "../../../core/consensus/quorum.ts";
import { ChangeInProgressError, ProtocolError, RefusedError } from "../../../base/errors.ts";
import { ADDRESS_CHECK_TIMEOUT_MS } from "../../../base/limits.ts";
import { askNode, type Question } from "../../../core/transport/ask_node.ts";
import { helloOfClient } from "../../../core/transport/dial.ts";
import type { Address, MemberChange, NodeId } from "../../../base/types.ts";
import type { HelloReply } from "../../../core/wire/messages/hello.ts";
import type { Running, ThisNode } from "../this_node.ts";
import type { Members } from "./members.ts";

/** The pause before a member that could not be given its address has another try. */
const MOVE_RETRY_MS = 5_000;

/** The addresses of one node and, where it leads, of the others. */
export class OwnAddress {
  readonly #node: ThisNode;
  readonly #members: Members;
  #isAsking = false;
  /** Who could not be given which address just now. */
  readonly #refused = new Map<NodeId, Address>();

  /** Creates it; nothing happens before {@linkcode OwnAddress.check}. */
  constructor(node: ThisNode, members: Members) {
    this.#node = node;
    this.#members = members;
  }

  /** Role, leader or members changed: sets an address that is wrong, if that is for this node. */
  check(): void {
    const { running, address } = this.#node;
    if (this.#isAsking || running === null || !running.consensus.isLeader) return;
    const { nodeId: id, configuration } = running.consensus;
    const known = memberOf(configuration, id)?.address;
    const isFree = known === "" || allMembers(configuration).length === 1;
    if (known === undefined || known === address || !isFree) return this.#checkOthers(running);
    const change: MemberChange = { action: "setAddress", id, address, instanceId: "" };
    const { clock, logger, timing } = this.#node;
    this.#isAsking = true;
    running.driver.changeMembership({ changes: [change], force: false }).then(() => {
      this.#isAsking = false;
      logger.info("Updated this node's address in the membership", { address });
    }, (error) => {
      this.#isAsking = false;
      // The leader has committed nothing yet. Whatever else it is, the next election tries again.
      if (!(error instanceof ChangeInProgressError)) return;
      clock.setTimer(() => this.check(), timing.heartbeatMs);
    });
  }

  /**
   * Dials each member that `changes` give another address, there.
   *
   * @throws {RefusedError} Where it does not answer, or another node does.
   */
  async checkNew(changes: readonly MemberChange[]): Promise<void> {
    for (const { action, id, address } of changes) {
      const current = this.#members.membership?.latest.configuration;
      const known = current === undefined ? null : memberOf(current, id);
      if (action !== "setAddress" || known === null || known.address === address) continue;
      // What is no address is refused with all that is invalid.
      if (splitAddress(address) === null) continue;
      try {
        const reply = await askWhoIsThere(this.#node, { id, address });
        if (reply.refusal !== "none") throw new ProtocolError(reply.reason);
        this.#members.checkInstance(id, reply.instanceId);
      } catch (error) {
        const cause = error instanceof Error ? error : new Error(String(error));
        throw new RefusedError(
          `Cannot change the address of node ${id}: it is unreachable at ${address}`,
          [
            cause.message,
            "Start the node at the new address first, with the same data directory and id",
          ],
          { cause },
        );
      }
    }
  }

  #checkOthers(running: Running): void {
    const { clock, logger, timing } = this.#node;
    const next = this.#moved(running).find(({ id, address }) => this.#refused.get(id) !== address);
    if (next === undefined) return;
    const { id, address } = next;
    this.#isAsking = true;
    this.#move(running, { action: "setAddress", id, address, instanceId: "" }).then(() => {
      this.#isAsking = false;
      logger.info("Updated a member's address", { id, address });
      this.check();
    }, (error) => {
      this.#isAsking = false;
      const isBusy = error instanceof ChangeInProgressError;
      if (!isBusy) this.#refused.set(id, address);
      clock.setTimer(() => {
        this.#refused.delete(id);
        this.check();
      }, isBusy ? timing.heartbeatMs : MOVE_RETRY_MS);
    });
  }

  /** Who is not where the configuration has it, and where it says that it is. */
  #moved({ consensus: { nodeId, configuration } }: Running): { id: NodeId; address: Address }[] {
    const { address: own, transport } = this.#node;
    const { elsewhere } = this.#members.addresses;
    return allMembers(configuration).flatMap(({ id, address: known }) => {
      const said = elsewhere.includes(id) ? transport.peerReply(id)?.address ?? "" : "";
      const address = id === nodeId ? own : said;
      return address === "" || address === known ? [] : [{ id, address }];
    });
  }

  /** Has the cluster know a member at another address, if it has left the one that is known. */
  async #move({ consensus, driver }: Running, change: MemberChange): Promise<void> {
    const { nodeId } = consensus;
    const known = memberOf(consensus.configuration, nodeId)?.address ?? "";
    if (change.id === nodeId && await isReachedAt(this.#node, known)) {
      throw new RefusedError(`Node ${nodeId} is still reachable at ${known}`, [], {
        fix: ["restart the node at its new address first, with the same data directory and id"],
      });
    }
    if (consensus.isLeader) await this.checkNew([change]);
    const isFound = this.#node.options.found !== undefined;
    await driver.changeMembership({
      changes: [change],
      force: false,
      reached: [change.id],
      isFound,
    });
  }
}

/** Keeps the address by which the cluster knows this node, if others still reach it there. */
export async function chooseAddress(node: ThisNode): Promise<void> {
  const { options: { knownAs }, address } = node;
  if (knownAs === undefined || knownAs === address) return;
  if (await isReachedAt(node, knownAs)) node.keptAddress = knownAs;
  else {
    node.logger.warn(
      "This node's address has changed: it is unreachable at its registered address",
      {
        known: knownAs,
        address,
        next:
          "the node advertises the new address, and the leader registers it after connecting to it",
      },
    );
  }
}

/**
 * Warns where others are told another port than that of this node, and do not find it there. Behind
 * a proxy that does not lead back it may be right, so the node goes on.
 *
 * @param stopping Ends the look: a node that stops answers nowhere, and does not wait for it.
 */
export async function checkAdvertised(node: ThisNode): Promise<void> {
  const { address, port: { address: listens }, logger, stopping } = node;
  if (stopping.aborted || splitAddress(address)?.port === splitAddress(listens)?.port) return;
  if (await isReachedAt(node, address, { signal: stopping }) || stopping.aborted) return;
  logger.warn("This node is unreachable at its advertised address", {
    address,
    listens,
    next: "listen on the advertised port, unless a proxy or NAT forwards it to this node",
  });
}

/** Whether this node answers at an address: this process, or one before it. */
export async function isReachedAt(
  node: ThisNode,
  address: Address,
  options: Pick<Question, "signal"> = {},
): Promise<boolean> {
  const { nodeId: id, instanceId } = node.identity;
  try {
    return (await askWhoIsThere(node, { ...options, id, address })).instanceId === instanceId;
  } catch {
    return false;
  }
}

/** Says hello as a client does, and returns what is answered. */
async function askWhoIsThere(
  { runtime, identity }: ThisNode,
  { id, ...where }: Pick<Question, "address" | "signal"> & { readonly id: NodeId },
): Promise<HelloReply> {
  const { reply } = await askNode(runtime, {
    ...where,
    hello: helloOfClient(identity, id),
    ask: () => null,
    connectTimeoutMs: ADDRESS_CHECK_TIMEOUT_MS,
    timeoutMs: ADDRESS_CHECK_TIMEOUT_MS,
  });
  return reply;
}
