/**
 * The witness as the live page is told of it: in the words of `raft status` and `raft health`.
 *
 * @module
 */
import { viewWitness } from "../../../client/administration/witness_view.ts";
import type { LiveView } from "../../../core/wire/messages/live_view.ts";
import type { NodeStatus } from "../../../core/wire/messages/node_status.ts";

/** What these answers say of the witness, and its alarms; nothing where there is none. */
export function liveWitnessOf(
  statuses: readonly NodeStatus[],
): Pick<LiveView, "witness" | "alarms"> {
  const view = viewWitness(statuses);
  if (view === null) return { alarms: [] };
  const { id, state, text: doing, storedBytes } = view;
  const oneCopy = view.alarms.find(({ name }) => name === "one_copy");
  // One that is cut off keeps what it has stored.
  const isCalled = state === "unknown" ? !!storedBytes : state === "called" || state === "full";
  const risk = oneCopy?.message ?? view.risks[0] ?? null;
  return {
    witness: { id, isCalled, doing, risk, hasOneCopy: oneCopy !== undefined },
    alarms: view.alarms.map(({ message }) => message),
  };
}

/** The notes of a node but for those in which it repeats an alarm about the witness. */
export function notesBesideWitness(status: NodeStatus): readonly string[] {
  const alarms = viewWitness([status])?.alarms ?? [];
  return status.notes.filter((note) => !alarms.some(({ message }) => message === note));
}
