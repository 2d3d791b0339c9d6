/**
 * Membership changes and leadership transfers for the CLI. Invalid requests are rejected before
 * they are sent. Rejections by the cluster are extended with details and suggested fixes.
 *
 * @module
 */
import { describeConflict, suggestNodeId } from "../../base/advice/join_advice.ts";
import { COPY_SETTINGS_FIX } from "../../base/advice/server_advice.ts";
import type {
  ClusterMember,
  Membership,
  TransferOutcome,
} from "../../client/administration/membership.ts";
import { requestReportOf } from "../../client/pending/request_report.ts";
import { isLoopback, isWildcard, parseAddress } from "../../base/text/parse_address.ts";
import { UsageError } from "../../base/usage_error.ts";
import { counted, formatNodeIds, isOrAre } from "../../base/text/counted.ts";
import { cliFixLines, RefusedError, UnknownOutcomeError } from "../../base/errors.ts";
import { majorityOf } from "../../base/majority.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import { shellQuote } from "../../base/text/shell_quote.ts";
import type { Address, Index, NodeId } from "../../base/types.ts";
import type { MemberAction, MemberChange } from "../../wire/messages/client_messages.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, type CommandFailureOptions, ExitCode } from "../errors/exit_codes.ts";
import { commandHint } from "../line/suggested_command.ts";
import { fetchMemberStatus } from "./own_status.ts";

/** Slightly longer than the leader's maximum delay between attempts to reconnect to a peer. */
const REDIAL_MS = 1_200;

const POLL_MS = 100;

/** The part of the timeout that is kept for a leadership transfer itself. */
const TRANSFER_MS = 1_000;

function refusedError(
  message: string,
  options: Omit<CommandFailureOptions, "exit">,
): CommandFailure {
  return new CommandFailure(message, { ...options, exit: ExitCode.refused });
}

export async function fetchMembership(context: CommandContext): Promise<Membership> {
  const cluster = await context.cluster();
  return await cluster.members({ timeoutMs: context.remainingMs() });
}

export function memberChange(
  action: MemberAction,
  id: NodeId,
  address: Address = "",
): MemberChange {
  return { action, id, address, instanceId: "" };
}

export function requireMember({ members }: Membership, id: NodeId): ClusterMember {
  const member = members.find((other) => other.id === id);
  if (member !== undefined) return member;
  throw new CommandFailure(`node ${id} is not a member: nothing was changed`, {
    exit: ExitCode.notFound,
    why: [`the members are ${members.map((other) => other.id).join(", ")}`],
    fix: ["list the members: raft member ls"],
  });
}

/** Throws if the other members could not reach node `id` at this address. */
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
    throw refusedError(
      `Cannot use ${address} for node ${id}: node ${holder.id} already has that address`,
      {
        why: [describeConflict({ ...holder, isUp: holder.reachable })],
        fix: [
          "use another address: each member needs its own",
          ...(holder.reachable ? [] : [
            `only if node ${holder.id} is permanently lost, see: raft help member replace`,
            COPY_SETTINGS_FIX,
          ]),
        ],
      },
    );
  }
  const remote = members.find((other) => other.id !== id && !isLoopback(other.address));
  if (isLoopback(address) && remote !== undefined) {
    const what =
      `Cannot use ${address} for node ${id}: other machines cannot reach a loopback address`;
    throw refusedError(what, {
      why: [`node ${remote.id} is at ${remote.address}`],
      fix: ["use the address at which the other nodes reach it"],
    });
  }
}

export interface NewMember {
  readonly membership: Membership;
  readonly id: NodeId;
  readonly address: Address;
  /** The id of the member that the new node replaces. */
  readonly replacedId?: NodeId;
  /** The other flags of the user's command, to repeat in suggested commands. */
  readonly flags?: string;
}

/** Throws if the node is already a member at a different address, or if its address is unusable. */
export function checkNewMember(
  context: CommandContext,
  { membership, id, address, replacedId, flags = "" }: NewMember,
): void {
  const known = membership.members.find((other) => other.id === id);
  if (known !== undefined && known.address !== address) {
    const free = suggestNodeId(membership.members.map((other) => other.id));
    // Suggest `replace` only if the member to replace is down. A user who mistyped one id may have
    // mistyped both.
    const isDown = membership.members.some((other) => other.id === replacedId && !other.reachable);
    const verb = isDown ? `replace ${replacedId}` : "add";
    throw refusedError(
      `Cannot add node ${id} at ${address}: it is already a member at ${known.address}`,
      {
        why: [describeConflict({ ...known, isUp: known.reachable })],
        fix: [
          "if this is a new node, use an unused id: " +
          commandHint(context, [`member ${verb} ${free} ${address}${flags}`]),
          "if the node has moved with its data: " +
          commandHint(context, [`member set ${id} --address ${shellQuote(address)}`]),
        ],
      },
    );
  }
  const members = membership.members.filter((other) => other.id !== replacedId);
  checkAddress({ ...membership, members }, id, address);
}

