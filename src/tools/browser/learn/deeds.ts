/**
 * The user's actions on the chosen node or the network, each with a button and a key.
 *
 * @module
 */
import type { DrawnNode } from "../parts/picture.ts";
import type { LearnSession } from "./learn_session.ts";
import type { Action } from "./world.ts";

/** How much longer the messages of a slow node take. */
const SLOW_FACTOR = 5;

/** One of them. */
export interface Deed {
  readonly key: string;
  /** What its key does, whatever the state of the node. */
  readonly summary: string;
  /** What its button says now. */
  readonly labelOf: (session: LearnSession) => string;
  /** What it would do now; null where there is nothing to do. */
  readonly actionOf: (session: LearnSession) => Action | null;
}

function nodeOf({ facts, node }: LearnSession): DrawnNode {
  return facts.picture.nodes.find(({ id }) => id === node) ?? facts.picture.nodes[0]!;
}

/** What was done last of these to the chosen node; undefined for none of them. */
function lastOf<T extends Action["type"]>(
  { facts, tape, node }: LearnSession,
  ...types: readonly T[]
): Extract<Action, { type: T }> | undefined {
  const actions = [...tape.scenario.before, ...facts.actions].map(({ action }) => action);
  return actions.findLast((action): action is Extract<Action, { type: T }> =>
    types.some((type) => type === action.type) && "node" in action && action.node === node
  );
}

function isDead(session: LearnSession): boolean {
  return lastOf(session, "kill", "restart")?.type === "kill";
}

function isSlow(session: LearnSession): boolean {
  return (lastOf(session, "slow")?.factor ?? 1) !== 1;
}

function isMember({ facts, node }: LearnSession): boolean {
  return facts.voters.includes(node);
}

/** Whether every two nodes that live reach each other. */
function isWhole({ facts }: LearnSession): boolean {
  const living = facts.picture.nodes.filter(({ role }) => role !== "silent");
  return living.every(({ id, reaches }) =>
    living.every((other) => other.id === id || reaches.includes(other.id))
  );
}

/** What is done to the chosen node. */
export const nodeDeeds: readonly Deed[] = [
  {
    key: "K",
    summary: "Kill or restart the node",
    labelOf: (session) => isDead(session) ? "Start" : "Kill",
    actionOf: (session) => ({ type: isDead(session) ? "restart" : "kill", node: session.node }),
  },
  {
    key: "T",
    summary: "Expire the node's election timer",
    labelOf: () => "Expire timer",
    actionOf: (session) =>
      nodeOf(session).timer === null || isDead(session)
        ? null
        : { type: "expire", node: session.node },
  },
  {
    key: "I",
    summary: "Isolate the node from all other nodes",
    labelOf: () => "Isolate",
    actionOf: ({ node }) => ({ type: "isolate", node }),
  },
  {
    key: "S",
    summary: "Slow down the node's messages, or restore their speed",
    labelOf: (session) => isSlow(session) ? "Normal speed" : "Slow down",
    actionOf: (session) => ({
      type: "slow",
      node: session.node,
      factor: isSlow(session) ? 1 : SLOW_FACTOR,
    }),
  },
  {
    key: "M",
    summary: "Add the node to the cluster, or remove it",
    labelOf: (session) => isMember(session) ? "Remove member" : "Add as member",
    actionOf: (session) => ({ type: isMember(session) ? "remove" : "add", node: session.node }),
  },
];

/** What is done to the network. */
export const healing: Deed = {
  key: "H",
  summary: "Heal the network",
  labelOf: () => "Heal the network",
  actionOf: (session) => isWhole(session) ? null : { type: "heal" },
};

/** Gives the chosen node the command that is written, or suggested. */
export const proposing: Deed = {
  key: "C",
  summary: "Send the node a command",
  labelOf: () => "Send command",
  actionOf({ node, command }) {
    const text = command.trim();
    return text === "" ? null : { type: "propose", node, text };
  },
};

/** Does it, where there is something to do. */
export function perform({ actionOf }: Deed, session: LearnSession): void {
  const action = actionOf(session);
  if (action !== null) session.act(action);
}
