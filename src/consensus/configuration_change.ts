/**
 * The configuration that results from some changes, and the check that they are allowed.
 *
 * A change of voters, or of their addresses, is checked against losing the quorum: those who vote
 * afterwards and are up must be a majority, or the cluster could not even take the change back. Who
 * gets another address counts only where it is reached there already.
 *
 * Nobody gives or takes the vote of a witness: every configuration that is made here settles it.
 *
 * A data directory that asks for any id gets the one that it has, or else one above all that there
 * were: the configuration remembers the highest when its member leaves.
 *
 * @module
 */
import { splitAddress } from "../address.ts";
import { freeId, idInUse, idInUseFix, notCaughtUpFix, setAddressFix } from "../advice.ts";
import { counted, isOrAre } from "../counted.ts";
import { MEMBERS_MAX } from "../limits.ts";
import {
  ANY_ID,
  type Configuration,
  type Format,
  type Index,
  type InstanceId,
  type Member,
  type MemberChange,
  type NodeId,
  SPARE_FORMAT,
  WITNESS_FORMAT,
} from "../types.ts";
import type { ChangeRefusal } from "./effects.ts";
import type { FormatWait } from "./format_switch.ts";
import { allMembers, isSameMembers, majority, memberOf } from "./quorum.ts";

/** The format from which on a configuration says who is drained. */
const DRAINED_FORMAT: Format = 2;

/** What the leader knows of the members besides the configuration. */
export interface ChangeFacts {
  /** Whether a member is taken to be there. */
  readonly isUp: (id: NodeId) => boolean;
  /** Whether a member that gets another address is reached there already. */
  readonly isReached: (id: NodeId) => boolean;
  /** Whether a member was asked just now and has not answered yet: it may be there. */
  readonly isAwaited: (id: NodeId) => boolean;
  /** Whether a learner has what is committed, but for what came just now, and is up. */
  readonly isCaughtUp: (id: NodeId) => boolean;
  /** The data directories that a member which comes back on another one may be known by. */
  readonly replaces: readonly InstanceId[];
  /** The configuration that took in before who asks to join now, or 0. */
  readonly joinIndex: Index;
  /** Skips what protects from a loss of quorum. */
  readonly force: boolean;
  /** Who is demoted gives the vote away for a while only. */
  readonly isDrain: boolean;
  /** The newest format that who asks to join reads; null where nobody does. */
  readonly joinerFormatMax: Format | null;
  /** Who asks to rejoin is a witness; a server unless given. */
  readonly isWitness?: boolean;
  /** Whom the next format waits for; nobody unless given. */
  readonly formatWaits?: readonly FormatWait[];
}

/** The configuration to reach, never joint; or why it is not to be reached. */
type ChangePlan =
  | { readonly target: Configuration; readonly refusal: null }
  | { readonly target: null; readonly refusal: ChangeRefusal };

interface Draft {
  readonly member: Member;
  readonly voter: boolean;
  /** Becomes a voter once it has caught up. */
  readonly promote: boolean;
  /** A learner that gave its vote away for a while. */
  readonly drained: boolean;
  readonly isWitness?: true;
  /** A learner that may be given a vote where one is lacking. */
  readonly isSpare?: true;
}

type Drafts = Map<NodeId, Draft>;

/** Works out what `changes` make of `current`, which is not joint. */
export function planChange(
  current: Configuration,
  asked: readonly MemberChange[],
  facts: ChangeFacts,
): ChangePlan {
  const noId = checkAnyId(current, asked, facts);
  if (noId !== null) return { target: null, refusal: noId };
  const changes = asked.map((change) => withId(current, change));
  const { joinerFormatMax } = facts;
  if (joinerFormatMax !== null && joinerFormatMax < current.format) {
    return { target: null, refusal: tooOld(changes, joinerFormatMax, current.format) };
  }
  const noWitness = checkWitness(current, changes, facts);
  if (noWitness !== null) return { target: null, refusal: noWitness };
  const drafts = draftsOf(current);
  const seen = new Set<NodeId>();
  for (const change of changes) {
    const refusal = seen.has(change.id)
      ? invalid(`Cannot change member ${change.id} twice at once: make one change after the other`)
      : apply(drafts, change, facts);
    if (refusal !== null) return { target: null, refusal };
    seen.add(change.id);
  }
  const isWitnessReady = current.witness !== undefined && facts.isCaughtUp(current.witness) &&
    drafts.get(current.witness)?.member.instanceId ===
      memberOf(current, current.witness)?.instanceId;
  const target = configurationOf(drafts, current, isWitnessReady);
  const refusal = changes.length === 0
    ? invalid("Cannot change the members: want at least one change")
    : checkAddressKnown(current, changes) ?? checkTarget(target) ??
      checkAddresses(current, target, { asked, facts }) ??
      checkVoters(current, target, { changes, facts });
  return refusal === null ? { target, refusal } : { target: null, refusal };
}

