/**
 * The admission of commands to the log: every check that can be made of one before it is there.
 * What is in the log is applied whatever it says, on every node; so whoever is refused here is told
 * that nothing was applied, and what to do.
 *
 * "Is there room?" is asked at four places, each for what it alone knows:
 *
 * 1. The client, for its own memory: beyond CLIENT_REQUESTS_MAX under way a request waits there,
 *    which costs the cluster nothing (client/operations/request_scheduler.ts).
 * 2. The connection, for the node's memory: it holds any client to that number, also one that is
 *    not ours (node/clients/client_service_connection.ts).
 * 3. Here, for the state: the store's quota, and a client's share of leases and sessions. Who
 *    passes joins a queue that is bounded for all clients together (proposals.ts).
 * 4. The core, for the log: whether enough voters have disk space, and how much is appended and not
 *    committed. It refuses a whole batch (consensus/own_entries.ts).
 *
 * @module
 */
import { holdsFormatFix } from "../driver_advice.ts";
import type { Consensus } from "../../consensus/consensus.ts";
import {
  commandFixOf,
  InvalidRequestError,
  OverloadedError,
  RaftError,
  RefusedError,
  TooLargeError,
} from "../../../base/errors.ts";
import { ENTRY_BYTES_MAX } from "../../../base/limits.ts";
import { COMMAND_ID_BYTES } from "../../state_machine/exactly_once/command_id.ts";
import { FORMAT_MAX, type MachineVersion, machineVersionOf } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Facts } from "../inbox.ts";
import type { LeaderContact } from "./leader_contact.ts";
import type { ClientShares } from "./client_shares.ts";
import type { Proposal } from "./proposals.ts";
import { describeWait } from "./upgrade_advice.ts";

/** The largest command that fits into an entry with its id. */
const COMMAND_BYTES_MAX = ENTRY_BYTES_MAX - COMMAND_ID_BYTES;

const RAISING = "Cannot validate the command while the state machine version is being upgraded";

type AdmissionOptions = Pick<DriverOptions, "consensus" | "gate" | "limitReports">;

/** What else it stands on. */
interface AdmissionParts {
  readonly contact: LeaderContact;
  readonly shares: ClientShares;
}

export class Admission {
  /** Why a leader takes no command any more; null while it does. */
  refusal: RaftError | null = null;
  readonly #options: AdmissionOptions;
  readonly #driver: Facts;
  readonly #contact: LeaderContact;
  readonly #shares: ClientShares;

  /** Judges for this driver. */
  constructor(options: AdmissionOptions, driver: Facts, { contact, shares }: AdmissionParts) {
    this.#options = options;
    this.#driver = driver;
    this.#contact = contact;
    this.#shares = shares;
  }

  /** The command as it is to wait for the log, or why it may not. */
  judge(proposal: Proposal): Proposal | RaftError {
    const { commandId, command } = proposal;
    if (command.length > COMMAND_BYTES_MAX) {
      return new TooLargeError(
        `The command is too large: it has ${command.length} bytes, expected at most ` +
          `${COMMAND_BYTES_MAX}`,
        { fix: ["split the command into smaller requests, or store large data elsewhere"] },
      );
    }
    const { gate, consensus } = this.#options;
    const { isLeader, configuration: { format } } = consensus;
    if (this.refusal !== null) return isLeader ? this.refusal : this.#contact.notLeader();
    const early = gate.inForce.isTold ? this.#earlyError(proposal) : null;
    if (early !== null) return isLeader ? early : this.#contact.notLeader();
    // Whoever has the newest format need not look.
    if (format < FORMAT_MAX && isLeader && gate.formatOf(command) > format) {
      return tooEarlyError(consensus);
    }
    const refusal = gate.refusal(commandId, command);
    // A leader that is of a newer version may well take it.
    if (refusal !== null) {
      return isLeader ? this.#refusedError(refusal) : this.#contact.notLeader();
    }
    return this.#denialOf(proposal) ?? (isLeader ? this.#shortageFor(proposal) : null) ??
      (isLeader ? this.#withinShare(proposal) : proposal);
  }

  /**
   * Why a command has to wait for a later version; null where it need not. It is judged by what is
   * applied, which no other leader can take back, and which `refusal` is told.
   */
  #earlyError({ commandId, command }: Proposal): RaftError | null {
    const { gate, consensus } = this.#options;
    const { version, versions } = gate.inForce;
    const needed = Math.max(versions.oldest, gate.versionOf(commandId, command));
    if (needed <= version) return null;
    if (needed > versions.newest) {
      return new InvalidRequestError(
        `The command needs version ${needed} of the state machine, but machineVersions supports ` +
          `at most version ${versions.newest}`,
      );
    }
    const error = versionError(consensus, needed);
    // A cluster that has just formed gets its version with the last connection.
    const isSoon = error === null || gate.inForce.isTooOld;
    return isSoon ? new OverloadedError(error?.message ?? RAISING) : error;
  }

