/**
 * The commands that change membership and leadership: `raft member …`, `raft transfer`, `raft
 * drain` and `raft undrain`.
 *
 * @module
 */
import type { Membership } from "../../client/administration/membership.ts";
import { witnessProblems } from "../../client/administration/witness_view.ts";
import {
  address as addressSetting,
  integer,
  optional,
  settings,
  toggle,
} from "../flags/settings.ts";
import { CLUSTER_DEFAULT } from "../flags/start_settings.ts";
import { UsageError } from "../../base/usage_error.ts";
import type { Address, NodeId } from "../../base/types.ts";
import { buildClusterView, pendingChanges, voteLabel } from "../cluster/cluster_view.ts";
import {
  changeMembers,
  checkAddress,
  checkNewMember,
  fetchMembership,
  memberChange,
  moveLeadership,
  requireMember,
  requireQuorumWithout,
  witnessNotes,
} from "../cluster/member_change.ts";
import { priorityNotes } from "../cluster/priority_notes.ts";
import { probeTimeouts } from "../cluster/probe_timeouts.ts";
import { type CommandContext, declareCommand } from "../command.ts";
import { lockOutNotes } from "../cluster/removal_advice.ts";
import { commandHint } from "../line/suggested_command.ts";
import { alignColumns } from "../format/draw_table.ts";
import { credentialFlags, withSqlStore, withTlsFlags } from "../../base/advice/tls_advice.ts";
import { COPY_SETTINGS_FIX } from "../../base/advice/server_advice.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";

const COLUMNS = ["id", "address", "voter"];

const WITNESS_NOW =
  "now the witness; it votes once it is running, if the number of voting servers is even";

const idArgument = settings({
  id: integer({ placeholder: "ID", summary: "The member id", min: 1 }),
});

async function changeVote(
  context: CommandContext,
  { action, id, membership }: { action: "promote" | "demote"; id: NodeId; membership: Membership },
) {
  const { voter: wasVoter } = requireMember(membership, id);
  const changes = [memberChange(action, id)];
  const configurationIndex = await changeMembers(context, { membership, changes });
  return { wasVoter, document: { id, configurationIndex } };
}

/** Returns how to start a new member: a command, or the options for an embedded node as JSON. */
function startAdvice(
  context: CommandContext,
  { clusterName, members, runsSql, isEmbedded, secret }: Membership,
  { id, address, flags }: { id: NodeId; address: Address; flags: "" | " --learner" | " --witness" },
): { next: string; notes: string[] } {
  const join = members.filter((member) => member.id !== id).map((member) => member.address);
  // A witness runs no application code, so the command can start it in any cluster.
  const isWitness = flags === " --witness";
  if (isEmbedded && !isWitness) {
    const formation = { kind: "join", endpoints: join, learner: flags === " --learner" };
    const next = JSON.stringify({ nodeId: id, listen: address, formation });
    const note = "next, start the application there, with these options for Raft.start:";
    const rest = "copy the other options from an existing node, including the cluster's name";
    return { next, notes: [`${note}\n  ${next}`, rest] };
  }
  const plain = `raft start --id ${id} --listen ${shellQuote(address)} ` +
    `--join ${shellQuote(join.join(","))}${flags}` +
    (clusterName === CLUSTER_DEFAULT ? "" : ` --cluster ${shellQuote(clusterName)}`);
  const command = runsSql ? withSqlStore(plain) : plain;
  const usesTls = context.connection.tls !== undefined || secret !== undefined;
  const next = usesTls ? withTlsFlags(command, credentialFlags(secret)) : command;
  const start = `next, run this on the new node's machine:\n  ${next}`;
  return { next, notes: isWitness ? [start] : [start, COPY_SETTINGS_FIX] };
}

