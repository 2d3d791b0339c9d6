/**
 * The commands for members, voters and leadership: `raft member …`, `transfer`, `drain` and
 * `undrain`.
 *
 * @module
 */
import type { Membership } from "../../client/administration/membership.ts";
import { witnessReasons } from "../../client/administration/witness_view.ts";
import {
  address as addressSetting,
  integer,
  optional,
  settings,
  toggle,
} from "../../config/settings.ts";
import { CLUSTER_DEFAULT } from "../../config/start_settings.ts";
import { UsageError } from "../../config/usage_error.ts";
import type { Address, NodeId } from "../../types.ts";
import { changesUnderWay, viewCluster, voteOf } from "../cluster/cluster_view.ts";
import {
  changeMembers,
  checkAddress,
  checkNewMember,
  memberChange,
  membersOf,
  moveLeadership,
  requireMember,
  requireQuorumWithout,
  witnessNotes,
} from "../cluster/member_change.ts";
import { surveyTimes } from "../cluster/survey_times.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { typedAgain } from "../line/typed_again.ts";
import { alignColumns } from "../output/style.ts";

const COLUMNS = ["id", "address", "voter"];

const WITNESS_NOW = "the witness now, and has a vote once it runs, while the servers are even";

/** The argument of what is done to one member. */
const theMember = settings({ id: integer({ placeholder: "ID", summary: "The member", min: 1 }) });

/** Gives a member its vote or takes it; the document says from which configuration on. */
async function changeVote(
  context: CommandContext,
  { action, id, membership }: { action: "promote" | "demote"; id: NodeId; membership: Membership },
) {
  const { voter: wasVoter } = requireMember(membership, id);
  const changes = [memberChange(action, id)];
  const configurationIndex = await changeMembers(context, { membership, changes });
  return { wasVoter, document: { id, configurationIndex } };
}

/** The command that starts the new node `id` at `address`; `flags` are its own. */
function startNext(
  { clusterName, members }: Membership,
  { id, address, flags = "" }: { id: NodeId; address: Address; flags?: string },
): string {
  const join = members.filter((member) => member.id !== id).map((member) => member.address);
  return `raft start --id ${id} --listen ${address} --join ${join.join(",")}${flags}` +
    (clusterName === CLUSTER_DEFAULT ? "" : ` --cluster ${clusterName}`);
}

/** `raft member ls` */
export const memberLs = declareCommand({
  name: "member ls",
  summary: "List the members of the cluster",
  description:
    "Voters count when a leader is elected and when a write is committed. Learners get the log " +
    "but have no vote; soon means that one becomes a voter once it has caught up. A spare " +
    "is a learner that gets a vote where one is lacking. Without a leader this is what the " +
    "most recent node knows.",
  examples: {
    "raft member ls": "ids, addresses, and who votes",
    "raft member ls -o json": "for scripts",
  },
  async run(context) {
    const cluster = await context.cluster();
    const view = viewCluster(await cluster.statusOfAll(surveyTimes(context)));
    const members = view.members.filter(({ isMember }) => isMember);
    const { witness } = view;
    const hasKinds = witness !== null || members.some(({ isSpare }) => isSpare);
    const columns = hasKinds ? [...COLUMNS, "kind"] : COLUMNS;
    const rows = members.map((member) => [
      ...[String(member.id), member.address, voteOf(member)],
      ...hasKinds
        ? [member.id === witness?.id ? "witness" : member.isSpare ? "spare" : "server"]
        : [],
    ]);
    return {
      document: {
        members: members.map(({ id, address, voter, promotion, isSpare }) => ({
          id,
          address,
          voter,
          promotion,
          ...(id === witness?.id && { witness: true }),
          ...(isSpare && { spare: true }),
        })),
        configurationIndex: view.configurationIndex,
        joint: view.joint,
      },
      text: alignColumns([columns.map((name) => name.toUpperCase()), ...rows]),
      table: { columns, rows },
      notes: [
        ...(view.leader === null ? ["no leader: this may be old"] : []),
        ...witnessReasons(witness),
        ...changesUnderWay(view),
      ],
    };
  },
});

