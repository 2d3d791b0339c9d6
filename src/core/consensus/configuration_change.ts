/**
 * The configuration that results from some changes: what each does to its member is in
 * member_draft.ts, and what the result must fulfil in target_checks.ts.
 *
 * Nobody gives or takes the vote of a witness: every configuration that is made here settles it.
 *
 * A data directory that asks for any id gets the one that it has, or else one above all that there
 * were: the configuration remembers the highest when its member leaves.
 *
 * A request changes each member once, with one exception: `demote` directly followed by `addSpare`
 * makes that member a spare. Leaders of older versions reject this pair as invalid.
 *
 * @module
 */
import {
  ANY_ID,
  type Configuration,
  type Format,
  INTEGER_MAX,
  type MemberChange,
  type NodeId,
  SPARE_FORMAT,
  WITNESS_FORMAT,
} from "../../base/types.ts";
import type { ChangeFacts } from "./change_facts.ts";
import { type ChangeRefusal, refuse } from "./change_refusal.ts";
import { applyChange, type Drafts } from "./member_draft.ts";
import { allMembers, isSameMembers, memberOf } from "./quorum.ts";
import { checkTarget } from "./target_checks.ts";

/** The format from which on a configuration says who is drained. */
const DRAINED_FORMAT: Format = 2;

/** The configuration to reach, never joint; or why it is not to be reached. */
type ChangePlan =
  | { readonly target: Configuration; readonly refusal: null }
  | { readonly target: null; readonly refusal: ChangeRefusal };

/** Works out what `changes` make of `current`, which is not joint. */
export function planChange(
  current: Configuration,
  asked: readonly MemberChange[],
  facts: ChangeFacts,
): ChangePlan {
  const noId = checkAnyId(current, asked, facts) ?? checkAssignedId(current, asked, facts);
  if (noId !== null) return { target: null, refusal: noId };
  const changes = asked.map((change) => withId(current, change));
  const { joinerFormatMax } = facts;
  if (joinerFormatMax !== null && joinerFormatMax < current.format) {
    const ids = changes.map(({ id }) => id);
    const { format } = current;
    const refusal = refuse("refused", {
      code: "joiner_too_old",
      ids,
      formatMax: joinerFormatMax,
      format,
    });
    return { target: null, refusal };
  }
  const noWitness = checkWitness(current, changes, facts);
  if (noWitness !== null) return { target: null, refusal: noWitness };
  const drafts = draftsOf(current);
  const seen = new Set<NodeId>();
  for (const [at, change] of changes.entries()) {
    const before = changes[at - 1];
    if (change.action === "addSpare" && before?.action === "demote" && before.id === change.id) {
      const draft = drafts.get(change.id)!;
      drafts.set(change.id, { ...draft, isSpare: true });
      continue;
    }
    const refusal = seen.has(change.id)
      ? refuse("invalid", { code: "changed_twice", id: change.id })
      : applyChange(drafts, change, facts);
    if (refusal !== null) return { target: null, refusal };
    seen.add(change.id);
  }
  const isWitnessReady = current.witness !== undefined && facts.isCaughtUp(current.witness) &&
    drafts.get(current.witness)?.member.instanceId ===
      memberOf(current, current.witness)?.instanceId;
  const target = configurationOf(drafts, current, isWitnessReady);
  const refusal = changes.length === 0
    ? refuse("invalid", { code: "no_changes" })
    : checkTarget(current, target, { asked, changes, facts });
  return refusal === null ? { target, refusal } : { target: null, refusal };
}

/** Only a data directory that is added can ask for any id, and only by itself. */
function checkAnyId(
  { format }: Configuration,
  changes: readonly MemberChange[],
  { formatWaits: waits = [] }: ChangeFacts,
): ChangeRefusal | null {
  const asking = changes.find(({ id }) => id === ANY_ID);
  if (asking !== undefined) {
    const isAdded = asking.action.startsWith("add") && asking.instanceId !== "";
    if (!isAdded || changes.length > 1) return refuse("invalid", { code: "any_id_not_alone" });
  } else if (!changes.some(({ action }) => action === "addSpare")) return null;
  if (format >= SPARE_FORMAT) return null;
  const feature = asking === undefined ? "spare" : "any_id";
  return refuse("in_progress", { code: "needs_format", feature, format: SPARE_FORMAT, waits });
}

/** There must be an id left, and two data directories must not come to vote as one. */
function checkAssignedId(
  current: Configuration,
  [change]: readonly MemberChange[],
  facts: ChangeFacts,
): ChangeRefusal | null {
  if (change?.id !== ANY_ID) return null;
  const { id } = withId(current, change);
  if (id > INTEGER_MAX) return refuse("refused", { code: "ids_exhausted" });
  // Who asks has no identity yet, and so has never answered a leader.
  const holder = memberOf(current, id);
  if (holder?.instanceId !== change.instanceId || !facts.isUp(id)) return null;
  return refuse("refused", { code: "copied_directory", id, address: holder.address });
}

/** The change with the id that its data directory has, or gets. */
function withId(current: Configuration, change: MemberChange): MemberChange {
  if (change.id !== ANY_ID) return change;
  const known = allMembers(current).find(({ instanceId }) => instanceId === change.instanceId);
  return { ...change, id: known?.id ?? lastIdOf(current) + 1 };
}

/** The highest id that a member has had, as far as the configuration remembers. */
function lastIdOf(configuration: Configuration): NodeId {
  return Math.max(configuration.lastId ?? 0, ...allMembers(configuration).map(({ id }) => id));
}

