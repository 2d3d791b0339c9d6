/**
 * Changes of the members and transfers of leadership: what cannot be meant is refused before
 * anything is sent, and what the cluster refuses is told with its numbers.
 *
 * @module
 */
import { freeId, whereItRuns } from "../../../base/advice.ts";
import type {
  ClusterMember,
  Membership,
  TransferOutcome,
} from "../../../client/administration/membership.ts";
import { requestReportOf } from "../../../client/pending/request_report.ts";
import { isLoopback, isWildcard, parseAddress } from "../../../core/config/address.ts";
import { UsageError } from "../../../core/config/usage_error.ts";
import { counted, isOrAre } from "../../../base/counted.ts";
import { RefusedError, UnknownOutcomeError } from "../../../base/errors.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { Address, Index, NodeId } from "../../../base/types.ts";
import type { MemberAction, MemberChange } from "../../../core/wire/messages/client_messages.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";
import { typedAgain } from "../line/typed_again.ts";
import { ownStatusOf } from "./own_status.ts";

/** The longest pause between two dials of a leader, and a little more, in milliseconds. */
const REDIAL_MS = 1_200;

/** The pause between two looks at the members, in milliseconds. */
const LOOK_PAUSE_MS = 100;

/** The members as their leader knows them now. */
export async function membersOf(context: CommandContext): Promise<Membership> {
  const cluster = await context.cluster();
  return await cluster.members({ timeoutMs: context.remainingMs() });
}

/** A change of one member; the address for those that have one. */
export function memberChange(
  action: MemberAction,
  id: NodeId,
  address: Address = "",
): MemberChange {
  return { action, id, address, instanceId: "" };
}

/** The member with this id; exit code 3 where there is none. */
export function requireMember({ members }: Membership, id: NodeId): ClusterMember {
  const member = members.find((other) => other.id === id);
  if (member !== undefined) return member;
  throw new CommandFailure(`node ${id} is not a member: nothing was changed`, {
    exit: ExitCode.notFound,
    why: [`the members are ${members.map((other) => other.id).join(", ")}`],
    fix: ["list the members: raft member ls"],
  });
}

/** Refuses an address at which the others could not reach node `id`. */
export function checkAddress({ members }: Membership, id: NodeId, address: Address): void {
  const { port } = parseAddress(address);
  if (isWildcard(address) || port === 0) {
    throw new UsageError(
      `Cannot use ${address} for node ${id}: other nodes cannot connect to a ` +
        "wildcard address or port 0",
      {
        fix: ["use the address and port at which the other nodes reach it"],
      },
    );
  }
  const holder = members.find((other) => other.id !== id && other.address === address);
  if (holder !== undefined) {
    throw new CommandFailure(
      `Cannot use ${address} for node ${id}: node ${holder.id} already has that address`,
      {
        exit: ExitCode.refused,
        why: [whereItRuns({ ...holder, isUp: holder.reachable })],
        fix: [
          "use another address: each member needs its own",
          ...(holder.reachable ? [] : [
            `only if node ${holder.id} is permanently lost, see: raft help member replace`,
          ]),
        ],
      },
    );
  }
  const far = members.find((other) => other.id !== id && !isLoopback(other.address));
  if (isLoopback(address) && far !== undefined) {
    const what =
      `Cannot use ${address} for node ${id}: other machines cannot reach a loopback address`;
    throw new CommandFailure(what, {
      exit: ExitCode.refused,
      why: [`node ${far.id} is at ${far.address}`],
      fix: ["use the address at which the other nodes reach it"],
    });
  }
}

/** A node that is to become a member. */
export interface NewMember {
  readonly membership: Membership;
  readonly id: NodeId;
  readonly address: Address;
  /** The member whose place it takes. */
  readonly leaving?: NodeId;
  /** The other flags of the line. */
  readonly flags?: string;
}

/** Refuses to add a node that is a member at another address. */
export function checkNewMember(
  context: CommandContext,
  { membership, id, address, leaving, flags = "" }: NewMember,
): void {
  const known = membership.members.find((other) => other.id === id);
  if (known !== undefined && known.address !== address) {
    const free = freeId(membership.members.map((other) => other.id));
    // Who mistakes one id may have mistaken the other: a node that is up is not advised away.
    const isDown = membership.members.some((other) => other.id === leaving && !other.reachable);
    const verb = isDown ? `replace ${leaving}` : "add";
    throw new CommandFailure(
      `Cannot add node ${id} at ${address}: it is already a member at ${known.address}`,
      {
        exit: ExitCode.refused,
        why: [whereItRuns({ ...known, isUp: known.reachable })],
        fix: [
          "if this is a new node, use an unused id: " +
          typedAgain(context, [`member ${verb} ${free} ${address}${flags}`]),
          "if the node has moved with its data: " +
          typedAgain(context, [`member set ${id} --address ${address}`]),
        ],
      },
    );
  }
  const members = membership.members.filter((other) => other.id !== leaving);
  checkAddress({ ...membership, members }, id, address);
}