/** `raft member add ID HOST:PORT` */
export const memberAdd = declareCommand({
  name: "member add",
  confirms: true,
  isWrite: true,
  summary: "Add a node, first as a learner",
  description:
    "The node gets the log without a vote, and becomes a voter by itself once it has caught up " +
    "(never with --learner). So a wrong address cannot cost the quorum: remove the node " +
    "again.\n\nThen start the node with the command that is printed. A node that is started with " +
    "--join asks for all this itself.",
  examples: {
    "raft member add 4 10.0.0.4:7238": "a voter, as soon as it has caught up",
    "raft member add 4 10.0.0.4:7238 --learner": "a copy without a vote",
    "raft member add 3 10.0.0.3:7238 --witness": "beside two servers, a vote without a copy",
    "raft wait member 4 voter": "until it counts",
  },
  arguments: settings({
    id: integer({ placeholder: "ID", summary: "An id that no member has", min: 1 }),
    address: addressSetting({ summary: "Where the other nodes reach it" }),
  }),
  options: settings({
    learner: toggle({ summary: "It stays a learner" }),
    witness: toggle({ summary: "It is the witness: see raft help start" }),
  }),
  async run(context, { arguments: { id, address }, options: { learner, witness } }) {
    if (learner && witness) {
      throw new UsageError("Cannot use --learner with --witness: a witness is there to vote", {
        fix: ["a copy without a vote: --learner", "a vote without a copy: --witness"],
      });
    }
    const membership = await membersOf(context);
    const flags = learner ? " --learner" : witness ? " --witness" : "";
    checkNewMember(context, { membership, id, address, flags });
    const known = membership.members.find((member) => member.id === id);
    const changes = [
      memberChange(learner ? "addLearner" : witness ? "addWitness" : "add", id, address),
    ];
    const configurationIndex = await changeMembers(context, { membership, changes });
    const next = startNext(membership, { id, address, flags });
    const becomes = learner ? "" : ", and becomes a voter once it has caught up";
    return {
      document: { id, address, voter: known?.voter ?? false, configurationIndex, next },
      text: known === undefined
        ? `node ${id} at ${address} is ${witness ? WITNESS_NOW : `a learner now${becomes}`}`
        : `node ${id} at ${address} is a member already`,
      notes: known === undefined ? [`next, on its machine:\n  ${next}`] : [],
    };
  },
});

/** `raft member promote ID` */
export const memberPromote = declareCommand({
  name: "member promote",
  confirms: true,
  isWrite: true,
  summary: "Make a learner a voter, once it has caught up",
  description: "The leader gives it the vote as soon as it has the log. A voter stays a voter.",
  examples: {
    "raft member promote 4": "gives node 4 a vote",
    "raft wait member 4 voter": "until it has it",
  },
  arguments: theMember,
  async run(context, { arguments: { id } }) {
    const membership = await membersOf(context);
    const { wasVoter, document } = await changeVote(context, { action: "promote", id, membership });
    return {
      document,
      text: wasVoter
        ? `node ${id} is a voter already`
        : `node ${id} becomes a voter once it has caught up`,
    };
  },
});

/** `raft member demote ID` */
export const memberDemote = declareCommand({
  name: "member demote",
  confirms: true,
  isWrite: true,
  summary: "Make a voter a learner: it keeps its log and loses its vote",
  description:
    "It still gets the log. A leader that is demoted hands over first. Refused (exit 10) if the " +
    "remaining voters would have no quorum.",
  examples: {
    "raft member demote 4": "takes the vote of node 4",
    "raft drain 4": "the same, after leadership has moved elsewhere",
  },
  arguments: theMember,
  async run(context, { arguments: { id } }) {
    const membership = await membersOf(context);
    const { document } = await changeVote(context, { action: "demote", id, membership });
    return { document, text: `node ${id} is a learner now`, notes: witnessNotes(membership, id) };
  },
});

/** `raft member remove ID` */
export const memberRemove = declareCommand({
  name: "member remove",
  confirms: true,
  isWrite: true,
  summary: "Take a node out of the cluster",
  description:
    "The node stops (exit code 8) when it hears of it, and its data directory is of no further " +
    "use: a node with its id can only join again with an empty one. A leader that is removed " +
    "hands over first. Refused (exit code 10) if the remaining voters that are up would be no " +
    "quorum: then nothing could be written, and this not undone.",
  examples: {
    "raft member remove 3": "node 3 is gone for good",
    "raft member replace 3 4 10.0.0.4:7238": "in one step, with a new node",
  },
  arguments: theMember,
  options: settings({
    force: toggle({ summary: "Even if too few of the other voters are up for a quorum" }),
  }),
  async run(context, { arguments: { id }, options: { force } }) {
    const membership = await membersOf(context);
    const { address } = requireMember(membership, id);
    const configurationIndex = await changeMembers(context, {
      membership,
      changes: [memberChange("remove", id)],
      force,
      ...(force ? {} : { forceCommand: typedAgain(context, [`member remove ${id} --force`]) }),
    });
    return {
      document: { id, address, configurationIndex },
      text: `node ${id} at ${address} is no member any more`,
      notes: witnessNotes(membership, id),
    };
  },
});

