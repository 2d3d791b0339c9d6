/**
 * Restores the state machine from the newest snapshot when a node starts.
 *
 * # Renumbering after a restore or recovery
 *
 * A restored or recovered cluster must not reuse the indexes of the old cluster (see `leapFrom`).
 * At its first start, its only node therefore jumps to a higher index, `renumberTo` in the identity
 * file.
 *
 * A log cannot have gaps. The node therefore applies the whole log, writes a snapshot at the new
 * index, and restarts the log after it. This happens at startup because only the application that
 * starts the node has the state machine. The key-value store uses the new index as its latest
 * revision, either in that snapshot or after the upgrade to a format that supports it.
 *
 * Writing the snapshot is the commit point. After a crash before that point, the procedure starts
 * again. After a later crash, the log ends before the snapshot, so startup discards the log as it
 * does for a snapshot from a leader. `renumberTo` is cleared after the snapshot and the new log are
 * both durable.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { memberOf } from "../../consensus/quorum.ts";
import { TAIL_CACHE_BYTES_MAX } from "../../../base/limits.ts";
import type { Logger } from "../../observability/logger.ts";
import { randomHexId, type Runtime } from "../../../base/runtime/runtime.ts";
import type { CommandGate } from "../../state_machine/exactly_once/command_gate.ts";
import type { SnapshotMeta } from "../../storage/snapshots/snapshot_format.ts";
import { discardStaleLog, type RaftStorage, restartLog } from "../../storage/stores.ts";
import { decodeConfiguration } from "../../wire/messages/storage_codec.ts";
import type { AppliedPosition } from "../inbox.ts";
import { Proposals } from "../requests/proposals.ts";
import { TailCache } from "../tail_cache.ts";
import { ApplyLoop, NOTHING_APPLIED } from "./apply_loop.ts";

interface RestoreParts {
  readonly gate: CommandGate;
  readonly logger: Logger;
}

/**
 * Restores the state machine and the deduplication cache, and returns the applied position. Also
 * renumbers the log if the identity file requests it.
 *
 * @throws {BadDataError} If the snapshot is corrupt. Nothing on disk has been changed in that case.
 */
export async function restoreState(
  runtime: Runtime,
  storage: RaftStorage,
  parts: RestoreParts,
): Promise<AppliedPosition> {
  const { directory } = storage;
  const { renumberTo } = directory.identity;
  let position = await readSnapshot(storage, parts);
  if (renumberTo === 0) return position;
  if (isUntouched(storage)) position = await renumber(runtime, storage, { ...parts, position });
  await directory.saveIdentity({ ...directory.identity, renumberTo: 0 });
  return position;
}

/**
 * Restores the newest snapshot, and discards the log if it does not continue from that snapshot. A
 * witness's snapshot (a base) has no state to restore.
 */
async function readSnapshot(
  { log, snapshots }: RaftStorage,
  { gate, logger }: RestoreParts,
): Promise<AppliedPosition> {
  const snapshot = snapshots.latest;
  if (snapshot === null) return NOTHING_APPLIED;
  const { meta } = snapshot;
  if (meta.isBase === true) {
    await discardStaleLog(log, meta);
    return NOTHING_APPLIED;
  }
  await gate.restoreSnapshot(snapshots.state(snapshot), meta.configuration);
  const index = meta.lastIncludedIndex;
  logger.info("Restored the state from a snapshot", {
    event: "state_restored",
    index,
    bytes: snapshot.totalBytes,
  });
  if (await discardStaleLog(log, meta)) {
    logger.warn("Discarded the log because the snapshot replaces it", {
      event: "log_discarded",
      index,
    });
  }
  return positionOf(meta);
}

export function positionOf(meta: SnapshotMeta): AppliedPosition {
  return {
    index: meta.lastIncludedIndex,
    term: meta.lastIncludedTerm,
    logTimeMs: meta.logTimeMs,
    configuration: { index: meta.configurationIndex, configuration: meta.configuration },
    appliedBytes: 0,
    applyMs: 0,
  };
}

/**
 * True if the log still ends where the restore or recovery left it, so renumbering is safe. An
 * older release ignores `renumberTo`. If such a release ran in between, other nodes may have
 * joined.
 */
function isUntouched({ log, directory: { identity } }: RaftStorage): boolean {
  if (log.lastIndex === identity.renumberTo - 1) return true;
  const last = log.recovery.configurations.at(-1);
  if (last === undefined || last.index !== log.lastIndex) return false;
  const configuration = decodeConfiguration(last.payload);
  const { nodeId, instanceId } = identity;
  return configuration.voters.length === 1 &&
    memberOf(configuration, nodeId)?.instanceId === instanceId;
}

async function renumber(
  runtime: Runtime,
  storage: RaftStorage,
  options: RestoreParts & { readonly position: AppliedPosition },
): Promise<AppliedPosition> {
  const { log, snapshots, directory: { identity } } = storage;
  const { index: from, term, logTimeMs, configuration } = await applyAll(runtime, storage, options);
  const index = identity.renumberTo;
  assert(index > from, () => `entry ${from} is to become ${index}`);
  assert(configuration !== null, () => `no configuration was applied up to ${from}`);
  const meta = {
    snapshotId: randomHexId(runtime.random),
    clusterId: identity.clusterId,
    lastIncludedIndex: index,
    lastIncludedTerm: term,
    logTimeMs,
    configurationIndex: index,
    configuration: configuration.configuration,
  };
  options.gate.renumber(index);
  await snapshots.write(meta, options.gate.takeSnapshot());
  await restartLog(log, index);
  options.logger.info("Starting a new cluster: revisions continue from a higher number", {
    event: "revision_continued",
    from,
    index,
  });
  return positionOf(meta);
}

/** Applies the whole log. This node is the only voter, so all its entries count as committed. */
function applyAll(
  { clock }: Runtime,
  { log }: RaftStorage,
  { gate, position }: { readonly gate: CommandGate; readonly position: AppliedPosition },
): Promise<AppliedPosition> {
  return new Promise((resolve, reject) => {
    if (position.index === log.lastIndex) return resolve(position);
    const listener = {
      hashDue: () => {},
      ticked: () => {},
      applied: (reached: AppliedPosition) => reached.index === log.lastIndex && resolve(reached),
      restored: () => {},
      stuck: reject,
      fail: reject,
    };
    const parts = { cache: new TailCache(TAIL_CACHE_BYTES_MAX), proposals: new Proposals() };
    const loop = new ApplyLoop({ clock, log, gate, appliedPosition: position }, listener, parts);
    loop.advance(log.lastIndex);
  });
}
