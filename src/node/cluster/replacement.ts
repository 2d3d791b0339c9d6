/**
 * The replacement of dead members by spares, at a leader that was told how many voters there are to
 * be. It looks once an election timeout, and does what replacement_plan.ts says. Silence counts
 * from when this node leads: what an earlier leader has heard, it does not know.
 *
 * @module
 */
import { allMembers, isVoter, votingServers } from "../../consensus/quorum.ts";
import { RefusedError } from "../../errors.ts";
import type { TimerHandle } from "../../runtime/runtime.ts";
import type { MemberChange, NodeId, Term } from "../../types.ts";
import type { Running, ThisNode } from "../this_node.ts";
import { planReplacement, type ReplacementStep } from "./replacement_plan.ts";

/** A look that comes so many election timeouts after the last was held up. */
const LOOKS_MISSED_MAX = 2;

export class Replacement {
  readonly #node: ThisNode;
  /** Since when members are silent, as far as this node has seen that in `#term`. */
  #silences = new Map<NodeId, { readonly part: string; readonly sinceMs: number }>();
  #term: Term = 0;
  /** The highest id at its first look in that term. */
  #lastId: NodeId = 0;
  #lookedMs = -Infinity;
  #waits: string | null = null;
  #timer: TimerHandle | null = null;

  /** Looks at nothing before {@linkcode Replacement.begin}. */
  constructor(node: ThisNode) {
    this.#node = node;
  }

  /** What the voters wait for, for people. */
  get notes(): string[] {
    const { options: { found }, running } = this.#node;
    if (found === undefined || !running?.consensus.isLeader) return [];
    if (this.#waits !== null) return [this.#waits];
    // Also report missing voters before the first check, and while a promotion is in progress.
    const { configuration } = running.consensus;
    const drained = configuration.drained.filter((id) => !configuration.spares?.includes(id));
    const count = votingServers(configuration).length + drained.length;
    return count < found.voters ? [`only ${count} of ${found.voters} servers have a vote`] : [];
  }

  /** The node takes part from now on. */
  begin(): void {
    const { clock, options, running, timing } = this.#node;
    if (options.found === undefined || running === null) return;
    this.#timer = clock.setTimer(() => {
      this.begin();
      if (running.consensus.isLeader) this.#look(running);
    }, timing.electionTimeoutMs);
  }

  /** Looks no more. */
  close(): void {
    if (this.#timer !== null) this.#node.clock.clearTimer(this.#timer);
  }

  /**
   * Refuses to give the vote of a member that leaves to a spare that the leader would not choose.
   *
   * @throws {RefusedError} If the changes would.
   */
  checkHeir(running: Running, changes: readonly MemberChange[]): void {
    if (!changes.some(({ action }) => action === "remove")) return;
    for (const { action, id } of changes) {
      if (action !== "promote" || !running.consensus.configuration.spares?.includes(id)) continue;
      const fault = faultOf(running, id);
      if (fault !== null) {
        throw new RefusedError(`Cannot give a vote to spare ${id} as ${fault}`, []);
      }
    }
  }

  #look(running: Running): void {
    const { clock, logger, options, timing, transport } = this.#node;
    const { consensus } = running;
    const { nodeId, term, configuration, followers } = consensus.status();
    const nowMs = clock.nowMs();
    // What it knew before a pause of its own is old: all may have gone, or spoken, meanwhile.
    const wasAwake = nowMs - this.#lookedMs < LOOKS_MISSED_MAX * timing.electionTimeoutMs;
    this.#lookedMs = nowMs;
    const before = term === this.#term && wasAwake ? this.#silences : null;
    const silent = allMembers(configuration)
      .filter(({ id }) => id !== nodeId && !(consensus.isUp(id) && transport.isConnected(id)));
    this.#silences = new Map(silent.map(({ id, instanceId }) => {
      // One that gives up its vote, or rejoins, has been heard of.
      const part = `${instanceId} ${isVoter(configuration, id)}`;
      const known = before?.get(id);
      return [id, known?.part === part ? known : { part, sinceMs: nowMs }];
    }));
    if (term !== this.#term) {
      this.#lastId = Math.max(...allMembers(configuration).map(({ id }) => id));
    }
    this.#term = term;
    if (before === null) this.#waits = null;
    const { latest, committed } = consensus.membership;
    if (latest.index !== committed?.index || configuration.votersOld.length > 0) return;
    const { step, waits } = planReplacement({
      voters: options.found!.voters,
      replaceAfterMs: options.found!.replaceAfterMs,
      configuration,
      silentMs: (id) => this.#silences.has(id) ? nowMs - this.#silences.get(id)!.sinceMs : null,
      isStarting: (id) =>
        id > this.#lastId && followers.some((one) => one.id === id && one.matchIndex === 0),
      isFit: (id) => consensus.isCaughtUp(id) && faultOf(running, id) === null,
    });
    if (waits !== null && waits !== this.#waits) {
      logger.warn("The voters are not complete", { event: "voters_wait", reason: waits });
    }
    this.#waits = waits;
    if (step !== null) this.#take(running, step);
  }

  /** What is refused now is planned anew at the next look. */
  #take({ driver }: Running, { event, changes, message }: ReplacementStep): void {
    const { logger } = this.#node;
    driver.changeMembership({ changes, force: false }).then(
      () => logger.info(message, { event, nodes: changes.map(({ id }) => id) }),
      (error: Error) => logger.debug("Cannot change the voters now", { reason: error.message }),
    );
  }
}

/** Why a spare is to get no vote, however far it has caught up; null where it may. */
function faultOf({ consensus, driver }: Running, id: NodeId): string | null {
  if (consensus.configuration.drained.includes(id)) return "it is drained";
  if (consensus.status().withoutRoom.includes(id)) return "its disk has no room";
  const alarms = [...driver.states.alarms, ...driver.stuckNodes.all];
  return alarms.some(({ nodeId }) => nodeId === id) ? "there is an alarm about its state" : null;
}
