/**
 * Values that a node derives from its options, with the defaults applied.
 *
 * @module
 */
import {
  ELECTION_TIMEOUT_MS_DEFAULT,
  HEARTBEAT_MS_DEFAULT,
  MACHINE_VERSION_MAX,
} from "../../../base/limits.ts";
import { type Format, FORMAT_MAX, MACHINE_VERSION_MIN } from "../../../base/types.ts";
import { versionsOf } from "../../../core/state_machine/versioned_state_machine.ts";
import type { Hello, MachineWord } from "../../../core/wire/messages/hello.ts";
import type { NodeOptions } from "./node_options.ts";

/** How long a node waits for what. */
export interface RaftTiming {
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly leaseReads: boolean;
}

/** The newest format that a node with these options reads. */
export function formatMaxOf({ formatMax }: Pick<NodeOptions, "formatMax">): Format {
  return formatMax ?? FORMAT_MAX;
}

/** What a node with these options says that it can read and apply, and what it holds back. */
export function programWordOf(
  options: Pick<
    NodeOptions,
    "witness" | "formatMax" | "holdFormat" | "holdVersion" | "stateMachine"
  >,
): Pick<Hello, "formatMax" | "holdsFormat"> & MachineWord {
  const formats = { formatMax: formatMaxOf(options), holdsFormat: options.holdFormat ?? false };
  if (options.witness === true) {
    // It stores the entries of any version.
    const machineVersions = { oldest: MACHINE_VERSION_MIN, newest: MACHINE_VERSION_MAX };
    return { ...formats, machineVersions };
  }
  const machineVersions = versionsOf(options.stateMachine);
  return {
    ...formats,
    ...(machineVersions && { machineVersions }),
    ...(options.holdVersion === true && { holdsVersion: true }),
  };
}

/** The timing that the options mean. */
export function timingOf(options: NodeOptions): RaftTiming {
  return {
    heartbeatMs: options.heartbeatMs ?? HEARTBEAT_MS_DEFAULT,
    electionTimeoutMs: options.electionTimeoutMs ?? ELECTION_TIMEOUT_MS_DEFAULT,
    leaseReads: options.leaseReads ?? false,
  };
}

/**
 * How many heartbeats a follower at rest is sent for each that it answers: two, where the leader
 * still hears it three times in an election timeout.
 */
export function heartbeatsPerAnswerOf({ heartbeatMs, electionTimeoutMs }: RaftTiming): number {
  return electionTimeoutMs >= 6 * heartbeatMs ? 2 : 1;
}
