/**
 * The types and helpers for advice: text that tells the user how to resolve an error or a warning.
 *
 * Each feature keeps its advice in a `*_advice.ts` file beside its code. This file also holds the
 * advice that `src/base` or several unrelated layers use.
 *
 * @module
 */
import { hostOf } from "./address.ts";
import type { Address, NodeId } from "./types.ts";

/**
 * What people are told: the same to all, or to who writes a program (options, methods) other words
 * than to who types commands (flags).
 */
export type Words = string | {
  readonly program: string;
  readonly command: string;
  /**
   * Replaces `program` if the node to be started is a witness.
   *
   * @ignore
   */
  readonly witnessProgram?: string;
};

/** Words for who writes a program. */
export function programWords(words: Words): string {
  return typeof words === "string" ? words : words.program;
}

/** Words for who types commands. */
export function commandWords(words: Words): string {
  return typeof words === "string" ? words : words.command;
}

/** The advice to start a node with `options` in a program, as a server and as a witness. */
export function startWithOptions(
  before: string,
  options: string,
): { readonly program: string; readonly witnessProgram: string } {
  return {
    program: `${before}: start it with ${options}`,
    witnessProgram: `${before}: start it with witness: true, ${options}`,
  };
}

/** What takes a command in any case, behind what `before` says. */
export function byCommand(before: string, command: string): Words {
  return {
    program: `${before}, with the command line: ${command}`,
    command: `${before}: ${command}`,
  };
}

export const START_ONCE =
  "if a development server reloads your module, start the node only once, on " +
  "first use, and store the promise on globalThis: see docs/reference/library.md in this package";

/** What to do about an address that cannot be listened on, by the system's word for the reason. */
export const LISTEN_FIX: ReadonlyMap<string, Words> = new Map<string, Words>([
  ["EADDRINUSE", {
    program: "another process, possibly a running node, listens on this address: choose another " +
      `port (0 selects a free port); or ${START_ONCE}`,
    command: "another process, possibly a running node, listens on this address: choose another " +
      "address; stop that process only if this node replaces it",
  }],
  ["EADDRNOTAVAIL", {
    program: "listen on an address of this machine, and advertise the address that other nodes " +
      "connect to",
    command: "listen on an address of this machine (ip address lists them); if other nodes " +
      "connect through a forwarded port, pass that address as --advertise",
  }],
  ["EACCES", "ports below 1024 require privileges: choose a higher port"],
]);

/** An id for a new member: above these, as one in a gap may have been removed not long ago. */
export function freeId(ids: readonly NodeId[]): NodeId {
  return Math.max(0, ...ids) + 1;
}

/** How a node is started anew, on an empty directory, with all else as it is now. */
export interface NewStart {
  /** An id that the cluster does not have; `NEW` where nobody knows one. */
  readonly id: NodeId | "NEW";
  /** A path that is not in use. */
  readonly data: string;
  readonly clusterName: string;
  /** Where others reach it, and where it listens. */
  readonly address: Address;
  readonly listen: Address;
  /** The other words of its command line. */
  readonly flags: readonly string[];
  /** Its certificate names another id. */
  readonly needsCertificate: boolean;
}

/** The steps of such a start, behind what `before` says; `how` names nodes of the cluster. */
export function startAnew(
  before: string,
  start: NewStart & { readonly how: readonly ["join" | "peers", string] },
): Words[] {
  const { id, data, clusterName, address, listen, how } = start;
  const words = [
    ...["--id", String(id), "--data", data, `--${how[0]}`, how[1], "--listen", listen],
    ...(address === listen ? [] : ["--advertise", address]),
    ...(clusterName === "" ? [] : ["--cluster", clusterName]),
    // As `raft tls issue` names the directory of a node.
    ...start.flags.map((flag, at, flags) =>
      flags[at - 1]?.startsWith("--tls-") ? flag.replace(/\bnode-\d+(?=\/|$)/, `node-${id}`) : flag
    ),
  ];
  const formation = how[0] === "join"
    ? `{ kind: "join", endpoints: ["${how[1]}"], learner: false }`
    : `of the kind "peers" with ${how[1]}`;
  const certify = byCommand(
    `${before}; first issue a certificate for the new id, on the machine that has ca.key`,
    `raft tls issue ${id} --san ${shellText(hostOf(address))}`,
  );
  const then = start.needsCertificate ? "then, with that certificate" : before;
  const options = `${id === "NEW" ? "a new nodeId" : `nodeId ${id}`}, dataPath "${data}", ` +
    `clusterName "${clusterName}" and formation ${formation}`;
  return [...(start.needsCertificate ? [certify] : []), {
    ...startWithOptions(then, options),
    command: `${then}: raft start ${words.map(shellText).join(" ")}`,
  }];
}

