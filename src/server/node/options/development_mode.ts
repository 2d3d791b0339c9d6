/**
 * The rules of a development server (`dev: true`): a single node whose state machine code may be
 * edited between restarts.
 *
 * A restart normally replays the log, and edited code could give old commands other results. A
 * development server therefore takes a snapshot when it stops, which leaves nothing to replay.
 *
 * In a cluster, each member would switch to the new code at a different entry, and their states
 * would diverge. A development server therefore refuses other members, and a marker file keeps its
 * directory from being used by an ordinary node.
 *
 * @module
 */
import { InvalidRequestError, RefusedError } from "../../../base/errors.ts";
import { STOP_TIMEOUT_MS } from "../../../base/limits.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import type { Clock, FileSystem, Runtime } from "../../../base/runtime/runtime.ts";
import type { MemberChange } from "../../../base/types.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import {
  createMarkerFile,
  unexpectedEntries,
} from "../../../core/storage/directory/directory_steps.ts";
import { eraseNodeData } from "../../../core/storage/directory/erase_directory.ts";
import {
  DEVELOPMENT_MARK,
  hasDevelopmentMark,
  listDataFiles,
} from "../../../core/storage/directory/own_files.ts";
import { readIdentityIfIntact } from "../../repair/quarantine.ts";
import {
  DEVELOPMENT_DATA_FIX,
  NO_MEMBERS_FIX,
  OWN_DIRECTORY_FIX,
} from "../advice/development_advice.ts";
import type { NodeOptions } from "./node_options.ts";

const APPLIED_CHECK_MS = 5;

/** Deletes the state of a development server. Does nothing to any other directory. */
export async function resetDevelopmentDirectory(runtime: Runtime, path: string): Promise<void> {
  const { files } = runtime;
  if (!await hasDevelopmentMark(files, path)) return;
  // A user's empty file could have the marker's name, so a log or an identity must exist too. One
  // of them suffices, so that damaged data can be reset.
  const hasLog = (await listDataFiles(files, `${path}/log`)).length > 0;
  const hasNodeData = hasLog || await readIdentityIfIntact(runtime, path) !== null;
  if (hasNodeData) await eraseNodeData(files, path);
}

/**
 * Marks a data directory as that of a development server. Throws if it has other data, or if the
 * options name other nodes. Call this before the directory is opened. If the node wrote its data
 * first and then crashed, the directory would lack the marker, and the next start would refuse it.
 */
export async function markDevelopmentDirectory(
  files: FileSystem,
  { dataPath, formation, witness }: NodeOptions,
): Promise<void> {
  // The list of peers includes this node. A witness has no state machine, so it cannot run alone.
  const hasPeers = formation.kind === "peers" && formation.peers.length > 1;
  if (hasPeers || formation.kind === "join" || witness === true) {
    throw new InvalidRequestError("Cannot run a development server together with other nodes", {
      fix: NO_MEMBERS_FIX,
    });
  }
  await files.makeDirectory(dataPath);
  if (await hasDevelopmentMark(files, dataPath)) return;
  const others = await unexpectedEntries(files, dataPath, await files.readDirectory(dataPath));
  if (others.length > 0) {
    throw new RefusedError(
      `Cannot use "${dataPath}" for a development server`,
      ["the directory is not empty, and no development server created it"],
      { fix: OWN_DIRECTORY_FIX },
    );
  }
  await createMarkerFile(files, dataPath, DEVELOPMENT_MARK);
}

export async function refuseDevelopmentDirectory(files: FileSystem, path: string): Promise<void> {
  if (!await hasDevelopmentMark(files, path)) return;
  throw new RefusedError(
    `Cannot use "${path}" outside development mode`,
    ["a development server created it, so its log may hold commands for several edits of the code"],
    { fix: DEVELOPMENT_DATA_FIX },
  );
}

export function refuseNewMembers(changes: readonly MemberChange[]): void {
  // A single node updates its own address in this way, for example after a start on another port.
  if (changes.every(({ action }) => action === "setAddress")) return;
  throw new RefusedError("Cannot change the members of a development server", [], {
    fix: NO_MEMBERS_FIX,
  });
}

/**
 * Waits until the whole log is applied, and takes a snapshot. Call this when the node stops.
 *
 * It never rejects, because a missing snapshot loses no data. The next start then replays the
 * recent commands, and checks that they write the same values.
 */
export async function takeLastSnapshot(clock: Clock, driver: DriverLoop): Promise<void> {
  const { consensus, gate, proposals, snapshotTaker } = driver;
  // Reject new commands, including those of the state machine's own timers and effects. Otherwise
  // they could follow the snapshot in the log.
  void driver.drain();
  const endMs = clock.nowMs() + STOP_TIMEOUT_MS;
  while (!proposals.isEmpty || driver.readableIndex < consensus.lastIndex) {
    // A node that cannot apply its log must still stop, so it goes without the snapshot.
    if (clock.nowMs() >= endMs) return;
    await sleep(clock, APPLIED_CHECK_MS);
  }
  // Timers whose input the current code rejected get another try with the edited code.
  gate.store.handlers?.edits.unblockTimers();
  // The snapshot taker logs its failures.
  await snapshotTaker.takeAnother().catch(() => {});
}
