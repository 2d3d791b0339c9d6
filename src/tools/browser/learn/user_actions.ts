/**
 * The actions that the tutorial user can take on the selected node or on the network. Each action
 * has a button and a keyboard shortcut.
 *
 * @module
 */
import type { DrawnNode } from "../parts/picture.ts";
import type { LearnSession } from "./learn_session.ts";
import type { Action } from "./world.ts";

const SLOW_FACTOR = 5;

export interface UserAction {
  readonly key: string;
  /** The description in the list of keyboard shortcuts. */
  readonly summary: string;
  readonly labelOf: (session: LearnSession) => string;
  /** Returns null if the action is not available in the current state. */
  readonly actionOf: (session: LearnSession) => Action | null;
}

function selectedNode({ facts, node }: LearnSession): DrawnNode {
  return facts.picture.nodes.find(({ id }) => id === node) ?? facts.picture.nodes[0]!;
}

function lastAction<T extends Action["type"]>(
  { facts, tape, node }: LearnSession,
  ...types: readonly T[]
): Extract<Action, { type: T }> | undefined {
  const actions = [...tape.scenario.before, ...facts.actions].map(({ action }) => action);
  return actions.findLast((action): action is Extract<Action, { type: T }> =>
    types.some((type) => type === action.type) && "node" in action && action.node === node
  );
}

function isDead(session: LearnSession): boolean {
  return lastAction(session, "kill", "restart")?.type === "kill";
}

function isSlow(session: LearnSession): boolean {
  return (lastAction(session, "slow")?.factor ?? 1) !== 1;
}

function isMember({ facts, node }: LearnSession): boolean {
  return facts.voters.includes(node);
}

export const nodeActions: readonly UserAction[] = [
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
      selectedNode(session).timer === null || isDead(session)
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

export const healAction: UserAction = {
  key: "H",
  summary: "Heal the network",
  labelOf: () => "Heal the network",
  actionOf: ({ facts }) => facts.hasCutLinks ? { type: "heal" } : null,
};

export const sendAction: UserAction = {
  key: "C",
  summary: "Send the node a command",
  labelOf: () => "Send command",
  actionOf({ node, command }) {
    const text = command.trim();
    return text === "" ? null : { type: "propose", node, text };
  },
};

export function perform({ actionOf }: UserAction, session: LearnSession): void {
  const action = actionOf(session);
  if (action !== null) session.act(action);
}