/** A member whose id or address another data directory wants. */
export interface Holder {
  readonly id: NodeId;
  readonly address: Address;
  readonly isUp: boolean;
}

/** What is said first to who wants the id or the address of a member. */
export function whereItRuns({ id, address, isUp }: Holder): string {
  return isUp
    ? `Node ${id} is running at ${address}`
    : `Node ${id} is registered at ${address} and is unreachable`;
}

/** For a node with the id of `holder`; `instance` says which directory that has, where known. */
export function idInUse(holder: Holder, instance = ""): string {
  const lost =
    ": a node that lost its data must not reuse its id, because it has no record of its votes";
  return `${whereItRuns(holder)}; it is registered with another data ` +
    `directory${instance && ` (${instance})`}${holder.isUp ? "" : lost}`;
}

/**
 * For a node that wants the id or the address of `holder`, in the cluster that answers at `member`.
 * No command here ends a node that is up.
 */
export function idInUseFix(
  holder: Holder,
  { member, start }: { readonly member: Address; readonly start: NewStart },
): Words[] {
  const { id, isUp } = holder;
  const how = ["join", member] as const;
  const own = `start it with the original data directory of node ${id}, which may have been ` +
    "moved or not mounted";
  const lost = `only if node ${id} is permanently down and its data directory is lost`;
  if (!isUp && holder.address === start.address) {
    // Where it belongs this one runs, so it is not merely out of reach.
    const at = `-e ${shellText(member)}`;
    const program = `${lost}: remove member ${id} with changeMembership`;
    const replace = `raft member replace ${id} ${start.id} ${shellText(start.address)} ${at}`;
    const then = "then, with an empty directory";
    return [
      own,
      { program, command: `${lost}: ${replace}` },
      ...startAnew(then, { ...start, how }),
      {
        program: `or, instead of a new id, reuse the id: remove member ${id} first`,
        command: `or, if node ${id} is permanently lost, reuse its id instead of replacing it: ` +
          `raft member remove ${id} ${at}`,
      },
      ...startAnew(then, { ...start, id, needsCertificate: false, how }),
    ];
  }
  // The member's own address is no place for another node, but where this one listens may be.
  const isOwn = start.listen !== holder.address &&
    !/^(?:0\.0\.0\.0|::)$/.test(hostOf(start.listen));
  const address = isOwn ? start.listen : "HOST:PORT";
  const place = holder.address === start.address ? { address, listen: address } : {};
  const free = `if this is a new node, use the free id ${start.id}`;
  const asNew = startAnew(free, { ...start, ...place, how });
  if (isUp) return asNew;
  return [...asNew, `if this is node ${id} at a new address, ${own}`, {
    program:
      `${lost}: remove member ${id} with changeMembership, after the new node has become a voter`,
    command: `${lost}, remove it after the new node has become a voter: raft help member remove`,
  }];
}

export function setAddress(id: NodeId, address: Address): string {
  return `raft member set ${id} --address ${address}`;
}

/** Ends a warning about changed state machine code. Released clients match it: do not reword it. */
export const OTHER_CODE_FIX =
  "if the rules have changed, go back and make the change a new version of machineVersions; if " +
  'not, machineVersions = { oldest: 1, newest: 1 } says so; "raft rehearse" tells which it is';

/** For whoever speaks no TLS to a node that wants it. */
export const TLS_ONLY = "this node takes encrypted connections only: give a certificate " +
  "(--tls-dir, option tls)";

/** A text as one word of a shell. */
export function shellText(path: string): string {
  if (/^[\w%+=:,./@-]+$/.test(path)) return path;
  return `'${path.replace(/\p{Cc}/gu, "?").replaceAll("'", "'\\''")}'`;
}