  /** The error for what the state machine refuses, which its next version may take. */
  #refusedError(refusal: string): RaftError {
    const { gate: { inForce }, consensus } = this.#options;
    const { version, versions } = inForce;
    const waits = versionError(consensus, version + 1)?.why.join("; ");
    if (waits === undefined) {
      const isRaising = version < versions.newest;
      return isRaising ? new OverloadedError(RAISING) : new InvalidRequestError(refusal);
    }
    return new InvalidRequestError(
      `${refusal} (version ${version} is active, and the upgrade to the next version is waiting ` +
        `for ${waits})`,
    );
  }

  /** Why a command is refused to whoever sends it; null where it is allowed. */
  #denialOf({ sink, commandId, command }: Proposal): RaftError | null {
    const { judge = null } = sink;
    if (judge === null) return null;
    const { isLeader } = this.#driver;
    if (judge.isByRules && isLeader && !this.#hasAppliedAll) {
      return new OverloadedError(
        "Cannot check the command's permissions until the new leader has applied its log",
      );
    }
    const denied = judge.commandError(commandId, command);
    // A follower may not have heard yet that it is allowed.
    return denied === null || isLeader ? denied : this.#contact.notLeader();
  }

  /** Why the state machine has no room for what a command writes; null where it has. */
  #shortageFor({ commandId, command }: Proposal): RaftError | null {
    const { gate, limitReports } = this.#options;
    const error = gate.shortage(commandId, command);
    if (error === null) return null;
    // It may be in the log, sent to a former leader: then it is applied, and was not refused.
    if (!this.#hasAppliedAll) {
      return new OverloadedError(
        "Cannot accept the command until the new leader has applied its log",
      );
    }
    const fix = commandFixOf(error).join(", ");
    limitReports.refused("quota", { client: "", reason: error.why.join("; "), fix });
    return error;
  }

  /** Refuses a client what it has too much of, where the command gives it something to keep. */
  #withinShare(proposal: Proposal): Proposal | RaftError {
    const { sink, commandId, command } = proposal;
    if (sink.clientName === undefined) return proposal;
    const grant = this.#options.gate.grantOf(commandId, command);
    if (grant === null) return proposal;
    const answered = this.#shares.ask(grant, sink.clientName, sink);
    return answered instanceof RaftError ? answered : { ...proposal, sink: answered };
  }

  /** Whether a leader has applied what was in the log before it led. */
  get #hasAppliedAll(): boolean {
    return this.#driver.appliedTerm === this.#driver.term;
  }
}

/**
 * The error for a command that needs a later version of the state machine than that in force; null
 * where no member keeps the cluster from it.
 */
export function versionError(consensus: Consensus, needed: MachineVersion): RefusedError | null {
  const version = machineVersionOf(consensus.configuration);
  const waits = needed > version ? consensus.versionWaits(needed).map(describeWait) : [];
  if (waits.length === 0) return null;
  const why = waits.map(({ id, reason }) => `node ${id}: ${reason}`);
  return new RefusedError(
    `Cannot accept the command yet: it needs version ${needed} of the state machine, but ` +
      `version ${version} stays active until every node is ready (${why.join("; ")})`,
    why,
    { lacks: "upgrade" },
  );
}

/** The error for what some member does not know yet; the leader can say which. */
export function tooEarlyError(consensus: Consensus): RaftError {
  const { configuration: { format }, formatWaits } = consensus.status();
  const holders = formatWaits.filter(({ cause }) => cause === "holds_format");
  const waits = formatWaits.map((wait) =>
    `node ${wait.id}: ${
      holders.includes(wait)
        ? "it is configured to block format upgrades"
        : describeWait(wait).reason
    }`
  );
  const nobody = consensus.isLeader
    ? "try again"
    : "the leader reports which nodes are not upgraded";
  const why = waits.length === 0 ? nobody : waits.join("; ");
  return new RefusedError(
    "Cannot accept the request yet: it needs a newer data format, but the cluster stays at " +
      `format ${format} until every node is upgraded (${why})`,
    waits,
    { fix: holders.map(({ id }) => holdsFormatFix(id)), lacks: "upgrade" },
  );
}
