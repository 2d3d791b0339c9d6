/** Advice for state machine errors: snapshots, versions, stuck nodes and the quota. */
import type { Words } from "../advice.ts";
import { counted, formatNodeIds, isOrAre } from "../text/counted.ts";
import { InvalidRequestError } from "../errors.ts";
import { type Index, MachineKind, type NodeId } from "../types.ts";

export const BAD_SNAPSHOT_FIX: Words = {
  program: "keep this node stopped, keep its data directory, and repair it from the other " +
    "members, with the command line: raft recover rejoin --data DIR",
  command: "keep this node stopped, keep its data directory, and repair it from the other " +
    "members: raft recover rejoin",
};

/** Advice for a snapshot that does not start like a snapshot of the key-value store. */
export const CUSTOM_MACHINE_FIX: Words = {
  program: "if the cluster uses a custom state machine, pass it as stateMachine",
  command: "if the cluster uses a custom state machine, start the node with --state-machine FILE",
};

export function describeKind(kind: MachineKind | undefined): string {
  if (kind === MachineKind.keyValue) return "the key-value store";
  if (kind === MachineKind.sql) return "the SQL store";
  return kind === MachineKind.custom
    ? "a custom state machine"
    : "an unknown kind of state machine";
}

/** Returns the advice for a node that must run a state machine of the kind `needed`. */
export function otherKindFix(needed: MachineKind, own?: MachineKind): Words {
  if (needed === MachineKind.sql) {
    return {
      program: 'pass sqlStore() from "raft/sql" as stateMachine',
      command: "start the node with --store sql" +
        (own === MachineKind.custom ? ", and without --state-machine" : ""),
    };
  }
  if (own === MachineKind.sql) {
    const why = "the SQL store needs a new cluster and data directory";
    const instead = needed === MachineKind.keyValue ? "" : ", and use the cluster's state machine";
    return {
      program: `omit sqlStore()${instead}; ${why}`,
      command: `omit --store sql${instead}; ${why}`,
    };
  }
  if (needed === MachineKind.keyValue) {
    return {
      program: "omit stateMachine; a custom state machine needs a new cluster and data directory",
      command:
        "omit --state-machine; a custom state machine needs a new cluster and data directory",
    };
  }
  return {
    program: "pass the cluster's state machine as stateMachine, and check that it is not undefined",
    command: "start the node with the cluster's state machine: --state-machine FILE",
  };
}

/** Creates the error for a SQL store that was imported from another copy of this library. */
export function otherLibraryCopyError(): InvalidRequestError {
  return new InvalidRequestError(
    "Cannot use a SQL store from another copy of the library: it would not recognize this " +
      "node's errors",
    {
      fix: [{
        program: "import sqlStore and Raft from the same installed package; find the copies " +
          "with npm ls raft, and exclude the package from bundles",
        command: "start the node with --store sql, and without --state-machine",
      }],
    },
  );
}

/** Creates the error for a built-in store that comes from another release of this library. */
export function otherLibraryReleaseError(): InvalidRequestError {
  return new InvalidRequestError(
    "Cannot run a state machine that was built with another release of the library: it would " +
      "apply entries by other rules than the node",
    {
      fix: [
        "build the state machine with the release of the node, or leave raft out of its bundle",
      ],
      reasonCode: "release_unsupported",
    },
  );
}

const UNWRAP_FIX =
  "pass the built-in store itself, or a subclass of it; its data directory stays valid";

export function wrappedStoreError(): InvalidRequestError {
  return new InvalidRequestError(
    "Cannot run a proxy or a copy of a built-in store: the node would bypass it",
    { fix: [UNWRAP_FIX] },
  );
}

export function ignoredHookError(name: string): InvalidRequestError {
  return new InvalidRequestError(
    `Cannot run a state machine with the member "${name}" of a built-in store: the node would ` +
      "ignore that member",
    { fix: [UNWRAP_FIX, `if "${name}" is unrelated to the built-in stores, rename it`] },
  );
}

