/**
 * Replaces failed members with spares (standby nodes without a vote). The leader checks the members
 * once per election timeout, and executes the step that replacement_plan.ts returns. It counts a
 * member's downtime only from the start of its own leadership.
 *
 * @module
 */
import { allMembers, isVoter, memberOf } from "../../../core/consensus/quorum.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import { ChangeInProgressError, RefusedError } from "../../../base/errors.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import {
  type Address,
  ANY_ID,
  type Member,
  type MemberChange,
  type NodeId,
  type Term,
} from "../../../base/types.ts";
import { REMOVAL_PROTOCOL } from "../../../core/wire/messages/hello.ts";
import type { PendingReplacement } from "../../../core/wire/messages/node_status.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import { declarationOf } from "../options/derived_options.ts";
import type { Running, ThisNode } from "../this_node.ts";
import { waitingWitnessMessage } from "./replacement_advice.ts";
import {
  forecastReplacements,
  keptHolderNotes,
  planReplacement,
  type ReplacementFacts,
  type ReplacementStep,
} from "./replacement_plan.ts";
import { type HoldFacts, mayBeLastHolder } from "./upgrade_holds.ts";
import type { RaftStatus } from "../../../core/driver/requests/requests.ts";
import type { NodeService } from "../node_service.ts";

/** A gap of this many election timeouts between checks means that the process was paused. */
const CHECKS_MISSED_MAX = 2;

/** A new witness counts as waiting for this long after each of its join requests. */
const NEW_WITNESS_MEMORY_MS = 10_000;

interface Outage {
  /** The member's instance id and whether it is a voter. The outage restarts if either changes. */
  readonly identity: string;
  readonly sinceMs: number;
}

export class Replacement implements NodeService {
  readonly #node: ThisNode;
  /** The unreachable members in `#term`. */
  #outages = new Map<NodeId, Outage>();
  #term: Term = 0;
  /** The highest member id at the first check in `#term`. This leader added any higher ones. */
  #lastId: NodeId = 0;
  #checkedMs = -Infinity;
  #nextCheckMs = 0;
  #waitReason: string | null = null;
  #holderNotes: Note[] = [];
  /** The last join request of a witness that is waiting to replace an unreachable one. */
  #newWitness:
    | { readonly address: Address; readonly replaces: NodeId; readonly atMs: number }
    | null = null;
  #timer: TimerHandle | null = null;

  constructor(node: ThisNode) {
    this.#node = node;
  }

