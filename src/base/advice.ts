/**
 * Advice is text that tells the user how to resolve an error or a warning. Each feature keeps its
 * advice in a `*_advice.ts` file. This file holds the helpers and the shared advice.
 *
 * @module
 */
import { hostOf } from "./address.ts";
import { shellQuote } from "./shell_quote.ts";
import type { Address, NodeId } from "./types.ts";

/**
 * The text of an error or a piece of advice. A string is shown to all users. An object has two
 * variants: `program` for library users, which names options and methods, and `command` for CLI
 * users, which names flags.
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
  /** @ignore Marks a step that applies only if the operator assigns the node ids. */
  readonly manualId?: "member" | "certificate";
};

/** Returns the wording of a text that is meant for users of the library. */
export function libraryText(words: Words): string {
  return typeof words === "string" ? words : words.program;
}

/** Returns the wording of a text that is meant for users of the CLI. */
export function cliText(words: Words): string {
  return typeof words === "string" ? words : words.command;
}

/** Builds the library advice to start a server or a witness with `options`. */
export function libraryStartAdvice(
  before: string,
  options: string,
): { readonly program: string; readonly witnessProgram: string } {
  return {
    program: `${before}: start it with ${options}`,
    witnessProgram: `${before}: start it with witness: true, ${options}`,
  };
}

/** Builds the advice for a step that only the CLI can perform. `before` starts the sentence. */
export function cliOnlyAdvice(before: string, command: string): Exclude<Words, string> {
  return {
    program: `${before}, with the command line: ${command}`,
    command: `${before}: ${command}`,
  };
}

export const SQL_REHEARSAL_FIX: Words = cliOnlyAdvice(
  "test a migration on a copy",
  "raft sql export",
);

/** Only the leader writes backups, so a server without these looks healthy until it is elected. */
export const COPY_SETTINGS_FIX =
  "copy the cluster's API and backup settings, such as --api and --backup, to each new server";

/** Follows the steps that add or replace a server. A witness needs none of these settings. */
export const NEW_SERVER_FIX: Words = {
  program:
    "give each new server the same options as the other servers, including those for backups",
  command: COPY_SETTINGS_FIX,
};

export const START_ONCE =
  "if a development server reloads your module, start the node only once, on " +
  "first use, and store the promise on globalThis: see docs/reference/library.md in this package";

/** Keyed by the system error code. */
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

/** Suggests an id for a new member. Gaps are skipped: they may belong to removed members. */
export function suggestNodeId(ids: readonly NodeId[]): NodeId {
  return Math.max(0, ...ids) + 1;
}

/** The settings that the advice suggests for restarting a node on an empty data directory. */
export interface EmptyStartSettings {
  /** An unused node id, or the placeholder `NEW` if none is known. */
  readonly id: NodeId | "NEW";
  readonly data: string;
  readonly clusterName: string;
  /** `address` is the advertised address, and `listen` is the bind address. */
  readonly address: Address;
  readonly listen: Address;
  /** The remaining command-line arguments of the node. */
  readonly flags: readonly string[];
  readonly needsCertificate: boolean;
}

/**
 * Returns the steps for starting a node on an empty data directory. `before` starts the first
 * sentence. `how` holds the flag and the addresses with which the node finds the cluster.
 */
export function emptyStartAdvice(
  before: string,
  start: EmptyStartSettings & { readonly how: readonly ["join" | "peers", string] },
): Words[] {
  const { id, data, clusterName, address, listen, how } = start;
  const args = [
    ...["--id", String(id), "--data", data, `--${how[0]}`, how[1], "--listen", listen],
    ...(address === listen ? [] : ["--advertise", address]),
    ...(clusterName === "" ? [] : ["--cluster", clusterName]),
    ...tlsFlagsFor(id, start.flags),
  ];
  const formation = how[0] === "join"
    ? `{ kind: "join", endpoints: ["${how[1]}"], learner: false }`
    : `of the kind "peers" with ${how[1]}`;
  const certify = cliOnlyAdvice(
    `${before}; first issue a certificate for the new id, on the machine that has ca.key`,
    `raft tls issue ${id} --san ${shellQuote(hostOf(address))}`,
  );
  const then = start.needsCertificate ? "then, with that certificate" : before;
  const options = `${id === "NEW" ? "a new nodeId" : `nodeId ${id}`}, dataPath "${data}", ` +
    `clusterName "${clusterName}" and formation ${formation}`;
  return [...(start.needsCertificate ? [{ ...certify, manualId: "certificate" } as const] : []), {
    manualId: "member",
    ...libraryStartAdvice(then, options),
    command: `${then}: raft start ${args.map(shellQuote).join(" ")}`,
  }];
}

/**
 * Rewrites the paths in the `--tls-` flags so that they name the files of node `id`.
 * `raft tls issue` writes to a directory named `node-ID`, so each node id has its own paths.
 */
