/**
 * The versions of a cluster's state machine, out of what its members say of theirs.
 *
 * @module
 */
import { namedNodes } from "../../../base/counted.ts";
import { MACHINE_VERSION_MIN, type MachineVersion, type NodeId } from "../../../base/types.ts";
import type {
  FormatWait,
  MachineStatus,
  NodeStatus,
} from "../../../core/wire/messages/node_status.ts";

/** The versions at one member. */
export type MemberMachine = Omit<MachineStatus, "waits">;

export interface MachineView {
  /** The version in force. */
  readonly version: MachineVersion;
  /** The members that keep the cluster from the next one, where any member has that. */
  readonly waits: readonly FormatWait[];
  /** The oldest one that a log or snapshot of a member needs; null where one does not answer. */
  readonly needed: MachineVersion | null;
  /** The members that are known to need an older one than that in force. */
  readonly neededBy: readonly NodeId[];
  /** The members that do not answer. */
  readonly unknown: readonly NodeId[];
  /** What each of the others says. */
  readonly members: ReadonlyMap<NodeId, MemberMachine>;
}

/** What holds of a machine that says no versions. */
const SILENT: MemberMachine = {
  version: MACHINE_VERSION_MIN,
  oldest: MACHINE_VERSION_MIN,
  newest: MACHINE_VERSION_MIN,
  needed: MACHINE_VERSION_MIN,
};

/** The versions, with the members that `chosen` knows; null where nobody says any. */
export function viewMachine(chosen: NodeStatus, all: readonly NodeStatus[]): MachineView | null {
  const servers = chosen.members.filter(({ id }) => id !== chosen.witness?.id);
  const answers = all.filter(({ nodeId, configurationIndex }) =>
    configurationIndex > 0 && servers.some(({ id }) => id === nodeId)
  ).sort((a, b) => a.nodeId - b.nodeId);
  // A leader of an older program knows nothing of them.
  const teller = [chosen, ...answers].find(({ machine }) => machine !== undefined);
  if (teller?.machine === undefined) return null;
  const members = new Map(answers.map(({ nodeId, machine }): [NodeId, MemberMachine] => {
    const { version, oldest, newest, needed } = machine ?? SILENT;
    return [nodeId, { version, oldest, newest, needed }];
  }));
  const told = [...members.values()];
  const version = Math.max(teller.machine.version, ...told.map((one) => one.version));
  const unknown = servers.map(({ id }) => id).filter((id) => !members.has(id));
  return {
    version,
    waits: teller.machine.waits,
    needed: unknown.length > 0 ? null : Math.min(version, ...told.map(({ needed }) => needed)),
    neededBy: [...members].filter(([, { needed }]) => needed < version).map(([id]) => id),
    unknown: unknown.sort((a, b) => a - b),
    members,
  };
}

/** Whom the next version waits for, a sentence each. */
export function waitNotes({ version, waits }: MachineView): string[] {
  return waits.map(({ id, reason, code }) => {
    const removal = code === "unreachable"
      ? "; start it, or if it is permanently lost: raft " +
        `member remove ${id}`
      : "";
    return `the state machine upgrade to version ${version + 1} waits for node ${id}: ` +
      `${reason}${removal}`;
  });
}

/** Which older rules the program must keep, a sentence each; none before the first raise. */
export function needNotes({ version, neededBy, unknown, members }: MachineView): string[] {
  if (version === MACHINE_VERSION_MIN) return [];
  const notes: string[] = [];
  if (neededBy.length > 0) {
    const oldest = Math.min(...neededBy.map((id) => members.get(id)!.needed));
    notes.push(
      `the log or snapshot of ${namedNodes(neededBy)} still requires the state machine code ` +
        `from version ${oldest} on; before you delete that code, take a new snapshot: ` +
        `${endNeedFix(neededBy)}`,
    );
  }
  if (unknown.length > 0) {
    notes.push(
      "cannot determine which state machine version is still required by " +
        `${namedNodes(unknown)}: no response`,
    );
  }
  const hasOlder = [...members.values()].some(({ oldest }) => oldest < version);
  if (notes.length > 0 || !hasOlder) return notes;
  return [
    `no member requires state machine code older than version ${version}; older backups may ` +
    "still require it",
  ];
}

/** The command that ends the need of a member's log and snapshot for older rules. */
export function endNeedFix(ids: readonly NodeId[]): string {
  return ids.map((id) => `raft snapshot trigger ${id}`).join("; ");
}