  get notes(): Note[] {
    const { options: { found }, running } = this.#node;
    if (found === undefined || !running?.consensus.isLeader) return [];
    if (this.#waitReason !== null) {
      return [{ code: "voters_missing", message: this.#waitReason }, ...this.#holderNotes];
    }
    // Also report missing voters before the first check, and while a promotion is in progress.
    const { configuration } = running.consensus;
    const drained = configuration.drained.filter((id) => !configuration.spares?.includes(id));
    const count = votingServers(configuration).length + drained.length;
    if (count >= found.voters) return this.#holderNotes;
    const message = `only ${count} of ${found.voters} servers have a vote`;
    return [{ code: "voters_missing", message }, ...this.#holderNotes];
  }

  get statusFields(): Partial<RaftStatus> {
    const replacements = this.#pending;
    const { found } = this.#node.options;
    return {
      ...(replacements.length > 0 && { replacements }),
      ...(found && found.replaceAfterMs !== null && { targetVoters: found.voters }),
    };
  }

  /** The voters that this leader will replace, including those that failed after the last check. */
  get #pending(): PendingReplacement[] {
    const { clock, options: { found }, running, timing: { electionTimeoutMs } } = this.#node;
    const replaceAfterMs = found?.replaceAfterMs ?? null;
    if (replaceAfterMs === null || !running?.consensus.isLeader) return [];
    const nowMs = clock.nowMs();
    const checkMs = Math.max(nowMs, this.#nextCheckMs);
    const outages = this.#outagesAt(running, checkMs);
    return forecastReplacements({
      configuration: running.consensus.configuration,
      silentMs: (id) => outages.has(id) ? checkMs - outages.get(id)!.sinceMs : null,
      isFit: (id) => isFit(running, id),
    }, (id) => {
      const dueMs = outages.get(id)!.sinceMs + replaceAfterMs;
      if (dueMs <= this.#checkedMs) return 0;
      // The leader acts at its first check at or after `dueMs`.
      const laterChecks = Math.max(0, Math.ceil((dueMs - checkMs) / electionTimeoutMs));
      return Math.ceil(checkMs + laterChecks * electionTimeoutMs - nowMs);
    });
  }

  onCoreCreated(running: Running): void {
    if (this.#node.options.found !== undefined) this.#scheduleCheck(running);
  }

  #scheduleCheck(running: Running): void {
    const { clock, timing } = this.#node;
    this.#nextCheckMs = clock.nowMs() + timing.electionTimeoutMs;
    this.#timer = clock.setTimer(() => {
      this.#scheduleCheck(running);
      if (running.consensus.isLeader) this.#check(running);
    }, timing.electionTimeoutMs);
  }

  close(): void {
    if (this.#timer !== null) this.#node.clock.clearTimer(this.#timer);
  }

  /** Throws a RefusedError if `changes` transfer a leaving member's vote to an unhealthy spare. */
  checkSpare(running: Running, changes: readonly MemberChange[]): void {
    // With `addSpare`, a voter that blocks an upgrade is demoted instead of removed.
    if (!changes.some(({ action }) => action === "remove" || action === "addSpare")) return;
    for (const { action, id } of changes) {
      if (action !== "promote" || !running.consensus.configuration.spares?.includes(id)) continue;
      const fault = faultOf(running, id);
      if (fault !== null) {
        throw new RefusedError(`Cannot promote spare ${id} because ${fault}`, []);
      }
    }
  }

  /** Throws a ChangeInProgressError to make a new witness wait until the old one is removed. */
  checkNewWitness({ consensus }: Running, changes: readonly MemberChange[]): void {
    const { clock, options: { found }, transport } = this.#node;
    const { configuration } = consensus;
    const joiner = changes.find(({ action, id }) => action === "addWitness" && id === ANY_ID);
    const old = configuration.witness === undefined
      ? null
      : memberOf(configuration, configuration.witness);
    if (joiner === undefined || old === null || (found?.replaceAfterMs ?? null) === null) return;
    // Do not wait if the current witness repeats its own request, or if the witness slot is
    // reserved. Only an operator can release a reserved slot.
    if (old.instanceId === joiner.instanceId || old.instanceId === "") return;
    const isUp = consensus.isUp(old.id) && transport.isConnected(old.id);
    if (isUp && old.address !== joiner.address) return;
    this.#newWitness = { address: joiner.address, replaces: old.id, atMs: clock.nowMs() };
    throw new ChangeInProgressError(waitingWitnessMessage(old.id));
  }

  /** Returns true if a check at `atMs` may use the results of the previous check. */
  #isContinuous({ consensus }: Running, atMs: number): boolean {
    // After a pause of this process, any member may have failed or responded in the meantime.
    return consensus.term === this.#term &&
      atMs - this.#checkedMs < CHECKS_MISSED_MAX * this.#node.timing.electionTimeoutMs;
  }

  /** Returns the unreachable members, as a check at `atMs` would record them. */
  #outagesAt(running: Running, atMs: number): Map<NodeId, Outage> {
    const { options: { nodeId }, transport } = this.#node;
    const { consensus } = running;
    const { configuration } = consensus;
    const before = this.#isContinuous(running, atMs) ? this.#outages : null;
    const unreachable = allMembers(configuration)
      .filter(({ id }) => id !== nodeId && !(consensus.isUp(id) && transport.isConnected(id)));
    return new Map(unreachable.map(({ id, instanceId }) => {
      const identity = `${instanceId} ${isVoter(configuration, id)}`;
      const known = before?.get(id);
      return [id, known?.identity === identity ? known : { identity, sinceMs: atMs }];
    }));
  }

  #check(running: Running): void {
    const { clock, logger, options } = this.#node;
    const { consensus } = running;
    const { term, configuration, followers } = consensus.status();
    const nowMs = clock.nowMs();
    const isContinuous = this.#isContinuous(running, nowMs);
    this.#outages = this.#outagesAt(running, nowMs);
    this.#checkedMs = nowMs;
    if (term !== this.#term) {
      this.#lastId = Math.max(...allMembers(configuration).map(({ id }) => id));
    }
    this.#term = term;
    if (!isContinuous) {
      this.#waitReason = null;
      this.#holderNotes = [];
    }
    const { latest, committed } = consensus.membership;
    if (latest.index !== committed?.index || configuration.votersOld.length > 0) return;
    const holdFacts = (member: Member): HoldFacts => ({
      isWitness: member.id === configuration.witness,
      declared: this.#declarationOf(member),
    });
    const reachable = allMembers(configuration).filter(({ id }) => !this.#outages.has(id));
    const newWitness = this.#newWitness;
    const isWitnessWaiting = newWitness !== null && newWitness.replaces === configuration.witness &&
      nowMs - newWitness.atMs < NEW_WITNESS_MEMORY_MS;
    const facts: ReplacementFacts = {
      voters: options.found!.voters,
      replaceAfterMs: options.found!.replaceAfterMs,
      configuration,
      silentMs: (id) => this.#outages.has(id) ? nowMs - this.#outages.get(id)!.sinceMs : null,
      isStarting: (id) =>
        id > this.#lastId && followers.some((one) => one.id === id && one.matchIndex === 0),
      isFit: (id) => isFit(running, id),
      applyBehind: consensus.applyBehind,
      mayHold: (id) =>
        mayBeLastHolder(
          holdFacts(memberOf(configuration, id)!),
          reachable.map(holdFacts),
          configuration,
        ),
      newWitnessAddress: isWitnessWaiting ? newWitness.address : null,
    };
    const { step, waits } = planReplacement(facts);
    this.#holderNotes = keptHolderNotes(facts);
    if (waits !== null && waits !== this.#waitReason) {
      logger.warn("The cluster is missing voters", { event: "voters_wait", reason: waits });
    }
    this.#waitReason = waits;
    if (step !== null) this.#submit(running, step);
  }

  /** The transport keeps a member's last handshake after the connection has closed. */
  #declarationOf({ id, instanceId }: Member): HoldFacts["declared"] {
    const { options, transport } = this.#node;
    if (id === options.nodeId) return declarationOf(options);
    const reply = transport.peerReply(id);
    return reply?.refusal === "none" && reply.instanceId === instanceId ? reply : null;
  }

