/**
 * The report of a client's failed request: what was seen at each endpoint. Every error that
 * RaftClient rejects with carries one as its `cause`.
 *
 * @module
 */
import { counted, isOrAre } from "../../base/counted.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { ProbeFailure } from "./probe_failure.ts";

/** What was last seen at one endpoint. */
export interface EndpointObservation {
  /** The endpoint. */
  readonly address: Address;
  /** The id of the node behind it; null where it never answered. */
  readonly id: NodeId | null;
  /** Whether it is a voter; null where nobody said. */
  readonly voter: boolean | null;
  /** Whether it answered when it was last asked. */
  readonly reached: boolean;
  /** Whether it knows of no configuration: it waits to be taken in, and has no vote before. */
  readonly waits?: boolean;
  /** The leader that it named when it last said how it is, or null. */
  readonly leaderId?: NodeId | null;
  /** What the node wants people to know, such as for whom it waits; nothing unless given. */
  readonly notes?: readonly string[];
  /** True if the node reported that it is the leader; otherwise absent. */
  readonly isLeader?: boolean;
  /** Why the last connection failed; absent if it did not fail. */
  readonly failure?: ProbeFailure;
  /** What happened, such as `connection refused` or `follower, term 42, no leader for 38s`. */
  readonly text: string;
  /**
   * The id, 0 where it never answered.
   *
   * @deprecated Use `id`.
   * @ignore
   */
  readonly nodeId: NodeId;
}

/** What a report is made of. */
export interface RequestReportFields {
  /** What was seen at each known endpoint, in the order of discovery. */
  readonly observations: readonly EndpointObservation[];
  /** The id of the command, null for a query. */
  readonly commandId: Uint8Array | null;
  /** How often the request was handed to a connection. */
  readonly attempts: number;
  /** How long was tried, in milliseconds. */
  readonly elapsedMs: number;
}

/** The history of a failed request, as the `cause` of its error. */
export class RequestReport extends Error {
  /** The class name, stable under minification. */
  override readonly name = "RequestReport";
  /** What was seen at each known endpoint, in the order of discovery. */
  readonly observations: readonly EndpointObservation[];
  /** The id of the command, null for a query: repeat it to retry without applying twice. */
  readonly commandId: Uint8Array | null;
  /** How often the request was handed to a connection; 0 if never. */
  readonly attempts: number;
  /** How long was tried, in milliseconds. */
  readonly elapsedMs: number;

  /** Creates the report; the message has a line for each endpoint. */
  constructor(fields: RequestReportFields) {
    super([countVoters(fields), ...fields.observations.map(formatObservation)].join("\n"));
    this.observations = fields.observations;
    this.commandId = fields.commandId;
    this.attempts = fields.attempts;
    this.elapsedMs = fields.elapsedMs;
  }

  /** The lines that explain the failure to a person: the count of voters, then each endpoint. */
  get why(): readonly string[] {
    return this.message.split("\n");
  }
}

/**
 * The report that an error of RaftClient carries.
 *
 * @param error Anything that was caught.
 * @returns The report, or null where there is none.
 * @example
 * ```ts
 * import { requestReportOf } from "raft";
 *
 * await client.changeMembership([{ action: "demote", id: 4 }]).catch((error) => {
 *   for (const line of requestReportOf(error)?.why ?? []) console.log(line);
 * });
 * ```
 */
export function requestReportOf(error: unknown): RequestReport | null {
  if (!(error instanceof Error)) return null;
  return error.cause instanceof RequestReport ? error.cause : null;
}

/**
 * The leader that those who answered follow, where this client cannot reach it: the cluster may be
 * well, and the way to it is not.
 *
 * @returns What was seen at its address, or null where that is not so.
 */
export function unreachedLeader(
  observations: readonly EndpointObservation[],
): EndpointObservation | null {
  const named = new Set(
    observations.flatMap(({ reached, leaderId }) => reached ? leaderId ?? [] : []),
  );
  return observations.find(({ id, reached }) => !reached && id !== null && named.has(id)) ?? null;
}

/**
 * The voters that answered, where they are enough for a leader and none of them leads: they may not
 * reach each other. Empty where that is not so.
 */
export function leaderlessMajority(
  observations: readonly EndpointObservation[],
): readonly EndpointObservation[] {
  const voters = observations.filter(({ voter }) => voter === true);
  const there = voters.filter(({ reached, waits }) => reached && waits !== true);
  const isLed = there.some(({ isLeader }) => isLeader);
  return isLed || there.length <= voters.length / 2 ? [] : there;
}

/**
 * A span of time for people, such as `350ms` or `38s`.
 *
 * @param spanMs The span in milliseconds.
 */
export function formatSpan(spanMs: number): string {
  if (spanMs < 1000) return `${Math.round(spanMs)}ms`;
  const tenths = Math.round(spanMs / 100);
  return tenths < 100 && tenths % 10 !== 0 ? `${tenths / 10}s` : `${Math.round(tenths / 10)}s`;
}

/**
 * How many voters answered and how many are needed; endpoints where nobody named the voters. Where
 * all that answered wait for others to form the cluster with, or to be taken in, it is that.
 */
function countVoters({ observations, elapsedMs }: RequestReportFields): string {
  const there = observations.filter(({ reached }) => reached);
  const note = there.every(({ waits }) => waits === true) ? there[0]?.notes?.[0] : undefined;
  if (note !== undefined) return note;
  const within = `within ${formatSpan(elapsedMs)}`;
  const voters = observations.filter((observation) => observation.voter === true);
  if (voters.length === 0 || observations.length === 1) {
    const answered = observations.filter((observation) => observation.reached).length;
    return `${answered} of ${counted(observations.length, "endpoint")} responded ${within}`;
  }
  const leader = unreachedLeader(observations);
  if (leader !== null) {
    const answered = voters.filter(({ reached }) => reached).length;
    return `${answered} of ${counted(voters.length, "voter")} responded ${within}, but this ` +
      `client cannot reach their leader, node ${leader.id}`;
  }
  // Where all of them wait, the cluster has yet to form, and they are its voters.
  const isFormed = voters.some(({ waits }) => waits !== true);
  const reached = voters.filter((observation) => observation.reached);
  const waiting = isFormed ? reached.filter(({ waits }) => waits === true).length : 0;
  const answered = reached.length - waiting;
  const needed = Math.floor(voters.length / 2) + 1;
  const others = waiting === 0 ? "" : `, and ${waiting} cannot vote until a leader admits them`;
  const unled = leaderlessMajority(observations).length > 0
    ? ", but none of them is the leader"
    : others;
  return `${needed} of ${counted(voters.length, "voter")} ${isOrAre(needed)} needed, ` +
    `${answered} responded ${within}${unled}`;
}

function formatObservation({ id, address, text }: EndpointObservation): string {
  return id === null ? `${address}  ${text}` : `${id} ${address}  ${text}`;
}
