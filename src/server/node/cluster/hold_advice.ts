/**
 * The messages about --hold-format and --hold-version, the flags that postpone an upgrade.
 *
 * @module
 */
import type { Format, MachineVersion, NodeId } from "../../../base/types.ts";

/** The log fields of a warning. */
interface Advice {
  readonly reason: string;
  readonly fix: string;
}

export function ignoredFormatHoldAdvice(format: Format): Advice {
  return {
    reason: `--hold-format has no effect: the cluster already uses format ${format}, the newest ` +
      "that this program supports, and cannot return to an older one; with --find, the flag " +
      "affects a new cluster only if the node had it at its first start",
    fix: "remove the flag, or keep it for the next upgrade",
  };
}

/**
 * Returns the warning that `--hold-version` has no effect. `newest` is null if the state machine
 * declares no versions.
 */
export function ignoredVersionHoldAdvice(newest: MachineVersion | null): Advice {
  const why = newest === null
    ? "the state machine declares no versions; for an upgrade of raft itself, use --hold-format"
    : `the cluster already uses version ${newest}, the newest of this state machine, and cannot ` +
      "return to an older one";
  return {
    reason: `--hold-version has no effect: ${why}`,
    fix: "remove the flag, or keep it for the next release",
  };
}

export function blockedRemovalMessage(id: NodeId): string {
  return `node ${id} is unreachable and remains a member, because it may have been started ` +
    "with --hold-version or --hold-format to block an upgrade: start it, or allow the upgrade " +
    `with raft member remove ${id}`;
}

/** The warning for a node with --leave-on-stop that remains a member. */
export function blockedLeaveAdvice(id: NodeId): Advice {
  return {
    reason: "it stays a member because --hold-version or --hold-format must keep blocking the " +
      "upgrade while it is stopped",
    fix: `to allow the upgrade, start it without the flag, or run raft member remove ${id}`,
  };
}