/** Only a data directory that is added can ask for any id, and only by itself. */
function checkAnyId(
  { format }: Configuration,
  changes: readonly MemberChange[],
  { formatWaits = [] }: ChangeFacts,
): ChangeRefusal | null {
  const asking = changes.find(({ id }) => id === ANY_ID);
  if (asking !== undefined) {
    const isAdded = asking.action.startsWith("add") && asking.instanceId !== "";
    if (!isAdded || changes.length > 1) {
      return invalid("Cannot choose an id: want one data directory to add, and no other change");
    }
  } else if (!changes.some(({ action }) => action === "addSpare")) return null;
  const what = asking === undefined ? "add a spare" : "give an id";
  return format < SPARE_FORMAT ? tooEarly(what, { format: SPARE_FORMAT, formatWaits }) : null;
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

/** Whether the same nodes vote in both: then no joint configuration is needed in between. */
export function hasSameVoters(a: Configuration, b: Configuration): boolean {
  const ids = new Set(a.voters.map(({ id }) => id));
  return a.voters.length === b.voters.length && b.voters.every(({ id }) => ids.has(id));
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

/** Makes one change, or says why not. */
function apply(drafts: Drafts, change: MemberChange, facts: ChangeFacts): ChangeRefusal | null {
  const { action, id } = change;
  const known = drafts.get(id);
  if (known === undefined && facts.joinIndex > 0) {
    const since = `index ${facts.joinIndex}`;
    return refuse("not_found", `Node ${id} was a member from ${since} on, and was removed since`);
  }
  if (
    action === "add" || action === "addLearner" || action === "addWitness" || action === "addSpare"
  ) {
    return add(drafts, change, facts);
  }
  if (known === undefined) {
    const members = [...drafts.keys()].sort((a, b) => a - b).join(", ");
    return refuse("not_found", `Node ${id} is no member: the members are ${members}`);
  }
  const { member } = known;
  switch (action) {
    case "promote": {
      const now = known.voter || facts.isCaughtUp(id);
      drafts.set(id, { member, voter: now, promote: !now, drained: false });
      return null;
    }
    case "demote": {
      if (facts.isDrain && known.voter && isPairWithWitness(drafts)) {
        return checkDrainOfPair(drafts, id, facts);
      }
      // A learner that never had a vote has none to get back.
      const drained = facts.isDrain && (known.voter || known.promote || known.drained);
      drafts.set(id, { member, voter: false, promote: false, drained });
      return null;
    }
    case "remove":
      drafts.delete(id);
      return null;
    case "rejoin":
      return rejoin(drafts, { known, change, facts });
    case "suspend":
      return suspend(drafts, { known, change, facts });
    case "setAddress":
      drafts.set(id, { ...known, member: { ...member, address: change.address } });
      return null;
  }
}

function isPairWithWitness(drafts: Drafts): boolean {
  const voters = [...drafts.values()].filter(({ voter }) => voter);
  return voters.length === 3 && voters.some(({ isWitness }) => isWitness);
}

/** One of two servers keeps its vote when it is drained: the other two go on when it stops. */
function checkDrainOfPair(drafts: Drafts, id: NodeId, facts: ChangeFacts): ChangeRefusal | null {
  const down = [...drafts].find(([other, { voter }]) =>
    voter && other !== id && !facts.isUp(other)
  );
  if (down === undefined || facts.force) return null;
  const [other] = down;
  if (facts.isAwaited(other)) return notHeardYet([other]);
  return refuse("refused", `Cannot drain node ${id} as node ${other} is down: start that first`);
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
      return invalid(
        `Cannot ${action} node ${id} as it is the witness: it has a vote by itself while the ` +
          "voting servers are even",
      );
    }
    const isComing = action.startsWith("add") || action === "rejoin";
    if (isComing && isMember && asWitness !== (id === current.witness)) {
      const [is, wanted] = asWitness ? ["a server", "a witness"] : ["the witness", "a server"];
      const message =
        `Cannot make node ${id} ${wanted} as it is ${is}: remove it first, or take another id`;
      return refuse("refused", message);
    }
    if (action !== "addWitness" || isMember || facts.joinIndex > 0) continue;
    if (witness !== undefined) {
      const message =
        `Cannot add node ${id} as a witness as node ${witness} is one: remove that first`;
      return refuse("refused", message);
    }
    if (current.format < WITNESS_FORMAT) {
      const { formatWaits = [] } = facts;
      return tooEarly("add a witness", { format: WITNESS_FORMAT, formatWaits });
    }
    witness = id;
  }
  return null;
}