/** Whether two configurations say the same. */
export function isSame(a: Configuration, b: Configuration): boolean {
  const lists = (one: Configuration) => [one.voters, one.votersOld, one.learners];
  return lists(a).every((list, i) => isSameMembers(list, lists(b)[i]!)) &&
    isSameIds(a.promotions, b.promotions) && isSameIds(a.drained, b.drained) &&
    isSameIds(a.spares ?? [], b.spares ?? []) && a.format === b.format && a.witness === b.witness;
}

/** The first entry of a change of voters. A witness that leaves is one until the second. */
export function jointOf(current: Configuration, target: Configuration): Configuration {
  const votersOld = current.voters;
  const witness = target.witness ?? votersOld.find(({ id }) => id === current.witness)?.id;
  return { ...target, votersOld, ...(witness !== undefined && { witness }) };
}

/** The second entry of a change of voters. */
export function withoutJoint({ witness, ...joint }: Configuration): Configuration {
  const alone = { ...joint, votersOld: [] };
  return witness !== undefined && memberOf(alone, witness) !== null ? { ...alone, witness } : alone;
}

/** The configuration in which these voters are learners until they have caught up. */
export function withoutVotes(current: Configuration, ids: readonly NodeId[]): Configuration {
  const drafts = draftsOf(current);
  for (const id of ids) drafts.set(id, { ...drafts.get(id)!, voter: false, promote: true });
  return configurationOf(drafts, current, false);
}

/** The configuration in which these learners have become voters. */
export function withPromoted(
  current: Configuration,
  ids: readonly NodeId[],
  isWitnessReady = false,
): Configuration {
  const drafts = draftsOf(current);
  for (const id of ids) {
    drafts.set(id, { ...drafts.get(id)!, voter: true, promote: false });
  }
  return configurationOf(drafts, current, isWitnessReady);
}

function draftsOf(configuration: Configuration): Drafts {
  const { voters, learners, promotions, drained, witness, spares = [] } = configuration;
  const drafts: Drafts = new Map();
  for (const member of voters) {
    drafts.set(member.id, { member, voter: true, promote: false, drained: false });
  }
  for (const member of learners) {
    const { id } = member;
    const promote = promotions.includes(id);
    drafts.set(id, { member, voter: false, promote, drained: drained.includes(id) });
  }
  for (const id of spares) drafts.set(id, { ...drafts.get(id)!, isSpare: true });
  if (witness !== undefined) drafts.set(witness, { ...drafts.get(witness)!, isWitness: true });
  return drafts;
}

/**
 * The configuration of these members. A witness has a vote exactly while the voting servers are
 * even (witness.ts, rule 9); one that has none gets it only when it knows that it is a member.
 */
function configurationOf(
  drafts: Drafts,
  before: Configuration,
  isWitnessReady: boolean,
): Configuration {
  const { witness: _witness, spares: _spares, lastId: _lastId, ...current } = before;
  const sorted = [...drafts.values()].sort((a, b) => a.member.id - b.member.id);
  const serverCount = sorted.filter(({ voter, isWitness }) => voter && !isWitness).length;
  const isEven = serverCount > 0 && serverCount % 2 === 0;
  const all = sorted.map((draft) =>
    draft.isWitness ? { ...draft, voter: isEven && (draft.voter || isWitnessReady) } : draft
  );
  const witness = all.find(({ isWitness }) => isWitness)?.member.id;
  const spares = all.filter(({ isSpare }) => isSpare).map(({ member }) => member.id);
  const lastId = lastIdOf(before);
  const isLastGone = current.format >= SPARE_FORMAT && lastId > (all.at(-1)?.member.id ?? 0);
  return {
    // Format and version stay.
    ...current,
    ...(spares.length > 0 && { spares }),
    ...(isLastGone && { lastId }),
    ...(witness !== undefined && { witness }),
    voters: all.filter(({ voter }) => voter).map(({ member }) => member),
    votersOld: [],
    learners: all.filter(({ voter }) => !voter).map(({ member }) => member),
    promotions: all.filter(({ promote }) => promote).map(({ member }) => member.id),
    // The first format has no place for them: there a drained member is a learner like others.
    drained: current.format < DRAINED_FORMAT
      ? []
      : all.filter(({ drained }) => drained).map(({ member }) => member.id),
  };
}

/** A cluster has one witness at most, and a member stays what it is. */
function checkWitness(
  current: Configuration,
  changes: readonly MemberChange[],
  facts: ChangeFacts,
): ChangeRefusal | null {
  let { witness } = current;
  for (const { action, id } of changes) {
    const isMember = memberOf(current, id) !== null;
    const asWitness = action === "addWitness" || (action === "rejoin" && facts.isWitness === true);
    if (id === current.witness && (action === "promote" || action === "demote")) {
      return refuse("invalid", { code: "witness_vote_is_automatic", id, action });
    }
    const isJoining = action.startsWith("add") || action === "rejoin";
    if (isJoining && isMember && asWitness !== (id === current.witness)) {
      const code = asWitness ? "member_is_server" : "member_is_witness";
      return refuse("refused", { code, id });
    }
    if (action !== "addWitness" || isMember || facts.joinIndex > 0) continue;
    if (witness !== undefined) {
      return refuse("refused", { code: "second_witness", id, other: witness });
    }
    if (current.format < WITNESS_FORMAT) {
      const { formatWaits: waits = [] } = facts;
      return refuse("in_progress", {
        code: "needs_format",
        feature: "witness",
        format: WITNESS_FORMAT,
        waits,
      });
    }
    witness = id;
  }
  return null;
}

function isSameIds(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i]);
}
