/**
 * Persists the duration of a node's lease promises across restarts.
 *
 * With lease reads, a follower promises the leader not to vote for a certain time (see
 * consensus/confirmation.ts). The identity file stores the longest promise that may still be
 * active. After a restart, the node does not vote for that long. A node without lease reads makes
 * no promises, so it stores 0 and does not need to wait. A new data directory also stores 0.
 *
 * A longer duration is made durable before the node makes a longer promise. A shorter duration is
 * stored only after the node has run for the old duration, and has made only the shorter promises
 * in that time. The stored value therefore covers every active promise, whatever election timeouts
 * earlier runs used.
 *
 * As a result, nodes can use different election timeouts. A cluster-wide setting would need its own
 * protocol for every change.
 *
 * @module
 */
import type { LogContents } from "../../../core/driver/log_contents.ts";
import { PROMISE_MS_MAX } from "../../../base/limits.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { NodeId } from "../../../base/types.ts";
import type { RaftTiming } from "../options/derived_options.ts";
import type { IdentityWriter } from "../cluster/identity_writer.ts";

/** Returns how long a follower promises the leader not to vote, or 0 without lease reads. */
export function promiseMsOf({ leaseReads, electionTimeoutMs }: RaftTiming): number {
  return !leaseReads ? 0 : Math.min(PROMISE_MS_MAX, Math.floor(electionTimeoutMs));
}

/**
 * Stores this run's promise duration if it is longer than the stored one. This must complete before
 * the node responds to a leader.
 */
export async function savePromiseDuration(
  directory: Pick<DataDirectory, "identity" | "saveIdentity">,
  timing: RaftTiming,
  logger?: Pick<Logger, "warn">,
): Promise<void> {
  const { identity } = directory;
  const promiseMs = promiseMsOf(timing);
  const storedMs = identity.promiseMs ?? 0;
  if (storedMs > timing.electionTimeoutMs) {
    logger?.warn("Not voting until the leader lease from before the restart has expired", {
      event: "vote_delayed",
      forMs: storedMs,
    });
  }
  if (promiseMs > storedMs) await directory.saveIdentity({ ...identity, promiseMs });
}

/**
 * Returns how long a node must not vote after it starts. If no duration is stored, one election
 * timeout is assumed.
 */
export function startupNoVoteMs(
  { promiseMs }: Pick<DataDirectory["identity"], "promiseMs">,
  { electionTimeoutMs }: Pick<RaftTiming, "electionTimeoutMs">,
): number {
  return promiseMs === 0 ? 0 : Math.max(promiseMs ?? 0, electionTimeoutMs);
}

/** Stores this run's promise duration after all promises of earlier runs have expired. */
export function savePromiseLater(
  { clock, identity, identityWriter, stopped, ...timing }: RaftTiming & {
    readonly clock: Clock;
    readonly identity: Pick<DataDirectory["identity"], "promiseMs">;
    readonly identityWriter: Pick<IdentityWriter, "saveUnlessClosed">;
    readonly stopped: Promise<unknown>;
  },
): void {
  const promiseMs = promiseMsOf(timing);
  if (identity.promiseMs === promiseMs) return;
  const startupPromiseMs = startupNoVoteMs(identity, timing);
  const timer = clock.setTimer(
    () => identityWriter.saveUnlessClosed({ promiseMs }),
    startupPromiseMs,
  );
  void stopped.then(() => clock.clearTimer(timer));
}

/** True if the node has been the only voter since bootstrap, and so has no promise to keep. */
export function wasAlwaysAlone(nodeId: NodeId, contents: LogContents): boolean {
  const latest = contents.configurations[contents.configurations.length - 1];
  if (latest === undefined || latest.index > 1) return false;
  const { voters, votersOld } = latest.configuration;
  return voters.length === 1 && voters[0]!.id === nodeId && votersOld.length === 0;
}
