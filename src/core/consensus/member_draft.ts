/**
 * The draft of a member: its part in a configuration that is being made, and what each action does
 * to it.
 *
 * @module
 */
import { ANY_INSTANCE, type Member, type MemberChange, type NodeId } from "../../base/types.ts";
import type { ChangeFacts } from "./change_facts.ts";
import { type ChangeRefusal, refuse } from "./change_refusal.ts";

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

/** The members by their ids. */
export type Drafts = Map<NodeId, Draft>;

/** Makes one change, or says why not. */
export function applyChange(
  drafts: Drafts,
  change: MemberChange,
  facts: ChangeFacts,
): ChangeRefusal | null {
  const { action, id } = change;
  const known = drafts.get(id);
  if (known === undefined && facts.joinIndex > 0) {
    return refuse("not_found", { code: "removed_after_join", id, joinIndex: facts.joinIndex });
  }
  if (
    action === "add" || action === "addLearner" || action === "addWitness" || action === "addSpare"
  ) {
    return add(drafts, change, facts);
  }
  if (known === undefined) {
    const members = [...drafts.keys()].sort((a, b) => a - b);
    return refuse("not_found", { code: "not_member", id, members });
  }
  const { member } = known;
  switch (action) {
    case "promote": {
      if (facts.isDrain && known.isSpare) return drainSpare(drafts, known, false);
      const now = known.voter || facts.isCaughtUp(id);
      drafts.set(id, { member, voter: now, promote: !now, drained: false });
      return null;
    }
    case "demote": {
      if (facts.isDrain && known.isSpare) return drainSpare(drafts, known, true);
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

/** A spare has no vote to give away or to get back: while it is drained it is offered none. */
function drainSpare(drafts: Drafts, spare: Draft, drained: boolean): null {
  drafts.set(spare.member.id, { ...spare, drained });
  return null;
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
  if (facts.isAwaited(other)) {
    return refuse("in_progress", { code: "awaiting_response", ids: [other] });
  }
  return refuse("refused", { code: "drain_peer_down", id, other });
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
    return refuse("refused", { code: "already_member", member, address });
  }
  if (!isFree(known) && member.instanceId !== instanceId) {
    return inUse(drafts, { change, facts, replaces: null });
  }
  drafts.set(id, { ...known, member: { id, address, instanceId } });
  return null;
}

/** Another data directory holds the id. */
function inUse(
  drafts: Drafts,
  { change: { id, address }, facts, replaces }: {
    readonly change: MemberChange;
    readonly facts: ChangeFacts;
    readonly replaces: ChangeFacts["replaces"] | null;
  },
): ChangeRefusal {
  const holder = { ...drafts.get(id)!.member, isUp: facts.isUp(id) };
  const contact = [...drafts.values()].find(({ member }) => facts.isUp(member.id))?.member.address;
  const members = [...drafts.keys()];
  return refuse("refused", { code: "id_in_use", holder, address, members, contact, replaces });
}

/** A voter without a data directory may be one that has voted: nobody can take its place. */
function isFree({ member, voter }: Draft): boolean {
  return member.instanceId === "" && !voter;
}

/**
 * A member comes back on another data directory, in the place of one that is lost. What the old one
 * promised, it does not know: so its vote is taken away, and it is a learner that becomes a voter
 * once it has caught up, if the old one was a voter or was to become one; who was drained gets its
 * vote back in this way, unless it asks to stay so. The node is answered when the whole change is
 * committed, and listens only then: whoever counts on the votes of the lost one can win no election
 * any more.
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
  if (instanceId === "") return refuse("invalid", { code: "rejoin_unidentified", id });
  if (member.instanceId === instanceId || isFree(known)) {
    // The same request once more; or it was removed meanwhile, and its place is reserved anew.
    drafts.set(id, { ...known, member: { id, address, instanceId } });
    return null;
  }
  const isAny = !voter && facts.replaces.includes(ANY_INSTANCE);
  if (!isAny && !facts.replaces.includes(member.instanceId)) {
    return inUse(drafts, { change, facts, replaces: facts.replaces });
  }
  if (facts.isUp(id)) return refuse("in_progress", { code: "rejoin_still_up", id });
  drafts.set(id, {
    ...known,
    member: { id, address, instanceId },
    voter: false,
    promote: !known.isWitness &&
      (voter || promote || (drained && !facts.isDrain && !known.isSpare)),
    drained: drained && facts.isDrain,
  });
  return null;
}

/**
 * The data directory of a member is damaged, and about to be set up anew: it loses its vote before
 * that, and waits for it as one that rejoins. Only one member at a time does. Who has forgotten
 * its data directory names the member by its address.
 */
function suspend(
  drafts: Drafts,
  { known, change: { id, address, instanceId }, facts }: {
    readonly known: Draft;
    readonly change: MemberChange;
    readonly facts: ChangeFacts;
  },
): ChangeRefusal | null {
  if (instanceId === "" && known.member.address !== address) {
    return refuse("invalid", { code: "suspend_unidentified", id });
  }
  if (instanceId !== "" && known.member.instanceId !== instanceId) {
    return refuse("refused", { code: "suspend_other_instance", id });
  }
  // While its last answer counts, the leader would give a learner or a witness a vote for it.
  if (facts.isUp(id) || facts.isCaughtUp(id)) {
    return refuse("in_progress", { code: "suspend_still_up", id });
  }
  if (!known.voter) return null;
  const other = [...drafts.values()].find((draft) => draft.promote && !isFree(draft));
  if (other !== undefined) {
    return refuse("in_progress", { code: "suspend_waits", id, other: other.member.id });
  }
  drafts.set(id, { ...known, voter: false, promote: !known.isWitness });
  return null;
}
