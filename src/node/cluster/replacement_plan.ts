/**
 * The plan by which a leader keeps the voters complete: the one change of the members that is due,
 * or what it waits for. Each step gives a vote to a spare that is up, so no step reduces the number
 * of failures that the cluster survives. Dead servers are replaced one at a time, while a quorum is
 * up. The witness does not count as a server, and a spare never replaces it.
 *
 * The plan does not change plain learners, drained members or reserved member slots.
 *
 * @module
 */
import { silentVotersFix } from "../../advice.ts";
import { formatDuration } from "../../config/units.ts";
import { hasQuorum, votingServers } from "../../consensus/quorum.ts";
import { counted, isOrAre, namedNodes } from "../../counted.ts";
import { FIRST_ANSWER_MS } from "../../limits.ts";
import type { Configuration, MemberChange, NodeId } from "../../types.ts";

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
}

/** One change of the members. */
export interface ReplacementStep {
  /** Its name for programs. */
  readonly event: "voter_replaced" | "spare_promoted" | "learner_removed";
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
  const silent = votingServers(facts.configuration).map(({ id }) => id)
    .filter((id) => facts.silentMs(id) !== null);
  const plan = silent.length === 0 ? fill(facts) : replace(facts, silent);
  return { ...plan, step: plan.step ?? sweep(facts) };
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
  const message = `Node ${spare} is a voter from now on, as ${had}`;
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
  if (!hasQuorum(facts.configuration, (id) => facts.silentMs(id) === null)) {
    const others = facts.configuration.voters.map(({ id }) => id)
      .filter((id) => id !== dead && facts.silentMs(id) !== null);
    const waits = `${why}, and is not replaced while ${namedNodes(others)} ` +
      `${isOrAre(others.length)} silent too: ${silentVotersFix(dead)}`;
    return { step: null, waits };
  }
  const spare = fitSpare(facts);
  if (spare === undefined) return { step: null, waits: `${why}: ${noSpare(facts)}` };
  const changes = [change("promote", spare), change("remove", dead)];
  const message = `Node ${spare} takes the place of node ${dead}, as ${why}`;
  return { step: { event: "voter_replaced", changes, message }, waits: null };
}

/** Nobody waits for a spare, or for one that was to get a vote, that has been silent for long. */
function sweep(facts: ReplacementFacts): ReplacementStep | null {
  const { configuration } = facts;
  const learners = [...freeSpares(configuration), ...comingVoters(configuration)];
  // One that starts slowly would ask for another id, and be too slow again.
  const mayCome = (id: NodeId) => facts.isStarting(id) && facts.silentMs(id)! < FIRST_ANSWER_MS;
  const dead = learners.find((id) => isDue(facts, id) && !mayCome(id));
  if (dead === undefined) return null;
  const message = `A learner is removed, as ${silence(facts, dead)}`;
  return { event: "learner_removed", changes: [change("remove", dead)], message };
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

function fitSpare({ configuration, isFit, silentMs }: ReplacementFacts): NodeId | undefined {
  return freeSpares(configuration).find((id) => silentMs(id) === null && isFit(id));
}

function noSpare({ configuration, silentMs }: ReplacementFacts): string {
  const up = freeSpares(configuration).filter((id) => silentMs(id) === null);
  return up.length === 0
    ? "it waits for another node; start one with the same command"
    : `it waits until ${namedNodes(up, "spare")} can take a vote`;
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
