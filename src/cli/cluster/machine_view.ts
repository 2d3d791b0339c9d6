/**
 * Summarizes the state machine versions of a cluster from the status that each member reports.
 *
 * @module
 */
import { formatNodeIds } from "../../base/text/counted.ts";
import { MACHINE_VERSION_MIN, type MachineVersion, type NodeId } from "../../base/types.ts";
import type { FormatWait, MachineStatus, NodeStatus } from "../../wire/messages/node_status.ts";

export type MemberMachine = Omit<MachineStatus, "waits">;

export interface MachineView {
  /** The version that the cluster currently uses. */
  readonly version: MachineVersion;
  /** The members that block the next upgrade. Empty if no member supports a newer version. */
  readonly waits: readonly FormatWait[];
  /** The oldest version that any log or snapshot requires. Null if a member did not respond. */
  readonly needed: MachineVersion | null;
  /** The members that are known to require a version older than the current one. */
  readonly neededBy: readonly NodeId[];
  /** The members that did not respond. */
  readonly unknown: readonly NodeId[];
  readonly members: ReadonlyMap<NodeId, MemberMachine>;
}

/** The versions assumed for a state machine that declares none. */
const UNVERSIONED: MemberMachine = {
  version: MACHINE_VERSION_MIN,
  oldest: MACHINE_VERSION_MIN,
  newest: MACHINE_VERSION_MIN,
  needed: MACHINE_VERSION_MIN,
};

/**
 * Summarizes the state machine versions of the servers in the configuration of `chosen`. Returns
 * null if none reports versions.
 */
export function buildMachineView(
  chosen: NodeStatus,
  all: readonly NodeStatus[],
): MachineView | null {
  const servers = chosen.members.filter(({ id }) => id !== chosen.witness?.id);
  const statuses = all.filter(({ nodeId, configurationIndex }) =>
    configurationIndex > 0 && servers.some(({ id }) => id === nodeId)
  ).sort((a, b) => a.nodeId - b.nodeId);
  // A node whose own state machine declares no versions may report none.
  const source = [chosen, ...statuses].find(({ machine }) => machine !== undefined);
  if (source?.machine === undefined) return null;
  const members = new Map(statuses.map(({ nodeId, machine }): [NodeId, MemberMachine] => {
    const { version, oldest, newest, needed } = machine ?? UNVERSIONED;
    return [nodeId, { version, oldest, newest, needed }];
  }));
  const reported = [...members.values()];
  const version = Math.max(source.machine.version, ...reported.map((one) => one.version));
  const unknown = servers.map(({ id }) => id).filter((id) => !members.has(id));
  return {
    version,
    waits: source.machine.waits,
    needed: unknown.length > 0 ? null : Math.min(version, ...reported.map(({ needed }) => needed)),
    neededBy: [...members].filter(([, { needed }]) => needed < version).map(([id]) => id),
    unknown: unknown.sort((a, b) => a - b),
    members,
  };
}

export function upgradeWaitNotes({ version, waits }: MachineView, canCommit: boolean): string[] {
  return waits.map(({ id, reason, code }) => {
    const removal = canCommit ? `, or if it is permanently lost: raft member remove ${id}` : "";
    return `the state machine upgrade to version ${version + 1} waits for node ${id}: ` +
      `${reason}${code === "unreachable" ? `; start it${removal}` : ""}`;
  });
}

/** Returns notes on which older state machine versions the application must still support. */
export function requiredVersionNotes(
  { version, neededBy, unknown, members }: MachineView,
): string[] {
  if (version === MACHINE_VERSION_MIN) return [];
  const notes: string[] = [];
  if (neededBy.length > 0) {
    const oldest = Math.min(...neededBy.map((id) => members.get(id)!.needed));
    const neededByText = formatNodeIds(neededBy);
    notes.push(
      `the log or snapshot of ${neededByText} still requires the code of state machine ` +
        `version ${oldest} and later; before you delete that code, take a new snapshot: ` +
        `${snapshotAdvice(neededBy)}`,
    );
  }
  if (unknown.length > 0) {
    const unknownText = formatNodeIds(unknown);
    notes.push(
      `cannot determine which state machine version is still required by ${unknownText} ` +
        "(unreachable)",
    );
  }
  const hasOlder = [...members.values()].some(({ oldest }) => oldest < version);
  if (notes.length > 0 || !hasOlder) return notes;
  return [
    `no member requires state machine code older than version ${version}; older backups may ` +
    "still require it",
  ];
}

/**
 * Returns the commands that take a snapshot on these members. After a new snapshot, these members
 * no longer require older state machine versions.
 */
export function snapshotAdvice(ids: readonly NodeId[]): string {
  return ids.map((id) => `raft snapshot trigger ${id}`).join("; ");
}
