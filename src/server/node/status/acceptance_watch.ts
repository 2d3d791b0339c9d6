/**
 * Keeps writes available if the leader cannot accept connections, and reports it if they are not.
 *
 * A leader that is full of clients still accepts forwarded writes (port/connection_limits.ts), so it
 * remains the leader. A leader with an invalid certificate keeps its peer connections and so its
 * quorum, but neither clients nor forwarding followers can connect to it. It transfers leadership.
 *
 * Each node reports in its keepalives whether it accepts connections. The leader transfers only to
 * a server that does, so leadership stays in place if no server does.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import type { NodeId } from "../../../base/types.ts";
import { allServers, votingServers } from "../../../core/consensus/witness_quorum.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { ConnectionAcceptance } from "../../../core/transport/peer_hot_codec.ts";
import { fitTargets } from "../leadership/target_fitness.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";

/** A transfer blocks writes for up to one election timeout, so repeated failures are spaced out. */
const RETRY_TIMEOUTS_MAX = 32;

const FULL_NOTE: Note = {
  code: "connection_limit",
  message: "it rejects new clients, because it has reached its connection limit",
};

type Deps =
  & Dependencies<"clock" | "logger" | "options" | "timing" | "directory">
  & Dependencies<"port" | "transport" | "timers" | "driver">;

export class AcceptanceWatch {
  readonly #deps: Deps;
  /** True if the certificate was already invalid at the previous check. */
  #wasCertificateInvalid = false;
  /** The number of consecutive failed transfers, and the earliest time for the next one. */
  #failedTransferCount = 0;
  #retryAtMs = -Infinity;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  start(driver: DriverLoop): void {
    if (this.#deps.port.certificate !== null) this.#pollCertificate(driver);
  }

  get notes(): Note[] {
    const message = this.#writesBlockedReason;
    return [
      ...this.#deps.port.acceptance === "full" ? [FULL_NOTE] : [],
      ...message === null ? [] : [{ code: "clients_blocked", message } as const],
    ];
  }

  /**
   * Returns the target for a requested leadership transfer. Null lets the consensus core choose.
   *
   * @throws {RefusedError} If no client could write to the requested target, or to any target.
   */
  transferTarget(driver: DriverLoop, requested: NodeId | null): NodeId | null {
    const { consensus } = driver;
    if (!consensus.isLeader || requested === consensus.nodeId) return requested;
    const isInvalid = (id: NodeId): boolean => this.#acceptanceOf(id) === "invalidCertificate";
    if (requested === null) {
      const others = votingServers(consensus.configuration).map(({ id }) => id)
        .filter((id) => id !== consensus.nodeId);
      if (others.length === 0 || !others.every(isInvalid)) return this.preferredTarget(driver);
      throw new RefusedError("Cannot transfer leadership", [
        "no other voting server has a valid certificate, so none accepts connections",
      ], { fix: ["renew the certificates of the other servers"] });
    }
    if (!isInvalid(requested)) return requested;
    throw new RefusedError(`Cannot transfer leadership to node ${requested}`, [
      "its certificate is not valid, so it accepts no connections",
    ], { fix: [`renew the certificate of node ${requested}, or choose another node`] });
  }

  /** Avoids a server with an invalid certificate if possible. Null lets the consensus core choose. */
  preferredTarget(driver: DriverLoop): NodeId | null {
    const needsChoice = driver.consensus.configuration.voters
      .some(({ id }) => this.#acceptanceOf(id) === "invalidCertificate");
    return needsChoice ? fitTargets(this.#deps.transport, driver)[0] ?? null : null;
  }

  /** Returns why a new client cannot write, or null. */
  get #writesBlockedReason(): string | null {
    const driver = this.#deps.driver();
    const leader = driver?.leaderContact.leader;
    if (!leader) return null;
    if (this.#acceptanceOf(leader.id) === "invalidCertificate") {
      return `new clients cannot write, because the certificate of leader ${leader.id} is not valid`;
    }
    const servers = allServers(driver.consensus.configuration);
    const isOpen = servers.some(({ id }) => this.#acceptanceOf(id) === "open");
    const isFull = !isOpen && this.#acceptanceOf(leader.id) === "full";
    return isFull ? "new clients cannot write, because no server accepts their connections" : null;
  }

  /** Null for a peer that is not connected. */
  #acceptanceOf(id: NodeId): ConnectionAcceptance | null {
    const { options, port, transport } = this.#deps;
    const state = id === options.nodeId ? port : transport.stateOf(id);
    return state && (state.acceptance ?? "open");
  }

  /** Polls, because a change of the wall clock can also invalidate a certificate. */
  #pollCertificate(driver: DriverLoop): void {
    const { clock, port, timers, timing } = this.#deps;
    timers.setTimer(() => this.#pollCertificate(driver), timing.electionTimeoutMs / 2);
    const isInvalid = port.acceptance === "invalidCertificate";
    // Certificates often expire together, so wait one keepalive interval for the peers' reports.
    const isDue = isInvalid && this.#wasCertificateInvalid && clock.nowMs() >= this.#retryAtMs;
    this.#wasCertificateInvalid = isInvalid;
    if (isDue && driver.consensus.isLeader) void this.#transferLeadership(driver);
  }

  async #transferLeadership(driver: DriverLoop): Promise<void> {
    const { clock, directory: { identity }, logger, timing } = this.#deps;
    const successors = fitTargets(this.#deps.transport, driver);
    const isBusy = driver.consensus.status().transferTarget !== null;
    if (successors.length === 0 || isBusy || identity.isWitness === true) return;
    const target = successors[this.#failedTransferCount % successors.length]!;
    logger.warn("Transferring leadership, because this node's certificate is not valid", {
      event: "certificate_transfer",
      target,
    });
    const isDone = await driver.transferLeadership(target).then(() => true, () => false);
    this.#failedTransferCount = isDone ? 0 : this.#failedTransferCount + 1;
    const timeouts = Math.min(2 ** this.#failedTransferCount, RETRY_TIMEOUTS_MAX);
    this.#retryAtMs = clock.nowMs() + timeouts * timing.electionTimeoutMs;
  }
}
