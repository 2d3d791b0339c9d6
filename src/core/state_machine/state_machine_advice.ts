/** Advice for errors of a state machine: snapshots, versions, stuck entries, and the quota. */
import type { Words } from "../../base/advice.ts";
import { counted, isOrAre, namedNodes } from "../../base/counted.ts";
import type { NodeId } from "../../base/types.ts";

/** For a snapshot that the state machine cannot read. */
export const BAD_SNAPSHOT_FIX: Words = {
  program: "keep this node stopped, keep its data directory, and repair it from the other " +
    "members, with the command line: raft recover rejoin --data DIR",
  command: "keep this node stopped, keep its data directory, and repair it from the other " +
    "members: raft recover rejoin",
};

/** For a snapshot that does not start like one of the key-value store. */
export const CUSTOM_MACHINE_FIX: Words = {
  program: "if the cluster uses a custom state machine, pass it as stateMachine",
  command: "if the cluster uses a custom state machine, start the node with --state-machine FILE",
};

/** For a program that lacks a version which is in force. */
export const NEWER_MACHINE_FIX: readonly Words[] = [
  "start the node with the release that the other nodes run: the active state machine " +
  "version cannot be downgraded",
];

/** For a program whose older rules were deleted too early; `where` names who has their data. */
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

/** What is known of the members that are not stuck at an entry. */
export interface PastEntry {
  /** They have applied it. */
  readonly passed: readonly NodeId[];
  /** They have not said that they are stuck. */
  readonly unknown: readonly NodeId[];
}

/** Whether any node has got past the entry at which one is stuck, and what follows from that. */
export function stuckAdvice({ passed, unknown }: PastEntry): string {
  const have = (ids: readonly NodeId[]): string => ids.length === 1 ? "has" : "have";
  if (passed.length > 0) {
    const advice = `${namedNodes(passed, "Node")} ${have(passed)} got past that entry, and its ` +
      "result may have been returned to a client: restart each stuck node with code that " +
      "applies the entry in the same way";
    // Where those are stuck by now as well, nobody has a state to hand to one that rejoins.
    if (!passed.some((id) => unknown.includes(id))) return advice;
    return `${advice}. If a node is still stuck with that code, stop it and repair it, with the ` +
      "command line: raft recover rejoin --force --keep-nothing --data DIR";
  }
  if (unknown.length > 0) {
    return `Whether ${namedNodes(unknown)} ${have(unknown)} got past that entry is not known: ` +
      "find out before you change what the entry does";
  }
  // What a node had applied before its last start is stored nowhere.
  return "No node has got past that entry: restart the nodes one at a time with code that can " +
    "apply it. If the nodes applied the entry before their last restart, with an earlier " +
    "release of your code, the new code must produce the same result";
}

/** The alarm about nodes that are stuck at one entry. */
export function stuckMessage(
  ids: readonly NodeId[],
  { reason, ...past }: PastEntry & { readonly reason: string },
): string {
  return `${namedNodes(ids, "Node")} ${isOrAre(ids.length)} stuck. ${reason}. ${stuckAdvice(past)}`;
}

/** For a store that has so many bytes of its quota. */
export function quotaUse(usedBytes: number, quotaBytes: number): string {
  const [unit, name] = quotaBytes < 10 * 2 ** 10
    ? [1, "bytes"]
    : quotaBytes < 10 * 2 ** 20
    ? [2 ** 10, "KiB"]
    : [2 ** 20, "MiB"];
  const [used, quota] = [usedBytes, quotaBytes].map((bytes) => Math.round(bytes / unit));
  return `the store has ${used} ${name}, and its quota is ${quota} ${name}`;
}

/** What the status says of a store that is full, or nearly so. */
export function quotaNote(state: string, use: string): string {
  return `${state}: ${use}; delete unused keys, or raise the quota: raft quota set SIZE`;
}

/** For a store that is full; `bytesToFree` have to go before something is written again. */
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

/** For an answer that is none of the key-value store. */
export const OTHER_MACHINE_FIX: Words = {
  program: "if the cluster runs a custom state machine, use propose() and query() of the client",
  command: "if the cluster runs a custom state machine, use raft propose and raft query",
};