export interface ChangeRequest {
  readonly membership: Membership;
  readonly changes: readonly MemberChange[];
  readonly force?: boolean;
  readonly isDrain?: boolean;
  /** The command to suggest for overriding a quorum check, if it can be overridden. */
  readonly forceCommand?: string;
}

/**
 * Changes the membership, and returns the log index of the configuration that contains the change.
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
    throw explainChangeError(error, request);
  }
}

function responseLostError(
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

/** Adds an explanation and suggested fixes to the errors of a membership change. */
export function explainChangeError(error: unknown, request: ChangeRequest): unknown {
  if (error instanceof UnknownOutcomeError) {
    return responseLostError(error, "the membership change may have been applied", [
      "check the result: raft member ls",
      "the command is safe to repeat",
    ]);
  }
  if (!(error instanceof RefusedError)) return error;
  const { forceCommand, changes } = request;
  if (forceCommand !== undefined && changes.some(({ action }) => action === "setAddress")) {
    return addressRefusedError(error, forceCommand);
  }
  // A witness joins without a vote, so adding it cannot endanger the quorum.
  const down = changes[0]?.action === "addWitness" ? [] : unavailableVoters(request);
  if (down.length > 0) return quorumLossError(error, down, forceCommand);
  return refusedError(error.message, {
    why: error.why,
    fix: [...cliFixLines(error), "list the members: raft member ls"],
    cause: error,
  });
}

