/**
 * Sends a _base_ to a witness. A base is a snapshot file that records a log position but contains
 * no data. It is built in memory and sent in one message.
 *
 * @module
 */
import type { SendBase } from "../../consensus/effects.ts";
import type { InstallSnapshotRequest } from "../../consensus/messages.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import { randomHexId } from "../../../base/runtime/runtime.ts";
import { encodeWitnessBase } from "../../storage/snapshots/snapshot_format.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { LogTime } from "../log_time.ts";

/**
 * Sends a witness a base, which is a snapshot without state. Does nothing if it is not connected.
 */
export function sendWitnessBase(
  { to, term, session, base }: SendBase,
  { transport, random, clusterId, logTime, observer }:
    & Pick<DriverOptions, "transport" | "random" | "clusterId" | "observer">
    & { readonly logTime: LogTime },
): void {
  if (!transport.isConnected(to)) return;
  const snapshotId = randomHexId(random);
  // If the witness becomes leader, it continues from this log time. The last entry's time is safe,
  // because it does not precede the base's entry and is not in the future.
  const data = encodeWitnessBase({
    ...base,
    snapshotId,
    clusterId,
    logTimeMs: logTime.lastEntryMs,
  });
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
  observer?.sentMessage?.(request, to);
  transport.send(to, request, []);
}
