/**
 * Admission control: runs every check that is possible before a command is appended to the log.
 * After a command is in the log, every node applies it regardless of its content. A client that is
 * rejected here receives an error that states that nothing was applied, and what to do.
 *
 * Capacity is checked in four layers, because each layer has information that the others lack:
 *
 * 1. The client protects its own memory. Requests beyond `CLIENT_REQUESTS_MAX` in flight wait in
 *    the client, at no cost to the cluster (client/operations/request_scheduler.ts).
 * 2. The connection protects the node's memory. It enforces the same limit on every client,
 *    including third-party clients (node/clients/client_service_connection.ts).
 * 3. This module protects the replicated state. It checks the store's quota and the per-client
 *    limits for leases and sessions. Accepted commands enter a bounded queue that all clients share
 *    (proposals.ts).
 * 4. The consensus core protects the log. It checks that enough voters have disk space, and limits
 *    the uncommitted entries. It rejects a whole batch at once (consensus/own_entries.ts).
 *
 * @module
 */
import { holdsFormatFix } from "../driver_advice.ts";
import type { Consensus } from "../../consensus/consensus.ts";
import {
  cliFixLines,
  InvalidRequestError,
  OverloadedError,
  RaftError,
  RefusedError,
  TooLargeError,
} from "../../../base/errors.ts";
import { ENTRY_BYTES_MAX } from "../../../base/limits.ts";
import { COMMAND_ID_BYTES } from "../../../wire/messages/command_id.ts";
import type { StampRefusal } from "../../state_machine/machine_stamping.ts";
import { FORMAT_MAX, type MachineVersion, machineVersionOf } from "../../../base/types.ts";
import { NO_BUDGETS, SMALL_MESSAGE_BYTES } from "../../../base/runtime/memory_budgets.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView } from "../inbox.ts";
import { overdrawnError } from "../space/space_messages.ts";
import type { LeaderContact } from "./leader_contact.ts";
import type { ClientShares } from "./client_shares.ts";
import { observedSink } from "./observed_sink.ts";
import type { Proposal } from "./proposals.ts";
import { requestShapeError } from "./request_shape.ts";
import type { SpaceAdmission } from "../space/space_admission.ts";
import { describeUpgradeWait } from "./upgrade_advice.ts";

const COMMAND_BYTES_MAX = ENTRY_BYTES_MAX - COMMAND_ID_BYTES;

const UPGRADING = "Cannot validate the command while the state machine version is being upgraded";

type AdmissionOptions = Pick<
  DriverOptions,
  "consensus" | "gate" | "limitReports" | "budgets" | "responses"
>;

interface AdmissionParts {
  readonly leaderContact: LeaderContact;
  readonly clientShares: ClientShares;
  readonly space: Pick<SpaceAdmission, "isRestricted">;
}

export class AdmissionControl {
  /** Set if the node is stuck. A leader then rejects every command with this error. */
  stuckError: RaftError | null = null;
  readonly #options: AdmissionOptions;
  readonly #driver: DriverView;
  readonly #leaderContact: LeaderContact;
  readonly #clientShares: ClientShares;
  readonly #space: AdmissionParts["space"];
  #pendingResultBytes = 0;

  constructor(
    options: AdmissionOptions,
    driver: DriverView,
    { leaderContact, clientShares, space }: AdmissionParts,
  ) {
    this.#options = options;
    this.#driver = driver;
    this.#leaderContact = leaderContact;
    this.#clientShares = clientShares;
    this.#space = space;
  }