export const memberLs = declareCommand({
  name: "member ls",
  summary: "List the members of the cluster",
  description: "In the VOTER column, soon means that the node becomes a voter once it has caught " +
    "up. A spare is a standby node without a vote. If there is no leader, the list comes from " +
    "the most up-to-date node.",
  examples: {
    "raft member ls": "ids, addresses and voting status",
    "raft member ls -o json": "list the members as JSON",
  },
  async run(context) {
    const cluster = await context.cluster();
    const view = buildClusterView(await cluster.statusOfAll(probeTimeouts(context)));
    const members = view.members.filter(({ isMember }) => isMember);
    const { witness } = view;
    const hasKinds = witness !== null || members.some(({ isSpare }) => isSpare);
    const columns = hasKinds ? [...COLUMNS, "kind"] : COLUMNS;
    const rows = members.map((member) => [
      ...[String(member.id), member.address, voteLabel(member)],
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
      warnings: view.leader === null ? ["no leader: this list may be out of date"] : [],
      notes: [...witnessProblems(witness), ...pendingChanges(view)],
    };
  },
});

export const memberAdd = declareCommand({
  name: "member add",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Add a node, first as a learner",
  description: "The node becomes a voter once it has caught up, so a wrong address cannot cause " +
    "a loss of quorum. Start the node as the printed advice shows. A node that starts with " +
    "--join adds itself, and does not need this command.",
  examples: {
    "raft member add 4 10.0.0.4:7238": "add node 4, which becomes a voter once it has caught up",
    "raft member add 4 10.0.0.4:7238 --learner": "add node 4 as a replica that never votes",
    "raft member add 3 10.0.0.3:7238 --witness":
      "add a witness (a voter without a copy of the data) to two servers",
    "raft wait member 4 voter": "wait until node 4 is a voter",
  },
  arguments: settings({
    id: integer({ placeholder: "ID", summary: "An unused node id", min: 1 }),
    address: addressSetting({ summary: "The address at which other nodes reach the new node" }),
  }),
  options: settings({
    learner: toggle({ summary: "Keep the node a learner (a replica without a vote)" }),
    witness: toggle({ summary: "Add the node as the witness, a voter without a copy of the data" }),
  }),
  async run(context, { arguments: { id, address }, options: { learner, witness } }) {
    if (learner && witness) {
      throw new UsageError("Cannot use --learner with --witness: a witness must be able to vote", {
        fix: [
          "for a replica that does not vote, use --learner",
          "for a voter without a copy of the data, use --witness",
        ],
      });
    }
    const membership = await fetchMembership(context);
    const flags = learner ? " --learner" : witness ? " --witness" : "";
    checkNewMember(context, { membership, id, address, flags });
    const known = membership.members.find((member) => member.id === id);
    const changes = [
      memberChange(learner ? "addLearner" : witness ? "addWitness" : "add", id, address),
    ];
    const configurationIndex = await changeMembers(context, { membership, changes });
    const { next, notes } = startAdvice(context, membership, { id, address, flags });
    const becomes = learner ? "" : ", and becomes a voter once it has caught up";
    return {
      document: { id, address, voter: known?.voter ?? false, configurationIndex, next },
      text: known === undefined
        ? `node ${id} at ${address} is ${witness ? WITNESS_NOW : `now a learner${becomes}`}`
        : `node ${id} at ${address} is already a member`,
      notes: known === undefined ? notes : [],
    };
  },
});

export const memberPromote = declareCommand({
  name: "member promote",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Promote a learner to voter once it has caught up",
  description: "The leader promotes the learner as soon as its log has caught up. Promoting a " +
    "voter has no effect.",
  examples: {
    "raft member promote 4": "make node 4 a voter",
    "raft wait member 4 voter": "wait until it is a voter",
  },
  arguments: idArgument,
  async run(context, { arguments: { id } }) {
    const membership = await fetchMembership(context);
    const { wasVoter, document } = await changeVote(context, { action: "promote", id, membership });
    const promoted = `node ${id} becomes a voter once it has caught up`;
    return { document, text: wasVoter ? `node ${id} is already a voter` : promoted };
  },
});

export const memberDemote = declareCommand({
  name: "member demote",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Demote a voter to learner (a replica without a vote)",
  description:
    "The node keeps its log and still receives new entries. If it is the leader, it transfers " +
    "leadership first. The command is refused (exit 10) if the remaining voters would have no " +
    "quorum.",
  examples: {
    "raft member demote 4": "make node 4 a learner",
    "raft drain 4": "remove the vote of node 4 temporarily, for maintenance",
  },
  arguments: idArgument,
  async run(context, { arguments: { id } }) {
    const membership = await fetchMembership(context);
    const { document } = await changeVote(context, { action: "demote", id, membership });
    return { document, text: `node ${id} is now a learner`, notes: witnessNotes(membership, id) };
  },
});

export const memberRemove = declareCommand({
  name: "member remove",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Remove a node from the cluster",
  description: "The node exits with code 8, and can rejoin only with an empty data directory. A " +
    "leader transfers leadership first. The command is refused (exit code 10) if the remaining " +
    "working voters would not be a quorum, because the cluster could then neither accept writes " +
    "nor undo the removal.",
  examples: {
    "raft member remove 3": "remove node 3 permanently",
    "raft member replace 3 4 10.0.0.4:7238": "remove node 3 and add node 4 in one step",
  },
  arguments: idArgument,
  options: settings({
    force: toggle({ summary: "Remove the node even if the cluster loses its quorum" }),
  }),
  async run(context, { arguments: { id }, options: { force } }) {
    const membership = await fetchMembership(context);
    const { address } = requireMember(membership, id);
    const configurationIndex = await changeMembers(context, {
      membership,
      changes: [memberChange("remove", id)],
      force,
      ...(force ? {} : { forceCommand: commandHint(context, [`member remove ${id} --force`]) }),
    });
    return {
      document: { id, address, configurationIndex },
      text: `node ${id} at ${address} is no longer a member`,
      notes: [...witnessNotes(membership, id), ...await lockOutNotes(context, { id, address })],
    };
  },
});

export const memberReplace = declareCommand({
  name: "member replace",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Replace a lost node with a new one, in one step",
  description: "The cluster has one fewer voter until NEW has caught up. If OLD still works, you " +
    "can avoid that: add NEW, wait until it is a voter, and then remove OLD. If OLD is the " +
    "witness, NEW becomes the witness, which takes two membership changes.",
  examples: {
    "raft member replace 3 4 10.0.0.4:7238": "replace the lost node 3 with a new node 4",
  },
  arguments: settings({
    old: integer({ placeholder: "OLD", summary: "The id of the member to remove", min: 1 }),
    id: integer({ placeholder: "NEW", summary: "An unused node id", min: 1 }),
    address: addressSetting({ summary: "The address at which other nodes reach the new node" }),
  }),
  async run(context, { arguments: { old, id, address } }) {
    if (old === id) {
      throw new UsageError(
        `Cannot replace node ${old} with itself: the new node needs a different id`,
        {
          fix: [
            `check where node ${old} runs, and which ids are in use: ` +
            `${commandHint(context, ["status"])}`,
            `reuse id ${old} only if that node is permanently lost; see: raft help member remove`,
          ],
        },
      );
    }
    const membership = await fetchMembership(context);
    const removed = requireMember(membership, old);
    const members = membership.members.filter((member) => member.id !== old);
    const others = { ...membership, members };
    checkNewMember(context, { membership, id, address, replacedId: old });
    const isWitness = old === membership.witness?.id;
    const changes = [
      memberChange("remove", old),
      memberChange(isWitness ? "addWitness" : "add", id, address),
    ];
    // Remove the old witness in a separate change first, because a configuration can have only one
    // witness, even during joint consensus.
    if (isWitness) await changeMembers(context, { membership, changes: changes.splice(0, 1) });
    const configurationIndex = await changeMembers(context, { membership, changes });
    const { next, notes } = startAdvice(context, others, {
      id,
      address,
      flags: isWitness ? " --witness" : "",
    });
    return {
      document: { removed: old, id, address, voter: false, configurationIndex, next },
      text: [
        `node ${old} is no longer a member; node ${id} at ${address} is ` +
        (isWitness ? WITNESS_NOW : "now a learner, and becomes a voter once it has caught up"),
      ],
      notes: [
        ...isWitness ? [] : witnessNotes(membership, old),
        ...await lockOutNotes(context, removed),
        ...notes,
      ],
    };
  },
});

export const memberSet = declareCommand({
  name: "member set",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Change the address of a member",
  description: "First start the node with --listen or --advertise set to the new address. The " +
    "command is refused (exit 10) if the member does not respond there, or if the other " +
    "reachable voters would not be a quorum.",
  examples: {
    "raft member set 3 --address 10.0.1.3:7238":
      "record the new address of node 3 after it has moved",
  },
  arguments: idArgument,
  options: settings({
    address: addressSetting({ summary: "The new address at which other nodes reach the member" }),
    force: toggle({
      summary: "Change the address even if the member is unreachable or quorum may be lost",
    }),
  }),
  async run(context, { arguments: { id }, options: { address, force } }) {
    const membership = await fetchMembership(context);
    requireMember(membership, id);
    checkAddress(membership, id, address);
    const changes = [memberChange("setAddress", id, address)];
    const configurationIndex = await changeMembers(context, {
      membership,
      changes,
      force,
      ...(force ? {} : {
        forceCommand: commandHint(context, [
          `member set ${id} --address ${shellQuote(address)} --force`,
        ]),
      }),
    });
    return {
      document: { id, address, configurationIndex },
      text: `node ${id} is now at ${address}`,
    };
  },
});

export const transfer = declareCommand({
  name: "transfer",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Transfer leadership to another node",
  description: "Writes pause for a few milliseconds, and none are lost. Without ID, the target " +
    "is the most up-to-date voter or, if priorities differ, a healthy one with the highest " +
    "--leader-priority. The former leader's priority has no effect until it restarts or leads " +
    "again, unless the target's is higher.",
  examples: {
    "raft transfer": "make the most up-to-date voter the leader",
    "raft transfer 2": "make node 2 the leader",
  },
  arguments: settings({
    id: optional(integer({ placeholder: "ID", summary: "The id of the new leader", min: 1 })),
  }),
  async run(context, { arguments: { id } }) {
    const membership = await fetchMembership(context);
    const { leaderId, term } = await moveLeadership(context, membership, id);
    const address = membership.members.find((member) => member.id === leaderId)?.address ?? "";
    const before = membership.leaderId;
    return {
      document: { leader: { id: leaderId, address }, term, previous: before },
      text: leaderId === before
        ? `node ${leaderId} is already the leader, in term ${term}`
        : `node ${leaderId} at ${address} is now the leader, in term ${term}`,
      notes: leaderId === before ? [] : await priorityNotes(context, { before, leaderId }),
    };
  },
});

export const drain = declareCommand({
  name: "drain",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Prepare a node for maintenance: no leadership, no vote",
  description: "The node transfers any leadership and becomes a learner, so stopping it causes " +
    "no election. The command is refused (exit 10) unless a quorum of the other voters is " +
    "reachable and can store entries.\n\n" +
    "A witness keeps its vote when drained. So does a server in a cluster of two servers and a " +
    "witness.",
  examples: {
    "raft drain 2": "prepare node 2 to be stopped",
    "raft undrain 2": "afterwards",
  },
  arguments: idArgument,
  async run(context, { arguments: { id } }) {
    let membership = await fetchMembership(context);
    const { voter } = requireMember(membership, id);
    const isWitness = id === membership.witness?.id;
    const voters = membership.members.filter((member) => member.voter);
    const keepsVote = voter &&
      (isWitness || voters.length === 3 && voters.some(({ id }) => id === membership.witness?.id));
    // Check the quorum before transferring leadership, so that a rejected drain changes nothing.
    if (keepsVote || membership.leaderId === id && voter && voters.length > 1) {
      await requireQuorumWithout(context, membership, id);
    }
    if (membership.leaderId === id) {
      const { leaderId } = await moveLeadership(context, membership);
      context.info(`node ${leaderId} is now the leader`);
      membership = await fetchMembership(context);
    }
    if (keepsVote) {
      const { leaderId: leader, configurationIndex } = membership;
      const why = isWitness
        ? "the servers form a quorum without it"
        : "the other servers and the witness form a quorum";
      return {
        document: { id, leader, configurationIndex, keepsVote },
        text: `node ${id} is not the leader and keeps its vote: it is safe to stop, because ${why}`,
      };
    }
    const changes = [memberChange("demote", id)];
    const configurationIndex = isWitness
      ? membership.configurationIndex
      : await changeMembers(context, { membership, changes, isDrain: true });
    return {
      document: { id, leader: membership.leaderId, configurationIndex },
      text: `node ${id} is drained (not the leader, not a voter): it is safe to stop`,
    };
  },
});

export const undrain = declareCommand({
  name: "undrain",
  isConfirmationOnly: true,
  isWrite: true,
  summary: "Make a drained node a voter again once it has caught up",
  description: "Reverses raft drain. To wait for the vote, run raft wait member ID voter. A node " +
    "that was a spare before the drain becomes a spare again.",
  examples: { "raft undrain 2": "give node 2 its vote back after maintenance" },
  arguments: idArgument,
  async run(context, { arguments: { id } }) {
    const membership = await fetchMembership(context);
    if (id === membership.witness?.id) {
      const document = { id, configurationIndex: membership.configurationIndex };
      return {
        document,
        text:
          `node ${id} is the witness: it keeps its vote when drained, so there is nothing to undo`,
      };
    }
    if (membership.spares?.includes(id)) {
      const changes = [memberChange("promote", id)];
      const configurationIndex = await changeMembers(context, {
        membership,
        changes,
        isDrain: true,
      });
      const text = `node ${id} is a spare (standby node): it is promoted when the cluster needs ` +
        "another voter";
      return { document: { id, configurationIndex }, text };
    }
    const { wasVoter, document } = await changeVote(context, { action: "promote", id, membership });
    const promoted = `node ${id} becomes a voter again once it has caught up`;
    return { document, text: wasVoter ? `node ${id} is already a voter` : promoted };
  },
});
