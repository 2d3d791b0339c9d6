/**
 * Advice for a node that joins a cluster on an empty data directory, or whose id is already in use.
 *
 * @module
 */
import { hostOf } from "../address.ts";
import { cliOnlyAdvice, libraryStartAdvice, type Words } from "../advice.ts";
import { shellQuote } from "../text/shell_quote.ts";
import { tlsFlagsFor } from "./tls_advice.ts";
import type { Address, NodeId } from "../types.ts";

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
