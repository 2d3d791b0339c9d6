/**
 * Builds the witness information for the live page, with the same text as `raft status` and `raft
 * health`.
 *
 * @module
 */
import { witnessFromStatuses } from "../../../client/administration/witness_view.ts";
import type { LiveView } from "../../../wire/pages/live_view.ts";
import type { NodeStatus } from "../../../wire/messages/node_status.ts";

export function witnessViewFields(
  statuses: readonly NodeStatus[],
): Pick<LiveView, "witness" | "alarms"> {
  const view = witnessFromStatuses(statuses);
  if (view === null) return { alarms: [] };
  const { id, state, text: doing, storedBytes } = view;
  const oneCopy = view.alarms.find(({ name }) => name === "one_copy");
  // A disconnected witness keeps its entries, so show it as active if it has stored any.
  const isCalled = state === "unknown" ? !!storedBytes : state === "called" || state === "full";
  const risk = oneCopy?.message ?? view.risks[0] ?? null;
  return {
    witness: { id, isCalled, doing, risk, hasOneCopy: oneCopy !== undefined },
    alarms: view.alarms.map(({ message }) => message),
  };
}

/** Returns the node's notes, except those that duplicate a witness alarm. */
export function nonWitnessNotes(status: NodeStatus): readonly string[] {
  const alarms = witnessFromStatuses([status])?.alarms ?? [];
  return status.notes.filter((note) => !alarms.some(({ message }) => message === note));
}
