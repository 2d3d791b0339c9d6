/** A single core under test. The test plays its peers by sending messages. */
import { assert } from "../../src/base/assert.ts";
import type { Role } from "../../src/core/consensus/effects.ts";
import type { Message } from "../../src/core/consensus/messages.ts";
import type { Configuration, NodeId, Term } from "../../src/base/types.ts";
import { configurationOf, entriesOfTerms } from "../../src/tools/simulator/cores/log.ts";
import { accepted, vote } from "./core_messages.ts";
import { CoreNode, type CoreNodeOptions } from "../../src/tools/simulator/cores/node.ts";

export interface LoneNodeOptions extends Partial<Omit<CoreNodeOptions, "storage">> {
  /** The term of each log entry. */
  readonly terms?: readonly Term[];
  /** Defaults to the term of the last entry. */
  readonly currentTerm?: Term;
  readonly votedFor?: NodeId;
  readonly voters?: readonly NodeId[];
}

/** Starts a follower, by default node 1 of the voters 1, 2 and 3. */
export function loneNode(options: LoneNodeOptions = {}): CoreNode {
  const { terms = [], voters = [1, 2, 3], votedFor = 0, ...rest } = options;
  const configuration: Configuration = rest.configuration ?? configurationOf(voters);
  const currentTerm = options.currentTerm ?? terms[terms.length - 1] ?? 0;
  return new CoreNode({
    id: 1,
    ...rest,
    configuration,
    storage: { currentTerm, votedFor, entries: entriesOfTerms(terms) },
  });
}

/** Starts node 1 and elects it in its next term. Its no-op is not acknowledged yet. */
export function loneLeader(options: LoneNodeOptions = {}): CoreNode {
  const node = loneNode(options);
  lead(node);
  return node;
}

/** Elects the node with votes from nodes 2 to 5. */
export function lead(node: CoreNode): void {
  node.fire("election");
  const term = node.core.term + 1;
  for (const from of [2, 3, 4, 5]) {
    if (node.core.term < term) node.receive(from, vote({ term, preVote: true }));
  }
  for (const from of [2, 3, 4, 5]) if (!node.core.isLeader) node.receive(from, vote({ term }));
  assert(node.core.isLeader, () => `node ${node.id} does not lead`);
  node.takeOutgoing();
}

/** Node 1 in each role of term 1: follower, pre-candidate, candidate and leader. */
export function nodesOfEveryRole(): CoreNode[] {
  const preCandidate = loneNode({ currentTerm: 1 });
  preCandidate.fire("election");
  const candidate = loneNode();
  candidate.fire("election");
  candidate.receive(2, vote({ preVote: true }));
  const nodes = [loneNode({ currentTerm: 1 }), preCandidate, candidate, loneLeader()];
  for (const node of nodes) node.takeOutgoing();
  const roles = nodes.map(roleOf).join(" ");
  assert(roles === "follower preCandidate candidate leader", () => `the roles are ${roles}`);
  return nodes;
}

export function roleOf(node: CoreNode): Role {
  return node.core.status().role;
}

export function acknowledgeAll(node: CoreNode, from: readonly NodeId[]): void {
  const { term, lastIndex: matchIndex } = node.core;
  for (const id of from) node.receive(id, accepted({ term, matchIndex }));
}

/** Drains the outgoing messages and returns those for one peer. */
export function sentTo(node: CoreNode, to: NodeId): Message[] {
  return node.takeOutgoing().filter((one) => one.to === to).map((one) => one.message);
}

/** Drains the outgoing messages and asserts that there is exactly one, of this type. */
export function onlySent<Type extends Message["type"]>(
  node: CoreNode,
  type: Type,
): Message & { readonly type: Type } {
  const messages = node.takeOutgoing().map((one) => one.message);
  assert(messages.length === 1, () => `${messages.length} messages left node ${node.id}`);
  const message = messages[0]!;
  assert(message.type === type, () => `the message is a ${message.type}`);
  return message as Message & { readonly type: Type };
}

/** A leader with no outgoing messages, whose no-op nodes 2 and 3 have acknowledged. */
export function readyLeader(options: LoneNodeOptions = {}): CoreNode {
  const node = loneLeader(options);
  acknowledgeAll(node, [2, 3]);
  node.takeOutgoing();
  return node;
}