/** What to change, and what to type where that is refused as unsafe. */
export interface ChangeRequest {
  readonly membership: Membership;
  readonly changes: readonly MemberChange[];
  readonly force?: boolean;
  /** Who is demoted is drained. */
  readonly isDrain?: boolean;
  /** The command that overrides a refusal for the sake of the quorum, where there is one. */
  readonly forceCommand?: string;
}

/**
 * Changes the members, and explains what the cluster refuses.
 *
 * @returns The index of the configuration that holds the change.
 */
export async function changeMembers(
  context: CommandContext,
  request: ChangeRequest,
): Promise<Index> {
  const { changes, force = false, isDrain = false } = request;
  const cluster = await context.cluster();
  const timeoutMs = context.remainingMs();
  try {
    const options = { force, isDrain, timeoutMs };
    return (await cluster.changeMembership(changes, options)).configurationIndex;
  } catch (error) {
    throw explainChange(error, request);
  }
}

function answerLost(
  cause: UnknownOutcomeError,
  outcome: string,
  fix: readonly string[],
): CommandFailure {
  return new CommandFailure(`the response was lost: ${outcome}`, {
    exit: ExitCode.unknownOutcome,
    applied: "unknown",
    why: [cause.message, ...requestReportOf(cause)?.why ?? []],
    fix,
    isRetryable: true,
    cause,
  });
}

/** What people are told of an error with which a change has ended. */
export function explainChange(error: unknown, request: ChangeRequest): unknown {
  if (error instanceof UnknownOutcomeError) {
    return answerLost(error, "the membership change may have been applied", [
      "check the result: raft member ls",
      "the command is safe to repeat",
    ]);
  }
  if (!(error instanceof RefusedError)) return error;
  const { forceCommand, changes } = request;
  if (forceCommand !== undefined && changes.some(({ action }) => action === "setAddress")) {
    return notReached(error, forceCommand);
  }
  // It comes without a vote, so no quorum is at stake.
  const down = changes[0]?.action === "addWitness" ? [] : votersDown(request);
  if (down.length > 0) return quorumWouldBeLost(error, down, forceCommand);
  return new CommandFailure(error.message, {
    exit: ExitCode.refused,
    why: error.why,
    fix: ["list the members: raft member ls"],
    cause: error,
  });
}

/** A member that is to be reached elsewhere would not be, or too few others are. */
function notReached({ message, why, cause }: RefusedError, forceCommand: string): CommandFailure {
  return new CommandFailure(message, {
    exit: ExitCode.refused,
    why,
    fix: [
      "check the addresses and reachability of the members: raft status",
      "to change the address anyway (the node cannot vote until it is reachable there): " +
      `${forceCommand}`,
    ],
    cause,
  });
}

/**
 * Refuses to take the vote of `id` where the other voters that are up would be no quorum. Who is
 * away has a moment to come: one that was started just now is dialed by the leader within that.
 */
export async function requireQuorumWithout(
  context: CommandContext,
  membership: Membership,
  id: NodeId,
): Promise<void> {
  const { clock } = await context.runtime();
  const endMs = clock.nowMs() + Math.min(REDIAL_MS, context.remainingMs() / 2);
  for (let now = membership;; now = await membersOf(context)) {
    const refusal = quorumWithout(await withWitnessDisk(context, now, id), id);
    if (refusal === null) return;
    if (clock.nowMs() >= endMs) throw refusal;
    await sleep(clock, LOOK_PAUSE_MS);
  }
}

/** Adds the state of the witness's disk, which the leader does not know, unless `id` is the witness. */
async function withWitnessDisk(
  context: CommandContext,
  membership: Membership,
  id: NodeId,
): Promise<Membership> {
  const { witness, members } = membership;
  const member = members.find((one) => one.id === witness?.id);
  if (witness === undefined || member === undefined || member.id === id) return membership;
  const diskFault = (await ownStatusOf(context, member))?.witness?.diskFault;
  return { ...membership, witness: { ...witness, diskFault } };
}

/** Why the vote of `id` is not to be taken, or null. */
function quorumWithout(membership: Membership, id: NodeId): CommandFailure | null {
  const others = membership.members.filter((member) => member.voter && member.id !== id);
  const { witness } = membership;
  const behind = witness?.standsInFor ?? [];
  const unwritable = witness?.diskFault === undefined ? null : witness.id;
  const down = others.filter(({ id, reachable }) =>
    !reachable || behind.includes(id) || id === unwritable
  );
  const up = others.length - down.length;
  const needed = Math.floor(others.length / 2) + 1;
  if (up >= needed) return null;
  const error = new RefusedError(
    `Cannot drain node ${id} because the quorum would be lost: ${up} of the ` +
      `${counted(others.length, "remaining voter")} would be up, and ${needed} ` +
      `${isOrAre(needed)} needed`,
    [],
  );
  if (!down.some(({ id }) => id === unwritable)) return quorumWouldBeLost(error, down);
  return new CommandFailure("the quorum would be lost: nothing was changed", {
    exit: ExitCode.refused,
    why: [error.message, `the disk of witness ${unwritable} does not accept writes`],
    fix: ["repair that disk or replace the witness first; for details: raft health"],
    cause: error,
  });
}