export function noSqlStoreError(): InvalidRequestError {
  return new InvalidRequestError("Cannot run SQL: this cluster does not run the SQL store", {
    fix: [{
      program: "check the endpoints, or start a new cluster with sqlStore() as its stateMachine",
      command: "use raft get for keys, or raft query for a custom state machine; otherwise check " +
        "the address, or start a new cluster with raft start --store sql",
    }],
    reasonCode: "machine_kind_differs",
  });
}

/** Creates the error for a client that proposes a change of database pages directly. */
export function pageChangeError(): InvalidRequestError {
  return new InvalidRequestError(
    "Cannot propose a change of database pages: only SQL statements may change them",
    {
      fix: [{ program: "use a libSQL client", command: "use raft sql, or a libSQL client" }],
      reasonCode: "machine_kind_differs",
    },
  );
}

/** Advice for a release that is too old for the active version. */
export const NEWER_MACHINE_FIX: readonly Words[] = [
  "start the node with the release that the other nodes run: the active state machine " +
  "version cannot be downgraded",
];

/**
 * Returns the advice for a release that dropped a version of which the nodes in `where` still have
 * data.
 */
export function olderRulesFix(where: string): Words[] {
  return [
    "run a release that still supports the older state machine version",
    {
      program:
        `then, after the newer version is active, take a snapshot on ${where}: triggerSnapshot()`,
      command: `then, after the newer version is active, take a snapshot on ${where}: ` +
        "raft snapshot trigger ID",
    },
  ];
}

/** Leaves space for the advice within `STUCK_REASON_LENGTH_MAX`. */
const COMMAND_NAMES_LENGTH_MAX = 300;

/** Log entries after which this node has another write hash than expected. */
export interface DifferingEntries {
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  readonly commandNames: readonly string[];
  /** The leader that had the expected hash. Undefined if this node had it before its restart. */
  readonly leaderId: NodeId | undefined;
  /** The value of `--accept-replay` that accepts all differences in this node's log. */
  readonly acceptIndex: Index;
}

/** Explains that the entries give another state than they did at first, and what to do. */
export function stateDiffersReason(
  { firstIndex, lastIndex, commandNames, leaderId, acceptIndex }: DifferingEntries,
): string {
  const all = commandNames.join(", ") || "none";
  const names = all.length > COMMAND_NAMES_LENGTH_MAX
    ? `${all.slice(0, COMMAND_NAMES_LENGTH_MAX)}…`
    : all;
  const origin = leaderId === undefined
    ? "this node had before its restart"
    : `node ${leaderId} had as the leader`;
  return `entries ${firstIndex} to ${lastIndex} (commands: ${names}) produce another state than ` +
    `${origin}. If a handler or the initial state has changed, start the code that first ran ` +
    "these entries, with its environment, and make the change in a new version. Otherwise a " +
    "handler is not deterministic: correct it, and first restart the node that has the original " +
    "state, with a clean stop. If no node has that state, accept the new one: start this node " +
    `with --accept-replay ${acceptIndex} (acceptReplay in a program), which also pauses effects`;
}

/** Explains why a leader with the correct state accepts no commands. */
export const MAJORITY_STUCK =
  "at least half of the voting servers cannot reproduce the leader's state";

/** Returns why code whose initial state has these new fields cannot use the stored state. */
export function addedFieldsReason(names: readonly string[]): string {
  const others = names.length > 1 ? ` and ${counted(names.length - 1, "other field")}` : "";
  return `the code adds ${
    JSON.stringify(names[0])
  }${others} to the initial state, but the stored ` +
    "state gets new fields only from a migration. Restore the previous initial state, and add a " +
    "version: .version(N, (state) => ({ ...state, FIELD: VALUE }))";
}

export const TIME_LIMIT_ADVICE: string =
  "If no node has applied it, deploy a handler that throws for this input. Otherwise raise " +
  "handlerTimeoutMs, or with the command line: --handler-timeout";

export const REQUEST_TIME_LIMIT_FIX: readonly Words[] = [
  "check its handler and its schema for an endless loop",
  {
    program: "if the request needs more time, raise handlerTimeoutMs on every node",
    command: "if the request needs more time, raise --handler-timeout on every node",
  },
];

