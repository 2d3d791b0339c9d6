/**
 * Tracks pending membership changes and leadership transfers, which only a leader can perform. Each
 * request is passed to the consensus core as an opaque `source`, and the core returns it with the
 * outcome.
 *
 * @module
 */
import type { ChangeRefusal } from "../../consensus/change_refusal.ts";
import type { ChangeOutcome, TransferFailure, TransferOutcome } from "../../consensus/effects.ts";
import {
  ChangeInProgressError,
  InvalidRequestError,
  LeadershipLostError,
  NotFoundError,
  type RaftError,
  RefusedError,
} from "../../../base/errors.ts";
import type { Index, NodeId, Revocation } from "../../../base/types.ts";
import type { Inbox } from "../inbox.ts";
import type { LeaderContact } from "./leader_contact.ts";
import { describeRefusal } from "./change_advice.ts";
import type { MembershipRequest, TransferResult } from "./requests.ts";

interface PendingChange {
  readonly resolve: (configurationIndex: Index) => void;
  readonly reject: (error: RaftError) => void;
}

interface PendingTransfer {
  /** The requested new leader, or null for the most up-to-date voter. */
  readonly target: NodeId | null;
  readonly result: Promise<TransferResult>;
  readonly resolve: (result: TransferResult) => void;
  readonly reject: (error: RaftError) => void;
}

/** The transfer failures after which this node is still the leader. */
type TransferFailureWhileLeader = Exclude<TransferFailure, "not_leader" | "leader_unknown">;

const REASONS: Readonly<Record<TransferFailureWhileLeader, string>> = {
  "not_a_voter": "it is not a voter",
  "is_witness": "it is the witness, which has no data to serve",
  "no_other_voter": "there is no other voter",
  "target_down": "it is not connected to the leader",
  "target_behind": "its state machine has not applied the log yet",
  "replaced": "a newer transfer request replaced this one",
  "target_gone": "it is no longer a voter",
  "timed_out": "no node took over within an election timeout, so this node remains the leader",
  "elected_again": "this node was elected again",
};

/** The reasons for a transfer without a specific target. */
const UNTARGETED_REASONS: Readonly<Record<TransferFailureWhileLeader, string>> = {
  ...REASONS,
  "target_down": "no other voter is connected to the leader",
  "target_behind": "no other voter has applied the log yet",
};

const LOST_IN_CHANGE = "The node lost leadership while the membership change was in its log: " +
  "the change may or may not complete";
const STOPPED_IN_CHANGE =
  "The node stopped during the membership change: the change may still complete";

export class LeaderRequests {
  readonly #driver: Inbox;
  readonly #leaderContact: LeaderContact;
  readonly #pendingChanges = new Set<PendingChange>();
  readonly #pendingTransfers = new Set<PendingTransfer>();

  constructor(driver: Inbox, contact: LeaderContact) {
    this.#driver = driver;
    this.#leaderContact = contact;
  }

  /** Resolves after the change is committed. `unconnected` lists the peers without a connection. */
  changeMembership(request: MembershipRequest, unconnected: readonly NodeId[]): Promise<Index> {
    return new Promise((resolve, reject) => {
      const change: PendingChange = { resolve, reject };
      this.#pendingChanges.add(change);
      this.#driver.push({ type: "changeMembership", ...request, unconnected, source: change });
    });
  }

  /** Resolves after the list is committed. Fails if the configuration `basedOn` is outdated. */
  setRevocations(revocations: readonly Revocation[], basedOn: Index): Promise<Index> {
    return new Promise((resolve, reject) => {
      const change: PendingChange = { resolve, reject };
      this.#pendingChanges.add(change);
      this.#driver.push({ type: "setRevocations", revocations, basedOn, source: change });
    });
  }

  onChangeOutcome(outcome: ChangeOutcome): void {
    const change = outcome.source as PendingChange;
    if (!this.#pendingChanges.delete(change)) return;
    if (outcome.type === "done") change.resolve(outcome.configurationIndex);
    else if (outcome.type === "refused") change.reject(this.#changeRefusalError(outcome.refusal));
    else change.reject(new LeadershipLostError(LOST_IN_CHANGE));
  }

  /** The caller shares a pending transfer if it has the same target, or if `target` is null. */
  transfer(target: NodeId | null): Promise<TransferResult> {
    for (const transfer of this.#pendingTransfers) {
      if (target === null || target === transfer.target) return transfer.result;
    }
    const { promise: result, resolve, reject } = Promise.withResolvers<TransferResult>();
    // Avoid an unhandled rejection if the caller is no longer waiting.
    result.catch(() => {});
    const transfer: PendingTransfer = { target, result, resolve, reject };
    this.#pendingTransfers.add(transfer);
    this.#driver.push({ type: "transferLeadership", target, source: transfer });
    return result;
  }

  /** Ignores transfers that the core started by itself. */
  onTransferOutcome(outcome: TransferOutcome): void {
    const transfer = outcome.source as PendingTransfer;
    if (!this.#pendingTransfers.delete(transfer)) return;
    const [next] = this.#pendingTransfers;
    if (outcome.failure === null) {
      transfer.resolve({ leaderId: outcome.leaderId, term: outcome.term });
    } else if (outcome.failure === "replaced" && transfer.target === null && next !== undefined) {
      // This caller accepts any new leader, so it shares the result of the newer transfer.
      next.result.then(transfer.resolve, transfer.reject);
    } else transfer.reject(this.#transferError(outcome.failure, transfer.target));
  }

  failAll(error: () => RaftError): void {
    for (const { reject } of this.#pendingChanges) {
      reject(new LeadershipLostError(STOPPED_IN_CHANGE));
    }
    for (const { reject } of this.#pendingTransfers) reject(error());
    this.#pendingChanges.clear();
    this.#pendingTransfers.clear();
  }

  #changeRefusalError(refusal: ChangeRefusal): RaftError {
    const { message, why, fix = [], reasonCode } = describeRefusal(refusal);
    switch (refusal.reason) {
      case "not_leader":
        return this.#leaderContact.notLeader();
      case "in_progress":
        return new ChangeInProgressError(message);
      case "not_found":
        return new NotFoundError(message);
      case "invalid":
        return new InvalidRequestError(message);
      case "refused":
        return new RefusedError(message, why, { fix, reasonCode });
    }
  }

  #transferError(failure: TransferFailure, target: NodeId | null): RaftError {
    if (failure === "not_leader") return this.#leaderContact.notLeader();
    const suffix = target === null ? "" : ` to node ${target}`;
    if (failure === "leader_unknown") {
      return new LeadershipLostError(
        `Transferred leadership${suffix}, but no new leader was seen within an election timeout`,
      );
    }
    const why = (target === null ? UNTARGETED_REASONS : REASONS)[failure];
    return new RefusedError(`Cannot transfer leadership${suffix}: ${why}`, []);
  }
}
