/**
 * Decides whether a node can provide a snapshot with stale consistency. Operators use such a
 * snapshot to rescue data, so it must contain every entry that the node has known to be committed.
 *
 * The commit index is not stored. After a restart, any entry in the log may therefore be committed,
 * until the node has caught up with a leader.
 *
 * @module
 */
import { ShutdownError } from "../../../base/errors.ts";
import { storeFlags } from "../../../base/advice/tls_advice.ts";
import { incompleteStateError } from "../../../client/administration/snapshot_advice.ts";
import { tlsFlagsOf } from "../options/derived_options.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";

const POLL_MS = 20;

/** How long the node waits without applying an entry. This is enough for an election. */
const STALLED_ELECTION_TIMEOUTS = 3;

type Deps = Dependencies<"clock" | "options" | "timing" | "directory" | "storage" | "signal">;

/**
 * Resolves after the node has applied its whole log. A node that lost its leader after it had caught
 * up applies only the committed entries, and the client reports the rest.
 *
 * @throws {RaftError} If the node cannot apply those entries, or if its state has diverged.
 */
export async function awaitCompleteState(deps: Deps, driver: DriverLoop): Promise<void> {
  const { clock, storage: { log }, timing: { electionTimeoutMs } } = deps;
  const requestedIndex = log.lastIndex;
  let progress = { appliedIndex: -1, atMs: 0 };
  for (;;) {
    if (deps.signal.aborted) throw new ShutdownError("Cannot take a snapshot: the node stopped");
    if (driver.reads.refusalError !== null) throw driver.reads.refusalError;
    const { appliedIndex, commitIndex, leaderContact } = driver;
    const { lastIndex } = log;
    if (appliedIndex !== progress.appliedIndex || driver.isRestoring) {
      progress = { appliedIndex, atMs: clock.nowMs() };
    }
    const isStalled = clock.nowMs() - progress.atMs > STALLED_ELECTION_TIMEOUTS * electionTimeoutMs;
    const hasLeader = leaderContact.leader !== null && leaderContact.ageMs < electionTimeoutMs;
    const isComplete = driver.stateAgeMs === Infinity
      ? !hasLeader && appliedIndex >= lastIndex
      : appliedIndex >= Math.min(requestedIndex, hasLeader && !isStalled ? lastIndex : commitIndex);
    if (isComplete && !driver.isRestoring) return;
    if (isStalled) {
      const { identity: { nodeId, clusterId, machineKind }, path: dataPath } = deps.directory;
      const indexes = { appliedIndex, commitIndex, lastIndex };
      const flags = [...storeFlags(machineKind), ...tlsFlagsOf(deps.options)];
      throw incompleteStateError({ nodeId, clusterId, dataPath, flags, ...indexes });
    }
    await sleep(clock, POLL_MS);
  }
}
