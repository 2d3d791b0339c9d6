/**
 * The alarms of a cluster, out of what several of its nodes say. Each knows a part: the former
 * leader who sent the entry at which nodes are stuck, another one that somebody has got past it.
 *
 * @module
 */
import { type PastEntry, stuckMessage } from "../../core/state_machine/state_machine_advice.ts";
import type { Index, NodeId } from "../../base/types.ts";
import {
  isStuckAlarm,
  type ToldAlarm,
  type ToldStatus,
} from "../../core/wire/messages/node_status.ts";

type Answer = Pick<
  ToldStatus,
  "nodeId" | "appliedIndex" | "members" | "alarms" | "stuck" | "witness"
>;

/** The nodes that are stuck at one entry. */
export interface StuckEntry extends PastEntry {
  readonly index: Index;
  readonly nodes: readonly NodeId[];
  /** The most that anybody knows of the entry, and of what was thrown. */
  readonly reason: string;
}

/** The entries at which nodes are stuck, ascending. */
export function stuckEntries(answers: readonly Answer[]): StuckEntry[] {
  const told = answers.flatMap(({ nodeId: teller, stuck = [] }) =>
    // Who answers knows best: it may have been mended a moment ago.
    stuck.filter(({ nodeId }) => nodeId === teller || answers.every((a) => a.nodeId !== nodeId))
  );
  // A witness applies nothing, so it cannot have applied the entry.
  const servers = ascending(
    answers.flatMap(({ members, witness }) =>
      members.map(({ id }) => id).filter((id) => id !== witness?.id)
    ),
  );
  return ascending(told.map(({ index }) => index)).map((index) => {
    const here = told.filter((stuck) => stuck.index === index);
    const nodes = ascending(here.map(({ nodeId }) => nodeId));
    const passed = ascending([
      ...answers.filter(({ appliedIndex }) => appliedIndex >= index).map(({ nodeId }) => nodeId),
      ...answers.flatMap(({ stuck = [] }) => stuck)
        .flatMap((stuck) => stuck.index >= index ? stuck.passed : []),
    ]);
    const unknown = servers.filter((id) => told.every(({ nodeId }) => nodeId !== id));
    const { reason } = here.reduce((best, one) =>
      one.reason.length > best.reason.length ? one : best
    );
    return { index, nodes, reason, passed, unknown };
  });
}

/** The alarms about states that differ: each once, with the first entry that anybody saw it at. */
export function differenceAlarms(answers: readonly Answer[]): ToldAlarm[] {
  const byNode = new Map<NodeId, ToldAlarm>();
  for (const answer of answers) {
    for (const alarm of answer.alarms.filter((alarm) => !isStuckAlarm(answer, alarm))) {
      const known = byNode.get(alarm.nodeId);
      if (known === undefined || isBetter(alarm, known)) byNode.set(alarm.nodeId, alarm);
    }
  }
  return [...byNode.values()].sort((a, b) => a.nodeId - b.nodeId);
}

/** All alarms for people: a sentence for each, and one for all who are stuck at an entry. */
export function alarmMessages(answers: readonly Answer[]): string[] {
  return [
    ...differenceAlarms(answers).map(({ message }) => message),
    ...stuckEntries(answers).map((entry) => stuckMessage(entry.nodes, entry)),
  ];
}

/** A node that was started since does not know what ran where. */
function isBetter(alarm: ToldAlarm, known: ToldAlarm): boolean {
  return (known.index - alarm.index || alarm.message.length - known.message.length) > 0;
}

function ascending(numbers: readonly number[]): number[] {
  return [...new Set(numbers)].sort((a, b) => a - b);
}
