/**
 * Lets a part of the node learn the outcome of a command, for example to release a reservation.
 *
 * @module
 */
import type { ProposalOutcome } from "../../../wire/messages/client_messages.ts";
import type { ProposalSink } from "./requests.ts";

/**
 * Returns a sink that calls `onEnd` before it passes the outcome on. The argument is null if the
 * command has failed. The sink stands for the same client, because permissions are checked again
 * after a command is applied.
 */
export function observedSink(
  sink: ProposalSink,
  onEnd: (outcome: ProposalOutcome | null) => void,
): ProposalSink {
  return {
    authorizer: sink.authorizer ?? null,
    client: sink.client ?? sink,
    clientName: sink.clientName,
    isInternal: sink.isInternal === true,
    proposalApplied: (correlationId, outcome) => {
      onEnd(outcome);
      sink.proposalApplied(correlationId, outcome);
    },
    proposalFailed: (correlationId, error) => {
      onEnd(null);
      sink.proposalFailed(correlationId, error);
    },
  };
}
