/**
 * The first phase of a graceful stop, which transfers leadership and finishes the accepted
 * requests.
 *
 * @module
 */
import { pause } from "../../base/runtime/pause.ts";
import { callOrigin } from "../../client/proposer.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import type { Dependencies } from "./dependencies.ts";
import type { DriverLoop } from "../../core/driver/driver_loop.ts";
import type { Gateway } from "./gateway.ts";
import type { ClientService } from "./clients/client_service.ts";
import {
  type LeaderRunner,
  type PauseDeadlines,
  TRANSACTION_MS,
} from "./store_services/leader_runner.ts";
import type { LeaderPriorities } from "./leadership/leader_priorities.ts";
import type { AcceptanceWatch } from "./status/acceptance_watch.ts";
import { TaskScope } from "../../base/runtime/task_scope.ts";

interface Deps extends Dependencies<"clock" | "options" | "timing" | "port" | "transport"> {
  readonly clients: ClientService;
  readonly gateways: readonly Gateway[];
  readonly acceptance: AcceptanceWatch;
  readonly priorities: LeaderPriorities;
  readonly calls: LeaderRunner | null;
  readonly leaderRunner: LeaderRunner | null;
  /** Null if the application has not used the node's embedded client. */
  readonly client: RaftClient | null;
  /** The node stops after this time, even if it is still the leader. */
  readonly timeoutMs: number;
}

/** The shares of the timeout after which the leader stops waiting. The rest is for the transfer. */
const TRANSACTIONS_SHARE = 0.8;
const CALLS_SHARE = 0.85;
/** The share after which the node cancels its SQL writes. The rest is for the leader's replies. */
const WRITES_SHARE = 0.9;

/**
 * Cancels the node's pending SQL writes shortly before the timeout of a stop. A write can wait for
 * the leader's write lock for longer than the stop may take. If it is cancelled in time, it fails
 * with a retryable error instead of an unknown outcome.
 *
 * @param signal Aborted when the graceful phase has ended.
 */
export async function cancelWritesBeforeTimeout(
  { clock, client, gateways, timeoutMs }: Deps,
  signal: AbortSignal,
): Promise<void> {
  await pause(WRITES_SHARE * timeoutMs, { clock, signal });
  client?.[callOrigin].writes?.cancel();
  for (const gateway of gateways) gateway.writes?.cancel();
}

/**
 * Ends all commands, and takes a snapshot of a typed state that no other node could reproduce. This
 * precedes the transfer, because a stuck leader would append no hash entry for the last commands.
 *
 * The timeout excludes the snapshot, without which acknowledged results could be lost.
 */
export async function saveSoleState(
  { clock, timeoutMs }: Pick<Deps, "clock" | "timeoutMs">,
  driver: DriverLoop,
): Promise<void> {
  const drained = new AbortController();
  void driver.drain().then(() => drained.abort());
  await pause(timeoutMs, { clock, signal: drained.signal });
  // The snapshot taker logs its failures.
  await driver.snapshotTaker.trigger().catch(() => {});
}

/**
 * Transfers leadership, if this node has it, and waits for the pending requests before a stop.
 * Resolves early if no other voter is connected, because nothing can be committed then. That is
 * common, because an application often stops all its nodes together.
 */
export function handOverAndDrain(deps: Deps, driver: DriverLoop): Promise<void> {
  const { clock, options, timing, transport } = deps;
  const others = driver.consensus.configuration.voters.filter(({ id }) => id !== options.nodeId);
  return new Promise((resolve) => {
    const tasks = new TaskScope(clock);
    const checkVoters = (): void => {
      if (others.some(({ id }) => transport.isConnected(id))) {
        tasks.setTimer(checkVoters, timing.heartbeatMs);
      } else resolve();
    };
    if (others.length > 0) checkVoters();
    drain(deps, driver).then(() => {
      tasks.close();
      resolve();
    });
  });
}

/**
 * The driver keeps serving until the clients of the gateways have disconnected, because they do not
 * retry a rejected request. Other clients are disconnected after the leadership transfer, so that
 * they can find the new leader.
 */
async function drain(deps: Deps, driver: DriverLoop): Promise<void> {
  const { acceptance, calls, client, clients, clock, gateways, timeoutMs } = deps;
  const deadlines: PauseDeadlines = {
    transactionsMs: clock.nowMs() + TRANSACTIONS_SHARE * timeoutMs,
    callsMs: clock.nowMs() + CALLS_SHARE * timeoutMs,
  };
  const transfer = async (): Promise<void> => {
    if (!driver.isLeader) return;
    const target = deps.priorities.bestSuccessor(driver) ?? acceptance.preferredTarget(driver);
    await driver.transferLeadership(target).catch(() => {});
  };
  // An open transaction needs the gateways for its remaining requests.
  const hasCalls = calls !== null && driver.isLeader;
  if (hasCalls) await calls.whilePaused(transfer, deadlines);
  else if (calls !== null) {
    const endMs = Math.min(deadlines.transactionsMs, clock.nowMs() + TRANSACTION_MS);
    for (const gateway of gateways) await gateway.awaitTransactions?.(endMs);
  }
  const gatewaysLeft = Promise.all(gateways.map((gateway) => gateway.drain()));
  const embeddedWrites = client?.[callOrigin].writes;
  await Promise.all([client?.settled(), embeddedWrites?.settled()]);
  if (!hasCalls) await (deps.leaderRunner?.afterPreparing(transfer) ?? transfer());
  const clientsLeft = clients.drain().then((streams) => deps.port.linger(streams));
  await gatewaysLeft;
  // The application may have started more writes during the stop.
  embeddedWrites?.cancel();
  await embeddedWrites?.settled();
  if (calls !== null) await calls.whilePaused(() => calls.close(), deadlines);
  await Promise.all([driver.drain(), clientsLeft]);
}
