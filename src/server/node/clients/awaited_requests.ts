/**
 * Promise wrappers for the node's callback-based requests, for an application in the same process.
 *
 * @module
 */
import { checkFreshness } from "../../../base/checks.ts";
import type { ProposeOutcome } from "../../../client/proposer.ts";
import type { ProposalSink, QuerySink, Requests } from "../../../core/driver/requests/requests.ts";
import { withCommandId } from "../../../base/errors.ts";
import type { Bytes } from "../../../base/types.ts";
import type { QueryFreshness, QueryOutcome } from "../../../wire/messages/client_messages.ts";

/** Proposes a command, and resolves after this node has applied it. */
export function awaitProposal(
  node: Requests,
  command: Uint8Array,
  commandId: Bytes,
): Promise<ProposeOutcome> {
  return new Promise((resolve, reject) => {
    const sink: ProposalSink = {
      client: node,
      proposalApplied: (_, { index, term, duplicate, result }) =>
        resolve({ index, term, duplicate, result: result.slice(), commandId }),
      proposalFailed: (_, error) => reject(withCommandId(error, commandId)),
    };
    node.proposeTo(commandId, command, sink, 0);
  });
}

export function awaitQuery(
  node: Requests,
  query: Uint8Array,
  freshness: QueryFreshness,
): Promise<QueryOutcome> {
  return new Promise((resolve, reject) => {
    checkFreshness(freshness);
    const sink: QuerySink = {
      client: node,
      queryAnswered: (_, outcome) => resolve({ ...outcome, result: outcome.result.slice() }),
      queryFailed: (_, error) => reject(error),
    };
    node.queryTo(query, freshness, sink, 0);
  });
}