/** `raft member replace OLD NEW HOST:PORT` */
export const memberReplace = declareCommand({
  name: "member replace",
  confirms: true,
  isWrite: true,
  summary: "Replace a lost node by a new one, in one step",
  description:
    "OLD leaves and NEW joins in one change. NEW is a learner first and becomes a voter once it " +
    "has caught up; until then there is one voter less. To keep the number of voters all the " +
    "time, where OLD still works: raft member add, raft wait member NEW voter, and then raft " +
    "member remove. In the place of the witness NEW is a witness; that takes two changes.",
  examples: {
    "raft member replace 3 4 10.0.0.4:7238": "the disk of node 3 is lost",
  },
  arguments: settings({
    old: integer({ placeholder: "OLD", summary: "The member that leaves", min: 1 }),
    id: integer({ placeholder: "NEW", summary: "An id that no member has", min: 1 }),
    address: addressSetting({ summary: "Where the other nodes reach the new one" }),
  }),
  async run(context, { arguments: { old, id, address } }) {
    if (old === id) {
      throw new UsageError(`Cannot replace node ${old} by itself: want another id`, {
        fix: [
          `see where node ${old} runs, and which ids are in use: ${
            typedAgain(context, ["status"])
          }`,
          "to use the id again, only if that node is gone for good, see: raft help member remove",
        ],
      });
    }
    const membership = await membersOf(context);
    requireMember(membership, old);
    const members = membership.members.filter((member) => member.id !== old);
    const others = { ...membership, members };
    checkNewMember(context, { membership, id, address, leaving: old });
    const isWitness = old === membership.witness?.id;
    const changes = [
      memberChange("remove", old),
      memberChange(isWitness ? "addWitness" : "add", id, address),
    ];
    // A configuration has one witness, also a joint one.
    if (isWitness) await changeMembers(context, { membership, changes: changes.splice(0, 1) });
    const configurationIndex = await changeMembers(context, { membership, changes });
    const next = startNext(others, { id, address, flags: isWitness ? " --witness" : "" });
    return {
      document: { removed: old, id, address, voter: false, configurationIndex, next },
      text: [
        `node ${old} is no member any more; node ${id} at ${address} is ` +
        (isWitness ? WITNESS_NOW : "a learner now, and becomes a voter once it has caught up"),
      ],
      notes: [
        ...isWitness ? [] : witnessNotes(membership, old),
        `next, on its machine:\n  ${next}`,
      ],
    };
  },
});

/** `raft member set ID --address HOST:PORT` */
export const memberSet = declareCommand({
  name: "member set",
  confirms: true,
  isWrite: true,
  summary: "Change the address of a member",
  description: "For a node that moves with its data directory: start it there with --listen or " +
    "--advertise for the new address, then run this. The leader dials the address first: refused " +
    "(exit 10) if the member does not answer there, or if the other voters that are up would be " +
    "no quorum. With --force it need not be there yet.",
  examples: {
    "raft member set 3 --address 10.0.1.3:7238": "node 3 has moved",
  },
  arguments: theMember,
  options: settings({
    address: addressSetting({ summary: "Where the other nodes reach it" }),
    force: toggle({ summary: "Even if it does not answer, or the quorum may be lost" }),
  }),
  async run(context, { arguments: { id }, options: { address, force } }) {
    const membership = await membersOf(context);
    requireMember(membership, id);
    checkAddress(membership, id, address);
    const changes = [memberChange("setAddress", id, address)];
    const configurationIndex = await changeMembers(context, {
      membership,
      changes,
      force,
      ...(force ? {} : {
        forceCommand: typedAgain(context, [`member set ${id} --address ${address} --force`]),
      }),
    });
    return {
      document: { id, address, configurationIndex },
      text: `node ${id} is at ${address} now`,
    };
  },
});

