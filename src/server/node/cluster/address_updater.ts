/**
 * Keeps the member addresses in the configuration up to date, so that a cluster that is moved or
 * restored to new addresses needs no operator.
 *
 * The leader updates the address of each member that it reaches at a different address than the
 * registered one. It also updates its own address if it is the only member, or is no longer
 * reachable at the registered one.
 *
 * The leader first connects to the new address, because wrong addresses can cost the quorum, and no
 * address can be corrected without a quorum. A member that is still reachable at its registered
 * address keeps it until an operator runs `raft member set`.
 *
 * @module
 */
import { markAsRemoteText } from "../../../base/advice/wire_advice.ts";
import { splitAddress } from "../../../base/address.ts";
import { allMembers, memberOf } from "../../../core/consensus/quorum.ts";
import {
  asError,
  ChangeInProgressError,
  ProtocolError,
  RefusedError,
} from "../../../base/errors.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { Address, MemberChange, NodeId } from "../../../base/types.ts";
import { isOwnAddress, probeNode } from "./probe_node.ts";
import type { Members } from "./members.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import type { PeerAddresses } from "./peer_addresses.ts";

const MOVE_RETRY_MS = 5_000;

type Deps =
  & Dependencies<"runtime" | "clock" | "logger" | "options" | "discovery" | "timing" | "directory">
  & Dependencies<"port" | "transport" | "signal" | "driver" | "ownAddress">
  & {
    readonly members: Members;
    readonly peerAddresses: PeerAddresses;
  };

export class AddressUpdater {
  readonly #deps: Deps;
  #isUpdating = false;
  /** The failed address updates that are waiting for a retry. */
  readonly #failed = new Map<NodeId, Address>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Returns the registered address if it is not the configured one, but still works. */
  async addressToKeep(): Promise<Address | null> {
    const { options: { knownAs }, logger } = this.#deps;
    const address = this.#deps.ownAddress();
    if (knownAs === undefined || knownAs === address) return null;
    if (await isOwnAddress(this.#deps, { address: knownAs })) return knownAs;
    const message = "This node's address has changed: it is unreachable at its registered address";
    const next =
      "the node advertises the new address, and the leader registers it after connecting to it";
    logger.warn(message, { event: "own_address_changed", known: knownAs, address, next });
    return null;
  }

  /**
   * Warns if the node cannot reach itself at an advertised port other than the listening port.
   * This is no error, because the address may belong to a proxy that only other hosts can reach.
   */
  async checkAdvertised(): Promise<void> {
    const { port: { address: listens }, logger, signal } = this.#deps;
    const address = this.#deps.ownAddress();
    if (signal.aborted || splitAddress(address)?.port === splitAddress(listens)?.port) return;
    if (await isOwnAddress(this.#deps, { address, signal }) || signal.aborted) return;
    logger.warn("This node is unreachable at its advertised address", {
      event: "own_address_unreachable",
      address,
      listens,
      next: "listen on the advertised port, unless a proxy or NAT forwards it to this node",
    });
  }

  /** On the leader, starts the update of one outdated address. */
  updateNext(): void {
    const driver = this.#deps.driver();
    const address = this.#deps.ownAddress();
    if (this.#isUpdating || driver === null || !driver.consensus.isLeader) return;
    const { nodeId: id, configuration } = driver.consensus;
    const known = memberOf(configuration, id)?.address;
    const isFree = known === "" || allMembers(configuration).length === 1;
    if (known === undefined || known === address || !isFree) return this.#updateMovedPeer(driver);
    const change: MemberChange = { action: "setAddress", id, address, instanceId: "" };
    const { clock, logger, timing } = this.#deps;
    this.#isUpdating = true;
    driver.changeMembership({ changes: [change], force: false }).then(() => {
      this.#isUpdating = false;
      logger.info("Updated this node's address in the membership", {
        event: "own_address_updated",
        address,
      });
    }, (error) => {
      this.#isUpdating = false;
      // A new leader has not committed an entry yet, so retry soon. After any other error, the next
      // election triggers the retry.
      if (!(error instanceof ChangeInProgressError)) return;
      clock.setTimer(() => this.updateNext(), timing.heartbeatMs);
    });
  }

  /** Throws a RefusedError unless the right member responds at each new address in `changes`. */
  async checkNewAddresses(changes: readonly MemberChange[]): Promise<void> {
    for (const { action, id, address } of changes) {
      const current = this.#deps.members.membership?.latest.configuration;
      const known = current === undefined ? null : memberOf(current, id);
      if (action !== "setAddress" || known === null || known.address === address) continue;
      // The validation of the membership change rejects a malformed address later.
      if (splitAddress(address) === null) continue;
      try {
        const hello = helloOfClient(this.#deps.directory.identity, id);
        const { reply } = await probeNode(this.#deps.runtime, { address, hello });
        if (reply.refusal !== "none") throw new ProtocolError(markAsRemoteText(reply.reason));
        this.#deps.members.checkInstance(id, reply.instanceId);
      } catch (error) {
        const cause = asError(error);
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

  #updateMovedPeer(driver: DriverLoop): void {
    const { clock, logger, timing } = this.#deps;
    const next = this.#moved(driver).find(({ id, address }) => this.#failed.get(id) !== address);
    if (next === undefined) return;
    const { id, address } = next;
    this.#isUpdating = true;
    this.#changeAddress(driver, { action: "setAddress", id, address, instanceId: "" }).then(() => {
      this.#isUpdating = false;
      logger.info("Updated a member's address", { event: "member_address_updated", id, address });
      this.updateNext();
    }, (error) => {
      this.#isUpdating = false;
      const isBusy = error instanceof ChangeInProgressError;
      if (!isBusy) this.#failed.set(id, address);
      clock.setTimer(() => {
        this.#failed.delete(id);
        this.updateNext();
      }, isBusy ? timing.heartbeatMs : MOVE_RETRY_MS);
    });
  }

  /** Returns the members that advertise another address than the registered one. */
  #moved({ consensus: { nodeId, configuration } }: DriverLoop): { id: NodeId; address: Address }[] {
    const { ownAddress, transport } = this.#deps;
    const { movedIds } = this.#deps.peerAddresses;
    return allMembers(configuration).flatMap(({ id, address: known }) => {
      const advertised = movedIds.includes(id) ? transport.peerReply(id)?.address ?? "" : "";
      const address = id === nodeId ? ownAddress() : advertised;
      return address === "" || address === known ? [] : [{ id, address }];
    });
  }

  async #changeAddress(driver: DriverLoop, change: MemberChange): Promise<void> {
    const { consensus } = driver;
    const { nodeId } = consensus;
    const known = memberOf(consensus.configuration, nodeId)?.address ?? "";
    if (change.id === nodeId && await isOwnAddress(this.#deps, { address: known })) {
      throw new RefusedError(`Node ${nodeId} is still reachable at ${known}`, [], {
        fix: ["restart the node at its new address first, with the same data directory and id"],
      });
    }
    if (consensus.isLeader) await this.checkNewAddresses([change]);
    const isFound = this.#deps.discovery !== undefined;
    const reached = [change.id];
    await driver.changeMembership({ changes: [change], force: false, reached, isFound });
  }
}