  /** If the change is rejected, the next check plans it again. */
  #submit({ driver }: Running, { event, changes, message }: ReplacementStep): void {
    const { logger } = this.#node;
    driver.changeMembership({ changes, force: false, isAutomatic: true }).then(
      () => logger.info(message, { event, nodes: changes.map(({ id }) => id) }),
      (error: Error) =>
        logger.debug("Cannot change the voters now", {
          event: "replacement_rejected",
          reason: error.message,
        }),
    );
  }
}

/**
 * Returns true if `changes` remove a connected member that runs an older release. Such a member may
 * be leaving because it stops (`--leave-on-stop`), but cannot mark its request as automatic. It must
 * still be able to rejoin after it is upgraded.
 */
export function mayRemoveItself(
  { transport }: ThisNode,
  changes: readonly MemberChange[],
): boolean {
  return changes.some(({ action, id }) =>
    action === "remove" && transport.isConnected(id) &&
    (transport.peerReply(id)?.protocol ?? 0) < REMOVAL_PROTOCOL
  );
}

function isFit(running: Running, id: NodeId): boolean {
  return running.consensus.isCaughtUp(id) && faultOf(running, id) === null;
}

/** Returns why a spare must not be promoted even if it has caught up, or null. */
function faultOf({ consensus, driver }: Running, id: NodeId): string | null {
  if (consensus.configuration.drained.includes(id)) {
    return "it is drained (its vote was removed for maintenance)";
  }
  if (consensus.status().withoutRoom.includes(id)) return "its disk is full";
  const alarms = [...driver.stateComparison.alarms, ...driver.stuckNodes.all];
  return alarms.some(({ nodeId }) => nodeId === id)
    ? "its state machine is stuck or has diverged"
    : null;
}