function tooEarly(
  what: string,
  { format, formatWaits }: { readonly format: Format; readonly formatWaits: readonly FormatWait[] },
): ChangeRefusal {
  const whom = formatWaits.map(({ id, reason }) => `; node ${id}: ${reason}`).join("");
  return refuse("in_progress", `Cannot ${what} before the cluster has format ${format}${whom}`);
}

/** A new learner; or a known member says which data directory holds its id, and where it is. */
function add(drafts: Drafts, change: MemberChange, facts: ChangeFacts): ChangeRefusal | null {
  const { action, id, address, instanceId } = change;
  const known = drafts.get(id);
  if (known === undefined) {
    const promote = action === "add";
    const member = { id, address, instanceId };
    const isWitness = action === "addWitness";
    drafts.set(id, {
      member,
      voter: false,
      promote,
      drained: false,
      ...(isWitness && { isWitness }),
      ...(action === "addSpare" && { isSpare: true }),
    });
    return null;
  }
  const { member } = known;
  if (instanceId === "") {
    // The same request once more changes nothing.
    if (member.address === address) return null;
    return {
      ...refuse("refused", `Node ${id} is a member already, at ${member.address}`),
      fix: [setAddressFix(id, address)],
    };
  }
  if (!isFree(known) && member.instanceId !== instanceId) {
    return inUse(drafts, { change, facts, instance: member.instanceId || "unknown" });
  }
  drafts.set(id, { ...known, member: { id, address, instanceId } });
  return null;
}

/** Another data directory holds the id: says where that runs before anything else. */
function inUse(
  drafts: Drafts,
  { change: { id, address }, facts, instance }: {
    readonly change: MemberChange;
    readonly facts: ChangeFacts;
    readonly instance: string;
  },
): ChangeRefusal {
  const holder = { id, address: drafts.get(id)!.member.address, isUp: facts.isUp(id) };
  const member = [...drafts.values()].find(({ member }) => facts.isUp(member.id))?.member.address;
  const free = freeId([...drafts.keys()]);
  // A node of this version says it anew, with what it knows of its own start.
  const start = { id: free, data: `raft-data/${free}`, address, listen: address };
  const unknown = { clusterName: "", flags: [], needsCertificate: false };
  return {
    ...refuse("refused", idInUse(holder, instance)),
    fix: idInUseFix(holder, { member: member || "HOST:PORT", start: { ...start, ...unknown } }),
  };
}

/** A voter without a data directory may be one that has voted: nobody can take its place. */
function isFree({ member, voter }: Draft): boolean {
  return member.instanceId === "" && !voter;
}

/**
 * A member comes back on another data directory, in the place of one that is lost. What the old one
 * promised, it does not know: so its vote is taken away, and it is a learner that becomes a voter
 * once it has caught up, if the old one was a voter or was to become one; who was drained gets its
 * vote back in this way. The node is answered when the whole change is committed, and listens only
 * then: whoever counts on the votes of the lost one can win no election any more.
 */
