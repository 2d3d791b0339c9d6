/**
 * This node's leader priority, and whether it declines leadership. Its keepalives report both.
 *
 * A server that declines is never chosen because of its priority. It can still win an election, or
 * be the target that an operator names. Nothing is stored, so a restart ends the decline.
 *
 * @module
 */
import { type LeaderPriority, outranks, type Term } from "../../../base/types.ts";
import type { RaftStatus, TransferResult } from "../../../core/driver/requests/requests.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { Candidacy } from "../../../core/transport/peer_hot_codec.ts";
import type { Dependencies } from "../dependencies.ts";
import { pausesEffects } from "../options/derived_options.ts";
import { type DeclineReason, declineText } from "./priority_advice.ts";

type StepAsideCause = "request" | "failure";

interface Deps extends Dependencies<"options" | "transport" | "driver"> {
  readonly isStopAnnounced: () => boolean;
}

export class OwnCandidacy {
  readonly priority: LeaderPriority;
  readonly #deps: Deps;
  /** The term in which this node gave up its leadership. Null after it has led again. */
  #steppedAside: { readonly term: Term; readonly cause: StepAsideCause } | null = null;
  #pendingTransferCount = 0;

  constructor(deps: Deps) {
    this.#deps = deps;
    // A witness ignores the option, so that it can share the servers' settings.
    const { witness, leaderPriority = "normal" } = deps.options;
    this.priority = witness === true ? "normal" : leaderPriority;
  }

  get report(): Candidacy {
    const { priority: leaderPriority, connectedVoters } = this;
    return { leaderPriority, connectedVoters, declinesLeadership: this.#declineReason !== null };
  }

  get connectedVoters(): number {
    const { driver, transport } = this.#deps;
    const voters = driver()?.consensus.configuration.voters ?? [];
    return voters.filter(({ id }) => transport.isConnected(id)).length;
  }

  /** True during `stepAside`, including the pause before the core learns of the transfer. */
  get isSteppingAside(): boolean {
    return this.#pendingTransferCount > 0;
  }

  /** Runs a leadership transfer that this node's priority must not undo. */
  async stepAside(
    cause: StepAsideCause,
    transfer: () => Promise<TransferResult>,
  ): Promise<TransferResult> {
    const driver = this.#deps.driver()!;
    if (!driver.isLeader) return await transfer();
    const { term } = driver;
    this.#steppedAside = { term, cause };
    this.#pendingTransferCount += 1;
    try {
      const result = await transfer();
      const successor = this.#deps.transport.stateOf(result.leaderId)?.candidacy;
      // This node's priority cannot undo a transfer to a higher one, so it need not decline.
      const isOutranked = outranks(successor?.leaderPriority ?? "normal", this.priority);
      if (isOutranked && this.#steppedAside?.cause === "request") this.#steppedAside = null;
      return result;
    } finally {
      this.#pendingTransferCount -= 1;
      // The transfer has failed, or its target was this node.
      if (driver.isLeader && !this.isSteppingAside) this.#steppedAside = null;
    }
  }

  roleChanged(): void {
    const driver = this.#deps.driver();
    if (driver?.isLeader && driver.term !== this.#steppedAside?.term) this.#steppedAside = null;
  }

  /** The leader knows only that a server declines, so the server itself reports the reason. */
  get notes(): Note[] {
    const { driver, options: { nodeId }, transport } = this.#deps;
    const reason = this.#declineReason;
    const leader = driver()?.leaderContact.leader;
    const leaderState = leader && transport.stateOf(leader.id);
    if (reason === null || !leaderState) return [];
    const isVoter = driver()!.consensus.configuration.voters.some(({ id }) => id === nodeId);
    const isPreferred = outranks(this.priority, leaderState.candidacy?.leaderPriority ?? "normal");
    if (!isVoter || !isPreferred || this.#deps.options.witness === true) return [];
    return [{ code: "leader_preferred", message: declineText(nodeId, reason) }];
  }

  get statusFields(): Partial<RaftStatus> {
    return this.priority === "normal" ? {} : { leaderPriority: this.priority };
  }

  get #declineReason(): DeclineReason | null {
    if (this.#deps.isStopAnnounced()) return "stopping";
    if (pausesEffects(this.#deps.options)) return "effects_paused";
    return this.#steppedAside?.cause ?? null;
  }
}
