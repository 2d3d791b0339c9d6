/**
 * The plan by which a leader keeps the voters complete: the one change of the members that is due,
 * or what it waits for. Each step gives a vote to a spare that is up, so no step reduces the number
 * of failures that the cluster survives. Dead servers are replaced one at a time, while a quorum is
 * up. The witness does not count as a server, and a spare never replaces it.
 *
 * A dead member that may hold back an upgrade is never removed: it becomes a spare instead. A dead
 * witness is removed only while another witness is waiting to join.
 *
 * The plan does not change plain learners, drained members or reserved member slots.
 *
 * @module
 */
import { silentVotersFix } from "../membership_advice.ts";
import { formatDuration } from "../../../core/config/units.ts";
import { hasQuorum, memberOf } from "../../../core/consensus/quorum.ts";
import { votingServers } from "../../../core/consensus/witness_quorum.ts";
import { counted, isOrAre, namedNodes } from "../../../base/counted.ts";
import { FIRST_ANSWER_MS } from "../../../base/limits.ts";
import {
  type Address,
  type Configuration,
  type MemberChange,
  type NodeId,
  SPARE_FORMAT,
} from "../../../base/types.ts";
import type { PendingReplacement } from "../../../core/wire/messages/node_status.ts";
import type { Note } from "../../../core/wire/messages/note_codes.ts";
import { keptHolderNote } from "./hold_advice.ts";

/** What a leader knows. */
export interface ReplacementFacts {
  /** Committed, and not joint. */
  readonly configuration: Configuration;
  /** How many voters there are to be. */
  readonly voters: number;
  /** For how many milliseconds a member is silent before it is given up; null for never. */
  readonly replaceAfterMs: number | null;
  /** For how many milliseconds a member has been silent; null for one that is up. */
  readonly silentMs: (id: NodeId) => number | null;
  /** Whether a member was added under this leader, and has not answered it yet. */
  readonly isStarting: (id: NodeId) => boolean;
  /** Whether a spare has caught up, and nothing is wrong with it. */
  readonly isFit: (id: NodeId) => boolean;
  /** The members whose state machine is behind; none unless given. */
  readonly applyBehind?: readonly NodeId[];
  /** Whether the removal of an unreachable member could release a hold on an upgrade. */
  readonly mayHold: (id: NodeId) => boolean;
  /** The address of a new witness that is waiting to join; null if there is none. */
  readonly newWitnessAddress: Address | null;
}

/** One change of the members. */
export interface ReplacementStep {
  /** Its name for programs. */
  readonly event:
    | "voter_replaced"
    | "spare_promoted"
    | "learner_removed"
    | "hold_kept"
    | "witness_removed";
  readonly changes: readonly MemberChange[];
  /** What it is, and why, for people. */
  readonly message: string;
}

/** What is to be done now. */
export interface ReplacementPlan {
  readonly step: ReplacementStep | null;
  /** Why the voters are not complete, and no step mends that now; null for nothing to say. */
  readonly waits: string | null;
}

const NOTHING: ReplacementPlan = { step: null, waits: null };

/** What follows from one look at the members. */
export function planReplacement(facts: ReplacementFacts): ReplacementPlan {
  const silent = unreachableServers(facts);
  const plan = silent.length === 0 ? fill(facts) : replace(facts, silent);
  return { ...plan, step: plan.step ?? removeWitness(facts) ?? sweep(facts) };
}

/** A note for each dead member that is kept only because of a possible hold. */
export function keptHolderNotes(facts: ReplacementFacts): Note[] {
  return deadLearners(facts).filter((id) => facts.mayHold(id))
    .map((id) => ({ code: "removal_blocked", message: keptHolderNote(id) }));
}

/** The facts that decide whether a spare can replace a voter. */
type SpareFacts = Pick<ReplacementFacts, "configuration" | "silentMs" | "isFit">;

/**
 * The replacements that the plan will make if no member fails or returns, earliest first. Each one
 * uses up a spare. Without a quorum, the plan makes none.
 */
export function forecastReplacements(
  facts: SpareFacts,
  dueInMs: (id: NodeId) => number,
): PendingReplacement[] {
  const unreachable = unreachableServers(facts);
  if (unreachable.length === 0 || !isQuorumUp(facts)) return [];
  const spareCount = fitSpares(facts).length;
  return unreachable.map((id) => ({ id, dueInMs: dueInMs(id) }))
    .sort((a, b) => a.dueInMs - b.dueInMs)
    .map((pending, at) => ({ ...pending, hasSpare: at < spareCount }));
}

function unreachableServers({ configuration, silentMs }: SpareFacts): NodeId[] {
  return votingServers(configuration).map(({ id }) => id).filter((id) => silentMs(id) !== null);
}

function isQuorumUp({ configuration, silentMs }: SpareFacts): boolean {
  return hasQuorum(configuration, (id) => silentMs(id) === null);
}

/** Promotes a spare if all voting servers are up and there are too few of them. */
function fill(facts: ReplacementFacts): ReplacementPlan {
  const { drained, spares = [] } = facts.configuration;
  const voters = votingServers(facts.configuration);
  // Who is drained, or is catching up, comes back to its vote.
  const away = drained.filter((id) => !spares.includes(id));
  const seats = voters.length + away.length + comingVoters(facts.configuration).length;
  if (seats >= facts.voters) return NOTHING;
  const had = `the cluster has ${counted(seats, "voter")} of ${facts.voters}`;
  const spare = fitSpare(facts);
  if (spare === undefined) return { step: null, waits: `${had}: ${noSpare(facts)}` };
  const message = `Promoted spare ${spare} to voter, because ${had}`;
  return {
    step: { event: "spare_promoted", changes: [change("promote", spare)], message },
    waits: null,
  };
}

