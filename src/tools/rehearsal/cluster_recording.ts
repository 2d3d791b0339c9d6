/**
 * The recording of a running cluster, from the member that has kept the most: a snapshot that it
 * has anyway, and the committed entries behind it. No node takes a snapshot for this.
 *
 * @module
 */
import { Link } from "../../client/connections/link.ts";
import { securedRuntime } from "../../client/connections/secured_runtime.ts";
import { RaftClient } from "../../client/raft_client.ts";
import {
  BadDataError,
  InternalError,
  NotFoundError,
  RefusedError,
  UnreachableError,
} from "../../base/errors.ts";
import { REHEARSAL_READS_MAX, UNANSWERED_MS_MAX } from "../../base/limits.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import { recordHeader, recordPayload, verifyRecords } from "../../core/storage/log/record.ts";
import { SnapshotScanner } from "../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault } from "../../core/storage/snapshots/snapshot_format.ts";
import type { TlsSource } from "../../core/transport/credentials.ts";
import type { Address, MachineVersion } from "../../base/types.ts";
import type {
  ReadEntriesRequest,
  ReadSnapshotRequest,
  RecordingOpenedAnswer,
} from "../../core/wire/messages/client_messages.ts";
import { RECORDING_PROTOCOL } from "../../core/wire/messages/hello.ts";
import { type RecordedSnapshot, Recording } from "./recording.ts";
import { isOfWitness } from "../../core/wire/messages/node_status.ts";

/** How a rehearsal reaches a cluster: as a `RaftClient` does. */
export interface RehearsedCluster {
  /** Some nodes; the others are found. */
  readonly endpoints: readonly Address[];
  /** The name of the cluster, where nodes of several share a port. */
  readonly clusterName?: string;
  /** Whether a cluster with another name is refused. */
  readonly isNameRequired?: boolean;
  /** A certificate that may save a backup; plain unless given. */
  readonly tls?: TlsSource | undefined;
  /** The time to find the nodes, in milliseconds; 5,000 unless given. */
  readonly timeoutMs?: number;
}

/** A node that has opened what it keeps. */
interface Source extends RecordingOpenedAnswer {
  readonly link: Link;
  readonly address: Address;
  /** When it said so, by the clock of the wall here. */
  readonly wallMs: number;
}

const FIND_MS_DEFAULT = 5_000;

/**
 * Reads it, for machines whose oldest version is this one.
 *
 * @throws {RaftError} If no node answers, none is new enough, or it is not allowed.
 */
export async function recordCluster(
  runtime: Runtime,
  cluster: RehearsedCluster,
  version: MachineVersion,
): Promise<Recording> {
  for (let count = 1;; count += 1) {
    const sources = await openAll(runtime, cluster, version);
    const size = ({ firstIndex, lastIndex }: Source): number => lastIndex - firstIndex;
    try {
      return await download(sources.reduce((best, one) => size(one) > size(best) ? one : best));
    } catch (error) {
      // The node has forgotten the entries meanwhile.
      if (!(error instanceof NotFoundError) || count === REHEARSAL_READS_MAX) throw error;
    } finally {
      for (const { link } of sources) link.close();
    }
  }
}

/** Every member that can be read from: at least one. */
async function openAll(
  runtime: Runtime,
  { timeoutMs = FIND_MS_DEFAULT, tls, ...where }: RehearsedCluster,
  version: MachineVersion,
): Promise<Source[]> {
  const client = new RaftClient(runtime, { ...where, ...(tls && { tls }) });
  const nodes = await client.statusOfAll({ timeoutMs }).finally(() => client.close());
  const dialing = securedRuntime(runtime, tls);
  const tries = await Promise.allSettled(nodes.flatMap(({ address, status }) => {
    if (status === null || isOfWitness(status)) return [];
    const { clusterId, clusterName } = status;
    const link = new Link(dialing, { address, clusterId, clusterName });
    return open(link, { address, version, timeoutMs }).then(
      (opened): Source => ({ ...opened, link, address, wallMs: runtime.clock.wallMs() }),
      (error) => {
        link.close();
        throw error;
      },
    );
  }));
  const sources = tries.flatMap((one) => one.status === "fulfilled" ? [one.value] : []);
  if (sources.length > 0) return sources;
  const errors = tries.flatMap((one) => one.status === "rejected" ? [one.reason] : []);
  // That one node is too old says less than why a newer one did not serve.
  throw errors.find((error) => !(error instanceof RefusedError)) ?? errors[0] ??
    nodes.find(({ error }) => error !== null)?.error ??
    new UnreachableError(`No node responded at ${where.endpoints.join(", ")}`);
}

async function open(
  link: Link,
  { address, version, timeoutMs }: { address: Address; version: MachineVersion; timeoutMs: number },
): Promise<RecordingOpenedAnswer> {
  // A request that a node does not know would end the connection without a word.
  await link.ask({ type: "status", requestId: 0 }, { timeoutMs, connectTimeoutMs: timeoutMs });
  if (link.protocol < RECORDING_PROTOCOL) {
    throw new RefusedError(
      "Cannot read log entries from the cluster: its nodes run an older release that does not " +
        "support this",
      [`${address} uses protocol ${link.protocol}, but rehearsal needs ${RECORDING_PROTOCOL}`],
      {
        fix: [
          "rehearse with a node's data directory (the node can keep running), or with a backup",
        ],
      },
    );
  }
  const answer = await link.ask({ type: "openRecording", requestId: 0, version }, { timeoutMs });
  if (answer.type === "recordingOpened") return answer;
  throw new InternalError(`Unexpected response "${answer.type}"`, "no");
}

/** The entries come first: the node holds the snapshot open, and may forget them. */
async function download(source: Source): Promise<Recording> {
  const { nodeId, address, firstIndex, lastIndex, snapshotBytes } = source;
  const recording = new Recording(`node ${nodeId} at ${address}`, firstIndex - 1);
  recording.birthWallMs = source.wallMs - source.logTimeMs;
  while (recording.lastIndex < lastIndex && !recording.isCut) {
    const index = recording.lastIndex + 1;
    const bytes = await read(source, { type: "readEntries", requestId: 0, index });
    for (const offset of verifyRecords(bytes, index).offsets) {
      if (!recording.add(recordHeader(bytes, offset), recordPayload(bytes, offset))) break;
    }
  }
  if (snapshotBytes > 0) recording.snapshot = await downloadSnapshot(source);
  return recording;
}

async function downloadSnapshot(source: Source): Promise<RecordedSnapshot> {
  const scanner = new SnapshotScanner();
  const chunks: Uint8Array[] = [];
  try {
    for (let offset = 0; offset < source.snapshotBytes;) {
      const bytes = await read(source, { type: "readSnapshot", requestId: 0, offset });
      chunks.push(...scanner.push(bytes.slice()));
      offset += bytes.length;
    }
    if (scanner.isComplete) return { meta: scanner.meta!, chunks };
    throw new SnapshotFault(scanner.verifiedBytes, "the trailer is missing");
  } catch (cause) {
    if (!(cause instanceof SnapshotFault)) throw cause;
    throw new BadDataError(
      `Cannot use the snapshot of ${source.address}, at offset ${cause.offset}: ${cause.message}`,
      ["check the disk of that node"],
      { cause },
    );
  }
}

async function read(
  { link }: Source,
  request: ReadEntriesRequest | ReadSnapshotRequest,
): Promise<Uint8Array> {
  const answer = await link.ask(request, { timeoutMs: UNANSWERED_MS_MAX });
  if ("data" in answer && answer.data.length > 0) return answer.data;
  throw new InternalError(`The response "${answer.type}" contains no data`, "no");
}