export const FAILED_WORK_ADVICE =
  "to retry or cancel work, first list it, with the command line: raft work ls --state failed";

export const RESTORE_PAUSE_MESSAGE: string =
  "Paused all effects after the restore. If this cluster replaces the original, resume them with " +
  "the command line: raft work resume";

export interface PastEntry {
  /** The members that have applied the entry. */
  readonly passed: readonly NodeId[];
  /** The members that have not reported being stuck. */
  readonly unknown: readonly NodeId[];
}

/**
 * Returns the advice for nodes that cannot apply an entry. It depends on whether other nodes have
 * applied it.
 */
export function stuckAdvice({ passed, unknown }: PastEntry): string {
  const have = (ids: readonly NodeId[]): string => ids.length === 1 ? "has" : "have";
  if (passed.length > 0) {
    const advice =
      `${formatNodeIds(passed, "Node")} ${have(passed)} got past that entry, and its ` +
      "result may have been returned to a client: restart each stuck node with code that " +
      "applies the entry in the same way";
    // A rejoin needs a node that has applied the entry and is not stuck itself.
    if (!passed.some((id) => unknown.includes(id))) return advice;
    return `${advice}. If a node is still stuck with that code, and the other voters have a ` +
      "quorum, stop and repair one node at a time, with the command line: " +
      "raft recover rejoin --force --keep-nothing --data DIR";
  }
  if (unknown.length > 0) {
    return `Whether ${formatNodeIds(unknown)} ${have(unknown)} got past that entry is not known: ` +
      "find out before you change what the entry does";
  }
  // Nodes do not record how far they had applied the log before their last restart.
  return "No node has got past that entry: restart the nodes one at a time with code that can " +
    "apply it. If the nodes applied the entry before their last restart, with an earlier " +
    "release of your code, the new code must produce the same result";
}

/** Returns the alarm for nodes that cannot apply an entry, with the reason and the advice. */
export function stuckMessage(
  ids: readonly NodeId[],
  { reason, ...past }: PastEntry & { readonly reason: string },
): string {
  const adviceText = stuckAdvice(past);
  return `${formatNodeIds(ids, "Node")} ${isOrAre(ids.length)} stuck. ${reason}. ${adviceText}`;
}

export function describeQuotaUsage(usedBytes: number, quotaBytes: number): string {
  const [unit, name] = quotaBytes < 10 * 2 ** 10
    ? [1, "bytes"]
    : quotaBytes < 10 * 2 ** 20
    ? [2 ** 10, "KiB"]
    : [2 ** 20, "MiB"];
  const [used, quota] = [usedBytes, quotaBytes].map((bytes) => Math.round(bytes / unit));
  return `the store has ${used} ${name}, and its quota is ${quota} ${name}`;
}

/** Returns the status note about the store's quota, with the advice to free space or raise it. */
export function quotaNote(state: string, use: string): string {
  return `${state}: ${use}; delete unused keys, or raise the quota: raft quota set SIZE`;
}

/** Returns the advice for a store that has reached its quota. */
export function quotaFix(bytesToFree: number): Words[] {
  const more = "if the nodes have enough memory, raise the quota";
  const bytes = `${counted(bytesToFree, "byte")}`;
  const free = "or delete unused keys" +
    (bytesToFree === 0 ? "" : ` to free at least ${bytes}`);
  return [
    { program: `${more}: setQuota() of a KeyValueClient`, command: `${more}: raft quota set SIZE` },
    { program: free, command: `${free}; count them first: raft del --prefix PREFIX --dry-run` },
  ];
}

/** Advice for a write that the leader has no memory for. */
export function memoryFix(isCausedById: boolean): Words[] {
  const fix = ["raise the memory limit of every node", "or delete unused data"];
  return isCausedById ? [...fix, "or send the write without an idempotency key"] : fix;
}

/** Advice for a result that does not come from the key-value store. */
export const OTHER_MACHINE_FIX: Words = {
  program: "if the cluster runs a custom state machine, use propose() and query() of the client",
  command: "if the cluster runs a custom state machine, use raft propose and raft query",
};