/** Either the member is unreachable at the new address, or too few other members are reachable. */
function addressRefusedError(
  { message, why, cause }: RefusedError,
  forceCommand: string,
): CommandFailure {
  return refusedError(message, {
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
 * Throws if the cluster would have no quorum without node `id`. It first retries briefly, because
 * the leader may not have reconnected yet to a node that has just started.
 */
export async function requireQuorumWithout(
  context: CommandContext,
  membership: Membership,
  id: NodeId,
): Promise<void> {
  const { clock } = await context.runtime();
  const endMs = clock.nowMs() + Math.min(REDIAL_MS, context.remainingMs() / 2);
  for (let now = membership;; now = await fetchMembership(context)) {
    const refusal = quorumErrorWithoutMember(await withWitnessDiskFault(context, now, id), id);
    if (refusal === null) return;
    if (clock.nowMs() >= endMs) throw refusal;
    await sleep(clock, POLL_MS);
  }
}

/** Adds the witness's disk fault to the membership, because the leader does not know about it. */
async function withWitnessDiskFault(
  context: CommandContext,
  membership: Membership,
  id: NodeId,
): Promise<Membership> {
  const { witness, members } = membership;
  const member = members.find((one) => one.id === witness?.id);
  if (witness === undefined || member === undefined || member.id === id) return membership;
  const diskFault = (await fetchMemberStatus(context, member))?.witness?.diskFault;
  return { ...membership, witness: { ...witness, diskFault } };
}

function quorumErrorWithoutMember(membership: Membership, id: NodeId): CommandFailure | null {
  const others = membership.members.filter((member) => member.voter && member.id !== id);
  const behind = membership.witness?.standsInFor ?? [];
  const hasFault = (id: NodeId) => storageFaultOf(membership, id) !== null;
  const down = others.filter(({ id, reachable }) =>
    !reachable || behind.includes(id) || hasFault(id)
  );
  const up = others.length - down.length;
  const needed = majorityOf(others.length);
  if (up >= needed) return null;
  const broken = down.filter(({ id, reachable }) => reachable && hasFault(id));
  const error = new RefusedError(
    `Cannot drain node ${id} because the quorum would be lost: ${up} of the ` +
      `${counted(others.length, "remaining voter")} would be ` +
      `${broken.length === 0 ? "reachable" : "able to store entries"}, and ${needed} ` +
      `${isOrAre(needed)} needed`,
    [],
  );
  if (broken.length === 0) return quorumLossError(error, down);
  const ids = broken.map(({ id }) => id);
  return refusedError("the quorum would be lost: nothing was changed", {
    why: [error.message, ...ids.map((id) => storageFaultOf(membership, id)!)],
    fix: [`repair or replace ${formatNodeIds(ids)} first; for details: raft health`],
    cause: error,
  });
}

/** Describes why member `id` cannot store entries. Returns null if no fault is known. */
function storageFaultOf({ witness, withoutSpace = [] }: Membership, id: NodeId): string | null {
  if (withoutSpace.includes(id)) return `node ${id} has a full disk or no data directory`;
  if (id !== witness?.id) return null;
  if (witness.diskFault !== undefined) return `the disk of witness ${id} does not accept writes`;
  return witness.isFull ? `witness ${id} is full or has no data directory` : null;
}

function quorumLossError(
  error: RefusedError,
  down: readonly ClusterMember[],
  forceCommand?: string,
): CommandFailure {
  const ids = down.map(({ id }) => id).join(", ");
  return refusedError("the quorum would be lost: nothing was changed", {
    why: [
      error.message,
      ...down.map(({ id, address, reachable }) =>
        `node ${id} at ${address} ${
          reachable ? "has not caught up" : "is not connected to the leader"
        }`
      ),
    ],
    fix: [
      `start node ${ids} first; remove an unreachable node only if it is permanently lost`,
      ...(forceCommand === undefined ? [] : [
        "or, if the change is meant to be permanent, force it; writes then stop until enough " +
        `voters are available again: ${forceCommand}`,
      ]),
    ],
    cause: error,
  });
}

/** Returns the unreachable voters that would still be voters after the change. */
function unavailableVoters({ membership, changes }: ChangeRequest): readonly ClusterMember[] {
  const leaving = changes.filter(({ action }) => action === "remove" || action === "demote");
  return membership.members.filter(({ id, voter, reachable }) =>
    voter && !reachable && !leaving.some((change) => change.id === id)
  );
}

/** Transfers leadership to `target`, or by default to the voter that the leader chooses. */
export async function moveLeadership(
  context: CommandContext,
  membership: Membership,
  target?: NodeId,
): Promise<TransferOutcome> {
  const members = membership.members.filter(({ id }) => id !== membership.witness?.id);
  if (target !== undefined && target === membership.witness?.id) {
    throw refusedError(
      `node ${target} cannot become leader: it is the witness, which has no copy of the data`,
      { fix: ["transfer leadership to another server: raft transfer"] },
    );
  }
  if (target !== undefined && !requireMember(membership, target).voter) {
    throw refusedError(`node ${target} cannot become leader: it is a learner`, {
      fix: [`promote it first: raft member promote ${target}`],
    });
  }
  const { leaderId } = membership;
  if (target === undefined && !members.some(({ id, voter }) => voter && id !== leaderId)) {
    throw refusedError(
      `no node can take over leadership from node ${leaderId}: it is the only voter`,
      {
        fix: [
          ...members.filter(({ id }) => id !== leaderId).slice(0, 1).map(({ id }) =>
            `make another node a voter: raft undrain ${id} if raft status shows it as drained, ` +
            `otherwise raft member promote ${id}`
          ),
          "add a node: raft member add ID HOST:PORT",
          COPY_SETTINGS_FIX,
        ],
      },
    );
  }
  await awaitReadyTarget(context, membership, target);
  const cluster = await context.cluster();
  try {
    return await cluster.transferLeadership({
      timeoutMs: context.remainingMs(),
      ...(target === undefined ? {} : { target }),
    });
  } catch (error) {
    throw explainTransferError(error);
  }
}

/**
 * Waits while the target of a transfer lags. The leader would wait for only one election timeout,
 * and would block writes meanwhile.
 */
async function awaitReadyTarget(
  context: CommandContext,
  membership: Membership,
  target: NodeId | undefined,
): Promise<void> {
  const { clock } = await context.runtime();
  for (let now = membership; lacksReadyTarget(now, target); now = await fetchMembership(context)) {
    if (context.remainingMs() <= TRANSFER_MS) {
      const who = target === undefined ? "every other voter" : `node ${target}`;
      throw refusedError(`cannot transfer leadership: the state machine of ${who} is behind`, {
        fix: ["wait longer, for example with --timeout 10m", "see the reason: raft health"],
        isRetryable: true,
      });
    }
    await sleep(clock, POLL_MS);
  }
}

/** True if the state machine of every possible target lags, and that of the leader does not. */
function lacksReadyTarget(membership: Membership, target: NodeId | undefined): boolean {
  const { members, leaderId, witness, applyBehind = [] } = membership;
  const targets = members.filter(({ id, voter, reachable }) =>
    voter && reachable && id !== leaderId && id !== witness?.id && id === (target ?? id)
  );
  const isLeaderBehind = applyBehind.some((id) => id === leaderId);
  return !isLeaderBehind && targets.length > 0 &&
    targets.every(({ id }) => applyBehind.includes(id));
}

function explainTransferError(error: unknown): unknown {
  if (error instanceof UnknownOutcomeError) {
    return responseLostError(error, "leadership may have been transferred", [
      "check the current leader: raft leader",
    ]);
  }
  if (!(error instanceof RefusedError)) return error;
  return refusedError(error.message, {
    why: error.why,
    fix: ["check the lag of the other nodes: raft status"],
    isRetryable: true,
    cause: error,
  });
}

/** Returns notes on how removing the vote of node `id` affects a cluster that has a witness. */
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
  const one = `the data has only one copy: from now on, only node ${servers[0]!.id} is ` +
    "guaranteed to have all the data";
  return [
    "the witness does not vote while the number of voting servers is odd",
    ...length === 1 ? [one] : [],
  ];
}