function rejoin(
  drafts: Drafts,
  { known, change, facts }: {
    readonly known: Draft;
    readonly change: MemberChange;
    readonly facts: ChangeFacts;
  },
): ChangeRefusal | null {
  const { id, address, instanceId } = change;
  const { member, voter, promote, drained } = known;
  if (instanceId === "") return invalid(`Cannot let node ${id} rejoin: want its data directory`);
  if (member.instanceId === instanceId || isFree(known)) {
    // The same request once more; or it was removed meanwhile, and its place is reserved anew.
    drafts.set(id, { ...known, member: { id, address, instanceId } });
    return null;
  }
  if (!facts.replaces.includes(member.instanceId)) {
    const instance = `${member.instanceId || "none"}, and this one takes the place of ` +
      facts.replaces.join(", ");
    return inUse(drafts, { change, facts, instance });
  }
  if (facts.isUp(id)) {
    return refuse(
      "in_progress",
      `Node ${id} has answered from the data directory that is to be replaced just now: try ` +
        "again once it is known to be gone",
    );
  }
  drafts.set(id, {
    ...known,
    member: { id, address, instanceId },
    voter: false,
    promote: !known.isWitness && (voter || promote || drained),
    drained: false,
  });
  return null;
}

/**
 * The data directory of a member is damaged, and about to be set up anew: it loses its vote before
 * that, and waits for it as one that rejoins. Only one member at a time does.
 */
function suspend(
  drafts: Drafts,
  { known, change: { id, instanceId }, facts }: {
    readonly known: Draft;
    readonly change: MemberChange;
    readonly facts: ChangeFacts;
  },
): ChangeRefusal | null {
  const what = `Cannot suspend node ${id}`;
  if (known.member.instanceId !== instanceId) {
    return refuse("refused", `${what} as it is known with another data directory`);
  }
  if (!known.voter) return null;
  if (facts.isUp(id)) return refuse("in_progress", `${what} as it has answered just now`);
  const other = [...drafts.values()].find((draft) => draft.promote && !isFree(draft));
  if (other !== undefined) {
    return refuse("in_progress", `${what} before node ${other.member.id} has its vote`);
  }
  drafts.set(id, { ...known, voter: false, promote: !known.isWitness });
  return null;
}

/** A node that was restored says where it is reached once it leads: others may ask before that. */
function checkAddressKnown(
  { voters }: Configuration,
  changes: readonly MemberChange[],
): ChangeRefusal | null {
  const unknown = voters.find(({ address }) => address === "");
  if (unknown === undefined || changes.some(({ id }) => id === unknown.id)) return null;
  const message =
    `Cannot change the members before node ${unknown.id} has said where it is reached`;
  return refuse("in_progress", message);
}

/** What any configuration must fulfil. */
function checkTarget({ voters, learners }: Configuration): ChangeRefusal | null {
  const members = [...voters, ...learners];
  if (voters.length === 0) {
    return refuse("refused", "Cannot remove or demote the last voter: want at least one left");
  }
  if (members.length > MEMBERS_MAX) {
    return refuse("refused", `Cannot have ${members.length} members: want at most ${MEMBERS_MAX}`);
  }
  const wrong = members.find(({ address }) => splitAddress(address) === null);
  if (wrong === undefined) return null;
  return invalid(`Cannot use the address "${wrong.address}" of node ${wrong.id}: want HOST:PORT`);
}

/**
 * No member comes to the address of another. But machines that nobody names inherit addresses: one
 * that asks for any id may be where a member was that is down, and so may one that is reached there.
 */
function checkAddresses(
  current: Configuration,
  target: Configuration,
  { asked, facts }: { readonly asked: readonly MemberChange[]; readonly facts: ChangeFacts },
): ChangeRefusal | null {
  const members = allMembers(target);
  for (const { id, address, instanceId } of members) {
    if (memberOf(current, id)?.address === address) continue;
    if (current.format >= SPARE_FORMAT && facts.isReached(id)) continue;
    const holders = members.filter((other) => other.id !== id && other.address === address);
    const inherits = asked.some((change) =>
      change.instanceId === instanceId && instanceId !== "" &&
      (change.id === ANY_ID || current.spares?.includes(id) === true)
    );
    const holder = holders.find((other) => !inherits || facts.isUp(other.id));
    if (holder === undefined) continue;
    const ids = [holder.id, id].sort((a, b) => a - b).join(" and ");
    return refuse(
      inherits ? "in_progress" : "refused",
      `Nodes ${ids} cannot both be at ${address}`,
    );
  }
  return null;
}