export function tlsFlagsFor(id: number | string, flags: readonly string[]): string[] {
  return flags.map((flag, at) =>
    flags[at - 1]?.startsWith("--tls-") ? flag.replace(/\bnode-\d+(?=\/|$)/, `node-${id}`) : flag
  );
}

/** An existing member whose id or address is claimed by a node with a different data directory. */
export interface ConflictingMember {
  readonly id: NodeId;
  readonly address: Address;
  readonly isUp: boolean;
}

/** Describes where the member that already has the id is, and whether it is running. */
export function describeConflict({ id, address, isUp }: ConflictingMember): string {
  return isUp
    ? `Node ${id} is running at ${address}`
    : `Node ${id} is registered at ${address} and is unreachable`;
}

/**
 * Builds the error message for a node whose id is registered with another data directory.
 * `instance` is the id of the data directory of `holder`, if known.
 */
export function idInUseMessage(holder: ConflictingMember, instance = ""): string {
  const lost =
    ": a node that lost its data must not reuse its id, because it has no record of its votes";
  return `${describeConflict(holder)}; it is registered with another data ` +
    `directory${instance && ` (${instance})`}${holder.isUp ? "" : lost}`;
}

/**
 * Returns the advice for a node whose id is registered with another data directory. `member` is an
 * address at which the cluster is reachable. The advice never suggests removing a running node.
 */
export function idInUseFix(
  holder: ConflictingMember,
  { member, start }: { readonly member: Address; readonly start: EmptyStartSettings },
): Words[] {
  const { id, isUp } = holder;
  const how = ["join", member] as const;
  const own = `start it with the original data directory of node ${id}, which may have been ` +
    "moved or not mounted";
  const lost = `only if node ${id} is permanently down and its data directory is lost`;
  if (!isUp && holder.address === start.address) {
    // The new node runs at the member's address, so the member is down and not just partitioned.
    const at = `-e ${shellQuote(member)}`;
    const program = `${lost}: remove member ${id} with changeMembership`;
    const replace = `raft member replace ${id} ${start.id} ${shellQuote(start.address)} ${at}`;
    const then = "then, with an empty directory";
    return [
      own,
      { program, command: `${lost}: ${replace}`, manualId: "member" },
      ...emptyStartAdvice(then, { ...start, how }),
      {
        program: `or, instead of a new id, reuse the id: remove member ${id} first`,
        command: `or, if node ${id} is permanently lost, reuse its id instead of replacing it: ` +
          `raft member remove ${id} ${at}`,
      },
      ...emptyStartAdvice(then, { ...start, id, needsCertificate: false, how }),
    ];
  }
  // A new node cannot use the member's address. Suggest its listen address, if that is usable.
  const isOwn = start.listen !== holder.address &&
    !/^(?:0\.0\.0\.0|::)$/.test(hostOf(start.listen));
  const address = isOwn ? start.listen : "HOST:PORT";
  const addresses = holder.address === start.address ? { address, listen: address } : {};
  const free = `if this is a new node, use the free id ${start.id}`;
  const asNew = emptyStartAdvice(free, { ...start, ...addresses, how });
  if (isUp) return asNew;
  return [...asNew, `if this is node ${id} at a new address, ${own}`, {
    program:
      `${lost}: remove member ${id} with changeMembership, after the new node has become a voter`,
    command: `${lost}, remove it after the new node has become a voter: raft help member remove`,
  }];
}

export function setAddressCommand(id: NodeId, address: Address): string {
  return `raft member set ${id} --address ${shellQuote(address)}`;
}

/** Ends a warning about changed state machine code. Clients match it: do not reword it. */
export const OTHER_CODE_FIX =
  "if the rules have changed, go back and make the change a new version of machineVersions; if " +
  'not, machineVersions = { oldest: 1, newest: 1 } says so; "raft rehearse" tells which it is';

/** Replaces {@linkcode OTHER_CODE_FIX} for a typed state machine. Clients match it too. */
export const TYPED_CODE_FIX =
  "if a handler, a schema or the initial state has changed, restore it and make the change below " +
  ".version(2); otherwise pass { versions: { oldest: 1, newest: 1 } } to defineStateMachine; " +
  '"raft rehearse" shows whether the behavior differs';

/** Rejects a plaintext connection. */
export const TLS_ONLY = "this node takes encrypted connections only: give a certificate " +
  "(--tls-dir, option tls)";

/** What the dialing side reports after it has received {@linkcode TLS_ONLY}. */
export const REMOTE_TLS_ONLY =
  "the remote node requires TLS: connect with a secret or a certificate " +
  "(--tls-dir, option tls)";

/** Marks a text as received, because "this node" in it means the sender. */
export function markAsRemoteText(text: string): string {
  return `the remote node responded: ${text}`;
}