/** Replaces one server that has been unreachable for long enough, if a quorum is up. */
function replace(facts: ReplacementFacts, silent: readonly NodeId[]): ReplacementPlan {
  const dead = silent.find((id) => isDue(facts, id));
  if (dead === undefined) return NOTHING;
  const why = silence(facts, dead);
  if (!isQuorumUp(facts)) {
    const others = facts.configuration.voters.map(({ id }) => id)
      .filter((id) => id !== dead && facts.silentMs(id) !== null);
    const waits = `${why}, and cannot be replaced while ${namedNodes(others)} ` +
      `${isOrAre(others.length)} also unreachable: ${silentVotersFix(dead)}`;
    return { step: null, waits };
  }
  const spare = fitSpare(facts);
  if (spare === undefined) return { step: null, waits: `${why}: ${noSpare(facts)}` };
  const leaves = facts.mayHold(dead) ? demotionToSpare(dead) : [change("remove", dead)];
  const changes = [change("promote", spare), ...leaves];
  const message = `Replaced node ${dead} with spare ${spare}, because ${why}`;
  return { step: { event: "voter_replaced", changes, message }, waits: null };
}

/**
 * Frees the seat of an unreachable witness for a new one. The servers commit this change without
 * the old witness, so a majority of them has every entry that it may have stored.
 */
function removeWitness(facts: ReplacementFacts): ReplacementStep | null {
  const { configuration, newWitnessAddress, silentMs } = facts;
  const { witness } = configuration;
  if (witness === undefined || newWitnessAddress === null || silentMs(witness) === null) {
    return null;
  }
  // A new data directory at the same address shows that the old witness is gone: do not wait.
  const isGone = memberOf(configuration, witness)?.address === newWitnessAddress ||
    isDue(facts, witness);
  if (!isGone || facts.mayHold(witness)) return null;
  if (!isQuorumUp(facts)) return null;
  const message = `Removed unreachable witness ${witness} for a new one at ${newWitnessAddress}`;
  return { event: "witness_removed", changes: [change("remove", witness)], message };
}

/** Removes a dead spare, or a dead learner that was to become a voter. */
function sweep(facts: ReplacementFacts): ReplacementStep | null {
  const { format, promotions } = facts.configuration;
  const learners = deadLearners(facts);
  const dead = learners.find((id) => !facts.mayHold(id));
  if (dead !== undefined) {
    const message = `Removed a learner, because ${silence(facts, dead)}`;
    return { event: "learner_removed", changes: [change("remove", dead)], message };
  }
  // A holder remains a member, but must not keep a vote reserved.
  const holder = learners.find((id) => promotions.includes(id));
  if (holder === undefined || format < SPARE_FORMAT) return null;
  const message = `Node ${holder} is now a spare (a standby node without a vote): it is ` +
    "unreachable, but is not removed, because it may have been started to block an upgrade";
  return { event: "hold_kept", changes: demotionToSpare(holder), message };
}

function deadLearners(facts: ReplacementFacts): NodeId[] {
  const { configuration } = facts;
  const learners = [...freeSpares(configuration), ...comingVoters(configuration)];
  // One that starts slowly would ask for another id, and be too slow again.
  const mayCome = (id: NodeId) => facts.isStarting(id) && facts.silentMs(id)! < FIRST_ANSWER_MS;
  return learners.filter((id) => isDue(facts, id) && !mayCome(id));
}

function demotionToSpare(id: NodeId): MemberChange[] {
  return [change("demote", id), change("addSpare", id)];
}

/** The learners that get a vote once they have caught up, and have a data directory. */
function comingVoters({ learners, promotions }: Configuration): NodeId[] {
  return learners.filter(({ id, instanceId }) => promotions.includes(id) && instanceId !== "")
    .map(({ id }) => id);
}

/** The spares that are not drained. */
function freeSpares({ spares = [], drained }: Configuration): NodeId[] {
  return spares.filter((id) => !drained.includes(id));
}

/** Prefers a spare that could also lead at once. */
function fitSpare(facts: ReplacementFacts): NodeId | undefined {
  const { applyBehind = [] } = facts;
  const fit = fitSpares(facts);
  return fit.find((id) => !applyBehind.includes(id)) ?? fit[0];
}

function fitSpares({ configuration, isFit, silentMs }: SpareFacts): NodeId[] {
  return freeSpares(configuration).filter((id) => silentMs(id) === null && isFit(id));
}

function noSpare({ configuration, silentMs }: ReplacementFacts): string {
  const up = freeSpares(configuration).filter((id) => silentMs(id) === null);
  return up.length === 0
    ? "no spare is available; to add a spare (a standby node), start another node with the " +
      "same command"
    : `waiting until ${namedNodes(up, "spare")} can be promoted to voter`;
}

function isDue({ silentMs, replaceAfterMs }: ReplacementFacts, id: NodeId): boolean {
  return replaceAfterMs !== null && (silentMs(id) ?? -1) >= replaceAfterMs;
}

function silence({ replaceAfterMs }: ReplacementFacts, id: NodeId): string {
  return `node ${id} has been silent for more than ${formatDuration(replaceAfterMs ?? 0)}`;
}

function change(action: MemberChange["action"], id: NodeId): MemberChange {
  return { action, id, address: "", instanceId: "" };
}