  /** Returns the proposal to queue, or the error that rejects it. */
  check(proposal: Proposal): Proposal | RaftError {
    const { commandId, command } = proposal;
    if (command.length > COMMAND_BYTES_MAX) {
      return new TooLargeError(
        `The command is too large: it has ${command.length} bytes, expected at most ` +
          `${COMMAND_BYTES_MAX}`,
        { fix: ["split the command into smaller requests, or store large data elsewhere"] },
      );
    }
    const { gate, consensus, budgets = NO_BUDGETS } = this.#options;
    const { isLeader, configuration: { format } } = consensus;
    if (this.stuckError !== null) {
      return isLeader ? this.stuckError : this.#leaderContact.notLeader();
    }
    const early = requestShapeError(command, gate.store, budgets) ??
      (gate.activeVersion.isVersioned ? this.#versionNotActiveError(proposal) : null);
    if (early !== null) return isLeader ? early : this.#leaderContact.notLeader();
    // Skip inspecting the command if the cluster already uses the newest format.
    if (format < FORMAT_MAX && isLeader && gate.requiredFormat(command) > format) {
      return formatTooOldError(consensus);
    }
    const refusal = gate.refusalReason(commandId, command);
    // A follower redirects instead of rejecting, because a leader on a newer version may accept the
    // command.
    if (refusal !== null) {
      return isLeader ? this.#machineRefusalError(refusal) : this.#leaderContact.notLeader();
    }
    return this.#authorizationError(proposal) ?? (isLeader ? this.#quotaError(proposal) : null) ??
      (isLeader ? this.#reserveResult(proposal) ?? this.#enforceClientLimit(proposal) : proposal);
  }

  /**
   * Rejects the queued commands that were admitted before writes became restricted, and returns the
   * others. A full queue is larger than the space that must remain for deletions.
   */
  recheckSpace(proposals: Proposal[]): Proposal[] {
    if (!this.#space.isRestricted) return proposals;
    return proposals.filter((proposal) => {
      const error = this.#isRestricted(proposal) ? this.#quotaError(proposal) : null;
      if (error !== null) proposal.sink.proposalFailed(proposal.correlationId, error);
      return error === null;
    });
  }

  /**
   * Rejects a command that needs a newer state machine version. The check uses the version in the
   * applied state, because no other leader can revert it and `gate.refusal` validates against it.
   */
  #versionNotActiveError({ commandId, command }: Proposal): RaftError | null {
    const { gate, consensus } = this.#options;
    const { version, versions } = gate.activeVersion;
    const needed = Math.max(versions.oldest, gate.requiredVersion(commandId, command));
    if (needed <= version) return null;
    if (needed > versions.newest) {
      return new InvalidRequestError(
        `The command needs version ${needed} of the state machine, but its code supports ` +
          `at most version ${versions.newest}`,
      );
    }
    const error = versionError(consensus, needed);
    // Return a retryable error if the upgrade is imminent. A new cluster upgrades its version as
    // soon as the last member connects.
    const isSoon = error === null || gate.activeVersion.isTooOld;
    return isSoon ? new OverloadedError(error?.message ?? UPGRADING) : error;
  }

  /** Returns the error for a command that the state machine rejected as it left the queue. */
  stampError({ reason, neededVersion }: StampRefusal): RaftError {
    if (neededVersion === null) return this.#machineRefusalError(reason);
    const { gate: { activeVersion }, consensus } = this.#options;
    const why = versionError(consensus, neededVersion)?.why;
    if (why === undefined && neededVersion <= activeVersion.versions.newest) {
      return new OverloadedError(UPGRADING);
    }
    return new RefusedError(
      `Cannot accept the command before version ${neededVersion} of the state machine is active: ` +
        reason,
      why ?? [`the leader supports at most version ${activeVersion.versions.newest}`],
      { fix: ["deploy the new release on every node, and retry"], lacks: "upgrade" },
    );
  }

  /** Accounts for a pending upgrade, because the next version may accept the command. */
  #machineRefusalError(refusal: string): RaftError {
    const { gate: { activeVersion }, consensus } = this.#options;
    const { version, versions } = activeVersion;
    const waits = versionError(consensus, version + 1)?.why.join("; ");
    if (waits === undefined) {
      const isUpgrading = version < versions.newest;
      return isUpgrading ? new OverloadedError(UPGRADING) : new InvalidRequestError(refusal);
    }
    return new InvalidRequestError(
      `${refusal} (version ${version} is active, and the upgrade to the next version is waiting ` +
        `for ${waits})`,
    );
  }

  #authorizationError({ sink, commandId, command }: Proposal): RaftError | null {
    const { authorizer = null } = sink;
    if (authorizer === null) return null;
    const { isLeader } = this.#driver;
    if (authorizer.isByRules && isLeader && !this.#hasAppliedEarlierTerms) {
      return new OverloadedError(
        "Cannot check the command's permissions until the new leader has applied its log",
      );
    }
    const denied = authorizer.commandError(commandId, command);
    // A follower redirects instead of denying, because it may not have applied the permission yet.
    return denied === null || isLeader ? denied : this.#leaderContact.notLeader();
  }

