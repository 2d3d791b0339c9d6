/**
 * Retires one node, which permanently stops it. An operator does this to every node on one side of
 * a fork (split brain). It needs no quorum and writes no log entry.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import { RETIRE_BACKUPS_MS } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import type { RetireRequest, RetireResponse } from "../../../wire/messages/client_messages.ts";
import type { NodeBackups } from "../options/node_wiring.ts";
import type { Members } from "./members.ts";
import { removedError } from "./removed_error.ts";
import type { Dependencies } from "../dependencies.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";

interface Deps extends Dependencies<"clock" | "logger" | "directory" | "fail"> {
  readonly members: Members;
  readonly backups: NodeBackups | null;
  /** Adds the retirement to the events of both sides of the fork. */
  readonly record: () => Promise<void>;
}

/**
 * Records the retirement in the data directory and at the backup destination. The node stops after
 * the response is sent.
 */
export async function retireNode(
  deps: Deps,
  { correlationId, clusterId }: RetireRequest,
): Promise<RetireResponse> {
  const { backups, clock, directory, logger, members, fail, record } = deps;
  const { identity } = directory;
  if (clusterId !== identity.clusterId) {
    throw new RefusedError(
      `Cannot retire node ${identity.nodeId}: its cluster is ${identity.clusterId}, ` +
        `expected ${clusterId}`,
      [],
    );
  }
  await members.saveRetired();
  logger.warn("An operator has retired this cluster (marked it as no longer in use)", {
    event: "retired",
    clusterId,
  });
  const [backupFailure] = await Promise.all([
    backups === null ? "" : markBackupsRetired(clock, backups),
    record(),
  ]);
  clock.setTimer(() => fail(removedError(directory)), 0);
  return { type: "retireAnswer", correlationId, backupFailure };
}

/**
 * Returns the failure reason, or "" on success. It has a timeout, because an unresponsive
 * destination must not keep the node running.
 */
async function markBackupsRetired(clock: Clock, backups: NodeBackups): Promise<string> {
  const ending = new AbortController();
  const failure = await Promise.race([
    backups.retire().then(() => "", (error: Error) => error.message),
    pause(RETIRE_BACKUPS_MS, { clock, signal: ending.signal })
      .then(() => `no response within ${RETIRE_BACKUPS_MS} ms`),
  ]);
  ending.abort();
  return failure;
}
