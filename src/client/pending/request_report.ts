/**
 * The diagnostic report that `RaftClient` attaches to its errors as their `cause`.
 *
 * @module
 */
import { counted, isOrAre } from "../../base/text/counted.ts";
import { majorityOf } from "../../base/majority.ts";
import type { Address, NodeId } from "../../base/types.ts";
import type { ProbeFailure } from "./probe_failure.ts";

/** The last known state of one endpoint. */
export interface EndpointObservation {
  /** The address of the endpoint. */
  readonly address: Address;
  /** The id of the node at this address, or null if the node has never responded. */
  readonly id: NodeId | null;
  /** True if the node is a voter. Null if this is unknown. */
  readonly voter: boolean | null;
  /** True if the node responded to the most recent request. */
  readonly reached: boolean;
  /** True if the node is waiting to join a cluster, and so cannot vote yet. */
  readonly waits?: boolean;
  /** The leader that the node reported in its last status, or null. */
  readonly leaderId?: NodeId | null;
  /** Human-readable notes from the node's status, such as which peers it is waiting for. */
  readonly notes?: readonly string[];
  /** True if the node reported that it is the leader. Otherwise absent. */
  readonly isLeader?: boolean;
  /** The reason why the last connection failed. Absent if it did not fail. */
  readonly failure?: ProbeFailure;
  /** A human-readable summary, such as `connection refused`. */
  readonly text: string;
}

/** The constructor arguments of a {@linkcode RequestReport}. */
export interface RequestReportFields {
  /** The last known state of each endpoint, in the order of discovery. */
  readonly observations: readonly EndpointObservation[];
  /** The command id, or null for a query. */
  readonly commandId: Uint8Array | null;
  /** The number of times that the request was passed to a connection. */
  readonly attempts: number;
  /** The total time spent on the request, in milliseconds. */
  readonly elapsedMs: number;
}

/** Diagnostic details of a failed request. The report is the `cause` of the request's error. */
export class RequestReport extends Error {
  /** The class name, which stays the same in minified code. */
  override readonly name = "RequestReport";
  /** The last known state of each endpoint, in the order of discovery. */
  readonly observations: readonly EndpointObservation[];
  /** The command id, or null for a query. A retry with this id is not applied twice. */
  readonly commandId: Uint8Array | null;
  /** How often the request was passed to a connection. 0 means that it was never sent. */
  readonly attempts: number;
  /** The total time spent on the request, in milliseconds. */
  readonly elapsedMs: number;

  /** Creates the report. */
  constructor(fields: RequestReportFields) {
    super([formatSummaryLine(fields), ...fields.observations.map(formatObservation)].join("\n"));
    this.observations = fields.observations;
    this.commandId = fields.commandId;
    this.attempts = fields.attempts;
    this.elapsedMs = fields.elapsedMs;
  }

  /** The lines of the message: a summary of the responses, then one line per endpoint. */
  get why(): readonly string[] {
    return this.message.split("\n");
  }
}

/**
 * Returns the {@linkcode RequestReport} of an error from `RaftClient`.
 *
 * @param error Any caught value.
 * @returns The report, or null if the error has no report.
 */
export function requestReportOf(error: unknown): RequestReport | null {
  if (!(error instanceof Error)) return null;
  return error.cause instanceof RequestReport ? error.cause : null;
}

/**
 * Returns a leader that other nodes report but this client cannot reach. In that case the cluster
 * may be healthy, and only the client's network path is broken.
 */
export function unreachableLeader(
  observations: readonly EndpointObservation[],
): EndpointObservation | null {
  const named = new Set(
    observations.flatMap(({ reached, leaderId }) => reached ? leaderId ?? [] : []),
  );
  return observations.find(({ id, reached }) => !reached && id !== null && named.has(id)) ?? null;
}

/**
 * Returns the voters that responded, if they form a majority without a leader. Those voters may be
 * unable to reach each other.
 */
export function leaderlessMajority(
  observations: readonly EndpointObservation[],
): readonly EndpointObservation[] {
  const voters = observations.filter(({ voter }) => voter === true);
  const responding = voters.filter(({ reached, waits }) => reached && waits !== true);
  const hasLeader = responding.some(({ isLeader }) => isLeader);
  return hasLeader || responding.length <= voters.length / 2 ? [] : responding;
}

/** Formats a duration for messages, for example as `350ms` or `38s`. */
export function formatElapsed(spanMs: number): string {
  if (spanMs < 1000) return `${Math.round(spanMs)}ms`;
  const tenths = Math.round(spanMs / 100);
  return tenths < 100 && tenths % 10 !== 0 ? `${tenths / 10}s` : `${Math.round(tenths / 10)}s`;
}

/** Returns the summary line of a report. */
function formatSummaryLine({ observations, elapsedMs }: RequestReportFields): string {
  const responding = observations.filter(({ reached }) => reached);
  const note = responding.every(({ waits }) => waits === true)
    ? responding[0]?.notes?.[0]
    : undefined;
  if (note !== undefined) return note;
  const within = `within ${formatElapsed(elapsedMs)}`;
  const voters = observations.filter((observation) => observation.voter === true);
  if (voters.length === 0 || observations.length === 1) {
    const responded = observations.filter((observation) => observation.reached).length;
    return `${responded} of ${counted(observations.length, "endpoint")} responded ${within}`;
  }
  const leader = unreachableLeader(observations);
  if (leader !== null) {
    const responded = voters.filter(({ reached }) => reached).length;
    return `${responded} of ${counted(voters.length, "voter")} responded ${within}, but this ` +
      `client cannot reach their leader, node ${leader.id}`;
  }
  // If all voters are waiting, the cluster is not bootstrapped yet, and they all count.
  const isFormed = voters.some(({ waits }) => waits !== true);
  const reached = voters.filter((observation) => observation.reached);
  const waiting = isFormed ? reached.filter(({ waits }) => waits === true).length : 0;
  const responded = reached.length - waiting;
  const needed = majorityOf(voters.length);
  const others = waiting === 0 ? "" : `, and ${waiting} cannot vote until a leader admits them`;
  const suffix = leaderlessMajority(observations).length > 0
    ? ", but none of them is the leader"
    : others;
  return `${needed} of ${counted(voters.length, "voter")} ${isOrAre(needed)} needed, ` +
    `${responded} responded ${within}${suffix}`;
}

function formatObservation({ id, address, text }: EndpointObservation): string {
  return id === null ? `${address}  ${text}` : `${id} ${address}  ${text}`;
}