  #isRestricted({ sink, commandId, command }: Proposal): boolean {
    if (!this.#space.isRestricted || sink.isInternal === true) return false;
    return this.#options.gate.addsData(commandId, command);
  }

  #quotaError(proposal: Proposal): RaftError | null {
    const { commandId, command } = proposal;
    const { gate, limitReports } = this.#options;
    const error = this.#isRestricted(proposal)
      ? overdrawnError(gate.store)
      : gate.capacityError(commandId, command);
    if (!(error instanceof RefusedError)) return error;
    // The command may be a retry that a previous leader has already appended. It would then be
    // applied, so a definite rejection would be wrong.
    if (!this.#hasAppliedEarlierTerms) {
      return new OverloadedError(
        "Cannot accept the command until the new leader has applied its log",
      );
    }
    const fix = cliFixLines(error).join(", ");
    limitReports.reportRejection("quota", { client: "", reason: error.why.join("; "), fix });
    return error;
  }

  /**
   * Limits the large results of the pending commands, which delay all later commands, and need memory
   * until their clients have read them. Returns null if the result is not large.
   */
  #reserveResult(proposal: Proposal): Proposal | RaftError | null {
    const { gate, responses, budgets = NO_BUDGETS } = this.#options;
    const bytes = gate.store.memory?.resultBytesOf?.(proposal.command) ?? 0;
    if (bytes <= SMALL_MESSAGE_BYTES) return null;
    const hasMemory = budgets.fits("pendingResults", this.#pendingResultBytes) &&
      responses?.hasRoom("unsentReads") !== false && budgets.fitsWithCopies(bytes);
    if (!hasMemory) {
      return new OverloadedError(
        `Cannot accept the command because the leader has no memory for a result of ${bytes} bytes`,
      );
    }
    this.#pendingResultBytes += bytes;
    const sink = observedSink(proposal.sink, () => this.#pendingResultBytes -= bytes);
    return { ...proposal, sink };
  }

  /** Enforces the per-client limit if the command creates a session or a lease. */
  #enforceClientLimit(proposal: Proposal): Proposal | RaftError {
    const { sink, commandId, command } = proposal;
    if (sink.clientName === undefined) return proposal;
    const grant = this.#options.gate.grantKind(commandId, command);
    if (grant === null) return proposal;
    const counting = this.#clientShares.reserve(grant, sink.clientName, sink);
    return counting instanceof RaftError ? counting : { ...proposal, sink: counting };
  }

  /** True if this leader has applied all entries from earlier terms. */
  get #hasAppliedEarlierTerms(): boolean {
    return this.#driver.appliedTerm === this.#driver.term;
  }
}

/**
 * Returns the refusal of a command that needs the state machine version `needed`, or null if no
 * member blocks the upgrade to it.
 */
export function versionError(consensus: Consensus, needed: MachineVersion): RefusedError | null {
  const version = machineVersionOf(consensus.configuration);
  const waits = needed > version ? consensus.versionWaits(needed).map(describeUpgradeWait) : [];
  if (waits.length === 0) return null;
  const why = waits.map(({ id, reason }) => `node ${id}: ${reason}`);
  return new RefusedError(
    `Cannot accept the command yet: it needs version ${needed} of the state machine, but ` +
      `version ${version} stays active until every node is ready (${why.join("; ")})`,
    why,
    { lacks: "upgrade" },
  );
}

/** Returns the error for a request that needs a newer data format than the cluster uses. */
export function formatTooOldError(consensus: Consensus): RaftError {
  const { configuration: { format }, formatWaits } = consensus.status();
  const holders = formatWaits.filter(({ cause }) => cause === "holds_format");
  const waits = formatWaits.map((wait) =>
    `node ${wait.id}: ${
      holders.includes(wait)
        ? "it is configured to block format upgrades"
        : describeUpgradeWait(wait).reason
    }`
  );
  const fallback = consensus.isLeader
    ? "try again"
    : "the leader reports which nodes are not upgraded";
  const why = waits.length === 0 ? fallback : waits.join("; ");
  return new RefusedError(
    "Cannot accept the request yet: it needs a newer data format, but the cluster stays at " +
      `format ${format} until every node is upgraded (${why})`,
    waits,
    { fix: holders.map(({ id }) => holdsFormatFix(id)), lacks: "upgrade" },
  );
}