/** `raft transfer [ID]` */
export const transfer = declareCommand({
  name: "transfer",
  confirms: true,
  isWrite: true,
  summary: "Hand leadership to another node",
  description:
    "The leader brings the other node up to date and asks it to take over: writes wait for a few " +
    "milliseconds, and none is lost. Without ID the most up-to-date voter takes over.",
  examples: {
    "raft transfer": "away from the node that leads",
    "raft transfer 2": "to node 2",
  },
  arguments: settings({
    id: optional(integer({ placeholder: "ID", summary: "Who is to lead", min: 1 })),
  }),
  async run(context, { arguments: { id } }) {
    const membership = await membersOf(context);
    const { leaderId, term } = await moveLeadership(context, membership, id);
    const address = membership.members.find((member) => member.id === leaderId)?.address ?? "";
    const before = membership.leaderId;
    return {
      document: { leader: { id: leaderId, address }, term, previous: before },
      text: leaderId === before
        ? `node ${leaderId} leads already, in term ${term}`
        : `node ${leaderId} at ${address} leads now, in term ${term}`,
    };
  },
});

/** `raft drain ID` */
export const drain = declareCommand({
  name: "drain",
  confirms: true,
  isWrite: true,
  summary: "Prepare a node for a stop: it neither leads nor votes",
  description: "For maintenance. If the node leads, it hands over; then it becomes a learner, " +
    "which still gets the log, so that stopping it costs no election and no vote. Refused (exit " +
    "10) if the other voters that are up would be no quorum, so this also tells you whether the " +
    "node may be stopped at all. raft undrain undoes it.\n\nA witness keeps its vote, and so " +
    "does each of two servers beside it: the other two go on when the node stops.",
  examples: {
    "raft drain 2": "now node 2 may be stopped",
    "raft undrain 2": "afterwards",
  },
  arguments: theMember,
  async run(context, { arguments: { id } }) {
    let membership = await membersOf(context);
    const { voter } = requireMember(membership, id);
    const isWitness = id === membership.witness?.id;
    const voters = membership.members.filter((member) => member.voter);
    const keepsVote = voter &&
      (isWitness || voters.length === 3 && voters.some(({ id }) => id === membership.witness?.id));
    // Before leadership moves: a refusal leaves everything as it was.
    if (keepsVote || membership.leaderId === id && voter && voters.length > 1) {
      await requireQuorumWithout(context, membership, id);
    }
    if (membership.leaderId === id) {
      const { leaderId } = await moveLeadership(context, membership);
      context.talk(`node ${leaderId} leads now`);
      membership = await membersOf(context);
    }
    if (keepsVote) {
      const { leaderId: leader, configurationIndex } = membership;
      const why = isWitness ? "the servers go on without it" : "the witness steps in";
      return {
        document: { id, leader, configurationIndex, keepsVote },
        text: `node ${id} does not lead, and keeps its vote: it may be stopped, ${why}`,
      };
    }
    const changes = [memberChange("demote", id)];
    const configurationIndex = isWitness
      ? membership.configurationIndex
      : await changeMembers(context, { membership, changes, isDrain: true });
    return {
      document: { id, leader: membership.leaderId, configurationIndex },
      text: `node ${id} neither leads nor votes: it may be stopped`,
    };
  },
});

/** `raft undrain ID` */
export const undrain = declareCommand({
  name: "undrain",
  confirms: true,
  isWrite: true,
  summary: "Give a drained node its vote back, once it has caught up",
  description:
    "Undoes raft drain. The node becomes a voter by itself once it has the log again: raft wait " +
    "member ID voter waits for that. A spare is a spare again.",
  examples: { "raft undrain 2": "after maintenance" },
  arguments: theMember,
  async run(context, { arguments: { id } }) {
    const membership = await membersOf(context);
    if (id === membership.witness?.id) {
      const document = { id, configurationIndex: membership.configurationIndex };
      return { document, text: `node ${id} is the witness: no drain takes its vote` };
    }
    if (membership.spares?.includes(id)) {
      const changes = [memberChange("promote", id)];
      const configurationIndex = await changeMembers(context, {
        membership,
        changes,
        isDrain: true,
      });
      const text = `node ${id} is a spare: it gets a vote where one is lacking`;
      return { document: { id, configurationIndex }, text };
    }
    const { wasVoter, document } = await changeVote(context, { action: "promote", id, membership });
    return {
      document,
      text: wasVoter
        ? `node ${id} is a voter already`
        : `node ${id} votes again once it has caught up`,
    };
  },
});
