/**
 * The restoration of a state machine when a node starts, from the newest snapshot.
 *
 * # A cluster that took the place of another one
 *
 * Its only node gives its last entry a new index at its first start; `leapFrom` says why. A log
 * has no gaps, so the entries keep their numbers for as long as they are there: the state as of the
 * last one becomes a snapshot at the new index, and the log begins anew behind it. Only the program
 * that starts the node has the state machine for that. The key-value store takes the new index for
 * its newest revision, in that snapshot or with the format that older builds do not read.
 *
 * That snapshot is the commit point. A crash before it lets all begin again; after it the log ends
 * before the snapshot, and a start empties it as it does for one that came from a leader. The
 * identity says no more that there is something to do once both are durable.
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

/** What is set, and who hears of it. */
interface Restored {
  readonly gate: CommandGate;
  readonly logger: Logger;
}

/**
 * Restores the state machine and the remembered answers, and does what the identity asks for, if
 * anything.
 *
 * @returns Where the state machine stands then.
 * @throws {BadDataError} If the snapshot is damaged: then nothing was changed on disk.
 */
export async function restoreState(
  runtime: Runtime,
  storage: RaftStorage,
  parts: Restored,
): Promise<AppliedPosition> {
  const { directory } = storage;
  const { renumberTo } = directory.identity;
  let position = await readSnapshot(storage, parts);
  if (renumberTo === 0) return position;
  if (isUntouched(storage)) position = await renumber(runtime, storage, { ...parts, position });
  await directory.saveIdentity({ ...directory.identity, renumberTo: 0 });
  return position;
}

/** Restores the newest snapshot but a base, and empties a log that does not go on from it. */
async function readSnapshot(
  { log, snapshots }: RaftStorage,
  { gate, logger }: Restored,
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
  logger.info("Restored the state from a snapshot", { index, bytes: snapshot.totalBytes });
  if (await discardStaleLog(log, meta)) {
    logger.warn("Discarded the log because the snapshot replaces it", { index });
  }
  return positionOf(meta);
}

/** Where a state machine stands that was set to a snapshot. */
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
 * Whether the log still ends with the entry that made this node the only member, or with the backup
 * that was restored. An older build that was started in between knows nothing of new numbers:
 * others may have joined since.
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
  options: Restored & { readonly position: AppliedPosition },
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
    from,
    index,
  });
  return positionOf(meta);
}

/** Applies what is in the log: there is nobody else who could have to agree to it. */
function applyAll(
  { clock }: Runtime,
  { log }: RaftStorage,
  { gate, position }: { readonly gate: CommandGate; readonly position: AppliedPosition },
): Promise<AppliedPosition> {
  return new Promise((resolve, reject) => {
    if (position.index === log.lastIndex) return resolve(position);
    const follower = {
      agreed: () => {},
      ticked: () => {},
      applied: (reached: AppliedPosition) => reached.index === log.lastIndex && resolve(reached),
      restored: () => {},
      stuck: reject,
      fail: reject,
    };
    const parts = { cache: new TailCache(TAIL_CACHE_BYTES_MAX), proposals: new Proposals() };
    const loop = new ApplyLoop({ clock, log, gate, appliedPosition: position }, follower, parts);
    loop.advance(log.lastIndex);
  });
}
