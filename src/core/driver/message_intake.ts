/**
 * Converts frames from peers into messages for the consensus core. The log records or snapshot data
 * in a frame are verified before they are used.
 *
 * @module
 */
import { getUint64 } from "../../base/bytes.ts";
import type { EntriesSlice, InstallSnapshotRequest, Message } from "../consensus/messages.ts";
import { ProtocolError } from "../../base/errors.ts";
import { crc32 } from "../../base/crypto/checksum.ts";
import type { RecordBatch } from "../storage/log/log.ts";
import { recordPayload, verifyRecords } from "../storage/log/record.ts";
import type { Configuration, Index, LogTimeMs } from "../../base/types.ts";
import type { DriverMessage, PeerFrame } from "../transport/peer_codec.ts";
import type { AppendEntriesFrame } from "../transport/peer_hot_codec.ts";
import { decodeConfiguration } from "../../wire/messages/storage_codec.ts";

/**
 * Log records from the leader. The core returns this object as the `source` of an append effect.
 */
export interface ReceivedRecords {
  readonly firstIndex: Index;
  readonly bytes: Uint8Array;
  readonly offsets: readonly number[];
}

/**
 * Verifies the entries or snapshot data in a peer's frame, and converts it to a message for the
 * core.
 *
 * @throws {ProtocolError} If the payload does not match the fields of the message.
 */
export function verifiedMessage(
  frame: Exclude<PeerFrame, DriverMessage>,
): Message {
  if (frame.type === "installSnapshotRequest") return verifiedChunk(frame);
  if (frame.type !== "appendEntriesRequest") return frame;
  const { term, prevLogIndex, prevLogTerm, leaderCommit, readSequence, session } = frame;
  const { provenToken, isNotice } = frame;
  return {
    type: "appendEntriesRequest",
    term,
    prevLogIndex,
    prevLogTerm,
    leaderCommit,
    readSequence,
    session,
    provenToken,
    isNotice,
    entries: frame.entryCount === 0 ? null : verifiedEntries(frame),
  };
}

/** Returns the records from `firstIndex` to the end as a batch, without copying them. */
export function receivedBatch(records: ReceivedRecords, firstIndex: Index): RecordBatch {
  const offset = records.offsets[firstIndex - records.firstIndex]!;
  return {
    firstIndex,
    lastIndex: records.firstIndex + records.offsets.length - 1,
    bytes: offset === 0 ? records.bytes : records.bytes.subarray(offset),
  };
}

export function lastTimestampMs(records: ReceivedRecords): LogTimeMs {
  return getUint64(records.bytes, records.offsets[records.offsets.length - 1]! + 24);
}

function verifiedChunk(request: InstallSnapshotRequest): InstallSnapshotRequest {
  const { data, dataChecksum, offset } = request;
  const checksum = crc32(data);
  if (checksum === dataChecksum) return request;
  throw new ProtocolError(
    `The snapshot chunk at offset ${offset} has checksum ${checksum}: expected ${dataChecksum}`,
  );
}

function verifiedEntries(frame: AppendEntriesFrame): EntriesSlice {
  const bytes = frame.records;
  const verified = verifyRecords(bytes, frame.prevLogIndex + 1);
  const { firstIndex, lastIndex, termRuns, offsets } = verified;
  if (offsets.length !== frame.entryCount) {
    throw new ProtocolError(
      `The message contains ${offsets.length} entries: expected ${frame.entryCount}`,
    );
  }
  const firstTerm = termRuns[0]!.term;
  const lastTerm = termRuns[termRuns.length - 1]!.term;
  if (firstTerm < frame.prevLogTerm || lastTerm > frame.term) {
    throw new ProtocolError(
      `The entries have terms ${firstTerm} to ${lastTerm}: expected ${frame.prevLogTerm} to ` +
        `${frame.term}`,
    );
  }
  const source: ReceivedRecords = { firstIndex, bytes, offsets };
  const configurations = verified.configurationOffsets.map((offset) => ({
    index: getUint64(bytes, offset + 8),
    configuration: receivedConfiguration(recordPayload(bytes, offset)),
  }));
  return { firstIndex, lastIndex, termRuns, configurations, source };
}

function receivedConfiguration(payload: Uint8Array): Configuration {
  try {
    return decodeConfiguration(payload);
  } catch (error) {
    throw new ProtocolError("Cannot decode the configuration entry", { cause: error });
  }
}
