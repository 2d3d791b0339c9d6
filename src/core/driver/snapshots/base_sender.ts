/**
 * The sender of a base to a witness: a snapshot file without a state, made here and sent whole.
 *
 * @module
 */
import type { SendBase } from "../../consensus/effects.ts";
import type { InstallSnapshotRequest } from "../../consensus/messages.ts";
import { crc32 } from "../../../base/runtime/checksum.ts";
import { randomHexId } from "../../../base/runtime/runtime.ts";
import { encodeBase } from "../../storage/snapshots/snapshot_format.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { LogTime } from "../log_time.ts";

/** Carries out the effect. */
export function sendBase(
  { to, term, session, base }: SendBase,
  { transport, random, clusterId, logTime, observer }:
    & Pick<DriverOptions, "transport" | "random" | "clusterId" | "observer">
    & { readonly logTime: LogTime },
): void {
  if (!transport.isConnected(to)) return;
  const snapshotId = randomHexId(random);
  // A witness that leads goes on from this time, which must not be before that of the entry. That
  // of the last one is at hand, and has really passed.
  const data = encodeBase({ ...base, snapshotId, clusterId, logTimeMs: logTime.lastEntryMs });
  const request: InstallSnapshotRequest = {
    type: "installSnapshotRequest",
    term,
    session,
    snapshotId,
    lastIncludedIndex: base.lastIncludedIndex,
    lastIncludedTerm: base.lastIncludedTerm,
    totalBytes: data.length,
    offset: 0,
    dataChecksum: crc32(data),
    data,
  };
  observer?.said?.(request, to);
  transport.send(to, request, []);
}