/** Says who is missing, and how to do it all the same. */
function quorumWouldBeLost(
  error: RefusedError,
  down: readonly ClusterMember[],
  forceCommand?: string,
): CommandFailure {
  const ids = down.map(({ id }) => id).join(", ");
  return new CommandFailure("the quorum would be lost: nothing was changed", {
    exit: ExitCode.refused,
    why: [
      error.message,
      ...down.map(({ id, address, reachable }) =>
        `node ${id} at ${address} ${
          reachable ? "has not caught up" : "is not connected to the leader"
        }`
      ),
    ],
    fix: [
      `start node ${ids} first; remove a node that is down only if it is permanently lost`,
      ...(forceCommand === undefined ? [] : [
        "or force the change, if you mean it to be permanent; writes then stop until the " +
        `unavailable voters are back: ${forceCommand}`,
      ]),
    ],
    cause: error,
  });
}

/** The voters that there would be after the change and that are not there now. */
function votersDown({ membership, changes }: ChangeRequest): readonly ClusterMember[] {
  const leaving = changes.filter(({ action }) => action === "remove" || action === "demote");
  return membership.members.filter(({ id, voter, reachable }) =>
    voter && !reachable && !leaving.some((change) => change.id === id)
  );
}

/** Hands leadership to `target`, or to the voter that is furthest, and explains what goes wrong. */
export async function moveLeadership(
  context: CommandContext,
  membership: Membership,
  target?: NodeId,
): Promise<TransferOutcome> {
  const members = membership.members.filter(({ id }) => id !== membership.witness?.id);
  if (target !== undefined && target === membership.witness?.id) {
    throw new CommandFailure(
      `node ${target} cannot become leader: it is the witness, which has no copy of the data`,
      {
        exit: ExitCode.refused,
        fix: ["transfer leadership to another server: raft transfer"],
      },
    );
  }
  if (target !== undefined && !requireMember(membership, target).voter) {
    throw new CommandFailure(`node ${target} cannot become leader: it is a learner`, {
      exit: ExitCode.refused,
      fix: [`promote it first: raft member promote ${target}`],
    });
  }
  const { leaderId } = membership;
  if (target === undefined && !members.some(({ id, voter }) => voter && id !== leaderId)) {
    throw new CommandFailure(
      `no node can take over leadership from node ${leaderId}: it is the only voter`,
      {
        exit: ExitCode.refused,
        fix: [
          ...members.filter(({ id }) => id !== leaderId).slice(0, 1).map(({ id }) =>
            `make another node a voter: raft undrain ${id} if raft status shows it as drained, ` +
            `otherwise raft member promote ${id}`
          ),
          "add a node: raft member add ID HOST:PORT",
        ],
      },
    );
  }
  const cluster = await context.cluster();
  try {
    return await cluster.transferLeadership({
      timeoutMs: context.remainingMs(),
      ...(target === undefined ? {} : { target }),
    });
  } catch (error) {
    throw explainTransfer(error);
  }
}

function explainTransfer(error: unknown): unknown {
  if (error instanceof UnknownOutcomeError) {
    return answerLost(error, "leadership may have been transferred", [
      "check the current leader: raft leader",
    ]);
  }
  if (!(error instanceof RefusedError)) return error;
  return new CommandFailure(error.message, {
    exit: ExitCode.refused,
    why: error.why,
    fix: ["check the lag of the other nodes: raft status"],
    isRetryable: true,
    cause: error,
  });
}

/** What it means beside a witness that node `id` has lost its vote, a sentence each. */
export function witnessNotes({ members, witness }: Membership, id: NodeId): string[] {
  if (witness === undefined || !members.some((one) => one.id === id && one.voter)) return [];
  const servers = members.filter((one) => one.voter && one.id !== id && one.id !== witness.id);
  const { length } = servers;
  if (id === witness.id) {
    return [`without a witness, ${length / 2 + 1} of the ${length} servers are needed for a write`];
  }
  if (length % 2 === 0) {
    return [`the witness becomes a voter, because ${length} voting servers remain`];
  }
  const one = `one copy: from now on, only node ${
    servers[0]!.id
  } is guaranteed to have all the data`;
  return [
    "the witness does not vote while the number of voting servers is odd",
    ...length === 1 ? [one] : [],
  ];
}
