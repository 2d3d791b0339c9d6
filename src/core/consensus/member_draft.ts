/**
 * Applies membership actions (add, promote, remove and so on) to drafts. A draft describes one
 * member of the configuration that is being built.
 *
 * @module
 */
import { ANY_INSTANCE, type Member, type MemberChange, type NodeId } from "../../base/types.ts";
import type { ChangeFacts } from "./change_facts.ts";
import { type ChangeRefusal, refuse } from "./change_refusal.ts";

interface MemberDraft {
  readonly member: Member;
  readonly voter: boolean;
  /** True for a learner that is promoted automatically after it has caught up. */
  readonly promote: boolean;
  readonly drained: boolean;
  readonly isWitness?: true;
  readonly isSpare?: true;
}

export type MemberDrafts = Map<NodeId, MemberDraft>;

/** Applies one membership change to `drafts`. Returns the reason to refuse it, or null. */
export function applyChange(
  drafts: MemberDrafts,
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
    return addOrUpdateMember(drafts, change, facts);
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
      // A permanent learner is not marked, because it has no vote for undrain to restore.
      const drained = facts.isDrain && (known.voter || known.promote || known.drained);
      drafts.set(id, { member, voter: false, promote: false, drained });
      return null;
    }
    case "remove":
      drafts.delete(id);
      return null;
    case "rejoin":
      return rejoinMember(drafts, change, facts);
    case "suspend":
      return suspendVoter(drafts, change, facts);
    case "setAddress":
      drafts.set(id, { ...known, member: { ...member, address: change.address } });
      return null;
  }
}

/** A spare has no vote, so draining only prevents its promotion. */
function drainSpare(drafts: MemberDrafts, spare: MemberDraft, drained: boolean): null {
  drafts.set(spare.member.id, { ...spare, drained });
  return null;
}

function isPairWithWitness(drafts: MemberDrafts): boolean {
  const voters = [...drafts.values()].filter(({ voter }) => voter);
  return voters.length === 3 && voters.some(({ isWitness }) => isWitness);
}

/**
 * With two servers and a witness, the drained server keeps its vote. The other two voters must be
 * reachable and able to store entries, so that they form a quorum after it stops.
 */
function checkDrainOfPair(
  drafts: MemberDrafts,
  id: NodeId,
  facts: ChangeFacts,
): ChangeRefusal | null {
  if (facts.force) return null;
  for (const [other, { voter }] of drafts) {
    if (!voter || other === id) continue;
    if (!facts.isUp(other)) {
      return facts.isAwaited(other)
        ? refuse("in_progress", { code: "awaiting_response", ids: [other] })
        : refuse("refused", { code: "drain_peer_down", id, other });
    }
    const fault = facts.storageFault(other);
    if (fault !== null) return refuse("refused", { code: "voter_cannot_store", id: other, fault });
  }
  return null;
}

/** Adds a new member as a learner. For an existing member, sets its data directory and address. */
function addOrUpdateMember(
  drafts: MemberDrafts,
  change: MemberChange,
  facts: ChangeFacts,
): ChangeRefusal | null {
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
    // A retry of the same request succeeds without a change.
    if (member.address === address) return null;
    return refuse("refused", { code: "already_member", member, address });
  }
  if (!isSlotUnclaimed(known) && member.instanceId !== instanceId) {
    return idInUseRefusal(drafts, change, facts, null);
  }
  drafts.set(id, { ...known, member: { id, address, instanceId } });
  return null;
}

function idInUseRefusal(
  drafts: MemberDrafts,
  { id, address }: MemberChange,
  facts: ChangeFacts,
  replaces: ChangeFacts["replaces"] | null,
): ChangeRefusal {
  const holder = { ...drafts.get(id)!.member, isUp: facts.isUp(id) };
  const contact = [...drafts.values()].find(({ member }) => facts.isUp(member.id))?.member.address;
  const members = [...drafts.keys()];
  return refuse("refused", { code: "id_in_use", holder, address, members, contact, replaces });
}

/**
 * True if the slot has no data directory yet, so a new node may claim it. A voter's slot is never
 * free, because some node may already have voted under that id.
 */
function isSlotUnclaimed({ member, voter }: MemberDraft): boolean {
  return member.instanceId === "" && !voter;
}

/**
 * Binds a member to a new data directory. That directory lacks the votes and acknowledged entries
 * of the lost one, so the member is a learner until it has caught up.
 *
 * The node starts listening only after the whole change is committed. By then, no candidate that
 * relies on the vote of the lost directory can win an election.
 */
function rejoinMember(
  drafts: MemberDrafts,
  change: MemberChange,
  facts: ChangeFacts,
): ChangeRefusal | null {
  const { id, address, instanceId } = change;
  const known = drafts.get(id)!;
  const { member, voter, promote, drained } = known;
  if (instanceId === "") return refuse("invalid", { code: "rejoin_unidentified", id });
  if (member.instanceId === instanceId || isSlotUnclaimed(known)) {
    // This is a retry, or the member was removed and its id was added again as an empty slot.
    drafts.set(id, { ...known, member: { id, address, instanceId } });
    return null;
  }
  const isAny = !voter && facts.replaces.includes(ANY_INSTANCE);
  if (!isAny && !facts.replaces.includes(member.instanceId)) {
    return idInUseRefusal(drafts, change, facts, facts.replaces);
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
 * Demotes a voter whose data directory is corrupt and is about to be reinitialized. The member is
 * promoted again after it has rejoined and caught up. Only one member can be suspended at a time.
 *
 * A node that has lost its instance id identifies the member by its address.
 */
function suspendVoter(
  drafts: MemberDrafts,
  change: MemberChange,
  facts: ChangeFacts,
): ChangeRefusal | null {
  const { id, address, instanceId } = change;
  const known = drafts.get(id)!;
  if (instanceId === "" && known.member.address !== address) {
    return refuse("invalid", { code: "suspend_unidentified", id });
  }
  if (instanceId !== "" && known.member.instanceId !== instanceId) {
    return refuse("refused", { code: "suspend_other_instance", id });
  }
  // Otherwise the leader would promote the member again, based on its last response.
  if (facts.isUp(id) || facts.isCaughtUp(id)) {
    return refuse("in_progress", { code: "suspend_still_up", id });
  }
  if (!known.voter) return null;
  const other = [...drafts.values()].find((draft) => draft.promote && !isSlotUnclaimed(draft));
  if (other !== undefined) {
    return refuse("in_progress", { code: "suspend_waits", id, other: other.member.id });
  }
  drafts.set(id, { ...known, voter: false, promote: !known.isWitness });
  return null;
}