/** What a change of the voters or of their addresses must fulfil unless it is forced. */
function checkVoters(
  current: Configuration,
  target: Configuration,
  { changes, facts }: { readonly changes: readonly MemberChange[]; readonly facts: ChangeFacts },
): ChangeRefusal | null {
  const moved = new Set(
    [...movedVoters(current, target)].filter((id) => !facts.isReached(id)),
  );
  if (facts.force || (hasSameVoters(current, target) && moved.size === 0)) return null;
  const behind = changes.find(({ action, id }) =>
    action === "promote" && target.promotions.includes(id)
  );
  if (behind !== undefined && facts.isAwaited(behind.id)) return notHeardYet([behind.id]);
  if (behind !== undefined) {
    return {
      ...refuse(
        "refused",
        `Cannot change the voters as learner ${behind.id} has not caught up`,
      ),
      fix: [notCaughtUpFix(behind.id)],
    };
  }
  const lost = lostVoters(current, changes);
  const left = current.voters.filter(({ id }) => !lost.has(id) && facts.isUp(id));
  if (lost.size > 0 && left.length < majority(current.voters.length)) {
    // Others may be on their way: whoever asks to rejoin waits for them, if they are enough.
    const others = current.voters.length - lost.size;
    const needed = majority(current.voters.length);
    const mayCome = others >= needed;
    return refuse(
      mayCome ? "in_progress" : "refused",
      `Cannot let node ${[...lost].join(", ")} rejoin as the others have no quorum: of the ` +
        `${counted(current.voters.length, "voter")} ${counted(left.length, "other")} ` +
        `${isOrAre(left.length)} up, and ${needed} ${isOrAre(needed)} needed to agree on it`,
      ["Start the other voters first"],
    );
  }
  const down = target.voters.filter(({ id }) => moved.has(id) || !facts.isUp(id));
  const up = target.voters.length - down.length;
  const needed = majority(target.voters.length);
  if (up >= needed) return null;
  // Whoever has not had the time to answer is not down: to ask again tells.
  const awaited = down.map(({ id }) => id).filter((id) => !moved.has(id) && facts.isAwaited(id));
  if (up + awaited.length >= needed) return notHeardYet(awaited);
  const ids = down.map(({ id }) => id).join(", ");
  return refuse(
    "refused",
    `Cannot change the voters as the quorum would be lost: of the ` +
      `${counted(target.voters.length, "voter")} afterwards ${up} would be up, and ${needed} ` +
      `${isOrAre(needed)} needed; down: node ${ids}`,
    [
      ...[...moved].map((id) => `Node ${id} counts as down until it is reached at its new address`),
      "Start what is down first; remove it instead only if it is gone for good",
    ],
  );
}

function notHeardYet(ids: readonly NodeId[]): ChangeRefusal {
  return refuse(
    "in_progress",
    `The leader has not heard node ${ids.join(", ")} yet, which it has just asked: try again`,
  );
}

/** The voters that come back on another data directory: the old one answers no more. */
function lostVoters(current: Configuration, changes: readonly MemberChange[]): Set<NodeId> {
  const coming = changes.filter(({ action }) => action === "rejoin");
  const lost = coming.filter(({ id, instanceId }) =>
    current.voters.some((voter) => voter.id === id && voter.instanceId !== instanceId)
  );
  return new Set(lost.map(({ id }) => id));
}

/** The voters that others are to reach elsewhere. A single one is reached by nobody. */
function movedVoters(current: Configuration, target: Configuration): ReadonlySet<NodeId> {
  const before = new Map(current.voters.map(({ id, address }) => [id, address]));
  const moved = target.voters.filter(({ id, address }) =>
    target.voters.length > 1 && before.has(id) && before.get(id) !== address
  );
  return new Set(moved.map(({ id }) => id));
}

function isSameIds(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id, i) => id === b[i]);
}

/** Who joins would be sent what it cannot read. */
function tooOld(
  changes: readonly MemberChange[],
  formatMax: Format,
  format: Format,
): ChangeRefusal {
  const ids = changes.map(({ id }) => id).join(", ");
  return {
    ...refuse(
      "refused",
      `Node ${ids} runs an older raft: it reads up to format ${formatMax}, and the cluster has ` +
        `format ${format}: start it with the raft that the other nodes run`,
    ),
    fix: ["install the raft that the other nodes run, and start the node with it"],
  };
}

function invalid(message: string): ChangeRefusal {
  return refuse("invalid", message);
}

function refuse(
  reason: ChangeRefusal["reason"],
  message: string,
  why: readonly string[] = [],
): ChangeRefusal {
  return { reason, message, why };
}
