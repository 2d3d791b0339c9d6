/**
 * Waits until a node has applied every entry that is committed.
 *
 * @module
 */
import {
  NoQuorumError,
  OverloadedError,
  ShutdownError,
  StaleReadError,
} from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import type { Index } from "../../base/types.ts";
import { LINEARIZABLE } from "../../core/driver/requests/reads.ts";
import type { RaftNode } from "../node/raft_node.ts";
import type { WaitOptions } from "../node/clients/wait_limiter.ts";

const RETRY_MS = 50;

const TEMPORARY_ERRORS = [NoQuorumError, OverloadedError, StaleReadError] as const;

/**
 * Waits until the node can serve reads, and returns its applied index. It repeats a linearizable
 * read until one succeeds, because the node may not have a leader yet.
 */
export function awaitCaughtUp(
  node: RaftNode,
  options: WaitOptions,
): Promise<{ readonly index: Index }> {
  let isOver = false;
  const begin = async (): Promise<{ readonly index: Index }> => {
    for (;; await sleep(node.runtime.clock, RETRY_MS)) {
      if (node.isStopping) {
        throw (await node.stopped).error ?? new ShutdownError("The node was stopped");
      }
      try {
        await node.awaitReadPoint(LINEARIZABLE);
        // A follower serves stale reads only after a heartbeat has shown the age of its state.
        await node.awaitReadPoint({ consistency: "stale", maxAgeMs: 0 });
        return { index: node.appliedIndex };
      } catch (error) {
        const isTemporary = TEMPORARY_ERRORS.some((kind) => error instanceof kind);
        // A node that is stuck or has diverged never catches up without an operator.
        const hasAlarm = node.status().alarms.some(({ nodeId }) => nodeId === node.nodeId);
        if (isOver || hasAlarm || !isTemporary) throw error;
      }
    }
  };
  return node.limiter.runLimited(options, {
    begin,
    applied: "no",
    timeoutError: (timeoutMs) => {
      const { notes, leaderId, appliedIndex, commitIndex } = node.status();
      const progress = leaderId === 0
        ? "no leader is known"
        : `it has applied ${appliedIndex} of at least ${commitIndex} entries`;
      const why = [progress, ...notes].join("; ");
      return new NoQuorumError(`The node has not caught up after ${timeoutMs} ms: ${why}`);
    },
    end: () => void (isOver = true),
  });
}
