/**
 * Verifies a data directory without taking its lock, so a node may be running on it.
 *
 * It reads the log first, then the snapshots, then the hard state. This order keeps the
 * cross-checks valid, because a node persists a term before any entry of that term, and a snapshot
 * before it discards the entries that the snapshot covers.
 */
import { isZero } from "../../base/bytes.ts";
import { BadDataError } from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import { type File, FileError, type LockHolder, type Runtime } from "../../base/runtime/runtime.ts";
import type { Configuration } from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import { foreignInstance } from "../../core/storage/directory/log_owner.ts";
import type { HardState } from "../../core/storage/directory/hard_state_store.ts";
import {
  decodeUnitHeader,
  SEAL_BYTES,
  segmentSeed,
  UNIT_HEADER_BYTES,
  unitBodyFault,
  unitBytes,
  UnitKind,
} from "../../core/storage/log/unit.ts";
import { readSnapshotState } from "../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault } from "../../core/storage/snapshots/snapshot_format.ts";
import { NewerFormatError } from "../../core/storage/storage_errors.ts";
import { describeLogGap, describeStaleTerm } from "../../core/storage/stores.ts";
import { openIfExists } from "../../core/storage/sync_file.ts";
import {
  directoryLockHolder,
  findSnapshots,
  type FoundSnapshot,
  newestSnapshot,
  readDirectoryIdentity,
  readHardStateCopies,
} from "./directory_contents.ts";
import { type LogSummary, summarizeLog } from "./log_summary.ts";
import { LogView, type ViewedSegment } from "./log_view.ts";
import type { Problem, ProblemKind } from "../../core/storage/problem.ts";

/** Problems that make a file unusable. Entries that seem to be missing may be in such a file. */
const HIDING_ENTRIES: ReadonlySet<ProblemKind> = new Set<ProblemKind>([
  "bad_snapshot",
  "bad_segment_header",
  "newer_format",
  "unreadable",
]);

export interface DirectoryReport {
  /** Null if the identity file cannot be read. */
  readonly identity: Identity | null;
  /** Null if neither copy can be read. */
  readonly hardState: HardState | null;
  readonly log: LogSummary;
  readonly snapshots: readonly FoundSnapshot[];
  /** The holder of the directory lock after all files were read. */
  readonly holder: LockHolder | null;
  /**
   * True if the log ends with an unacknowledged, incomplete write. Always false while a node is
   * running, because the write may be in progress.
   */
  readonly tornTail: boolean;
  readonly problems: readonly Problem[];
}

export interface VerifyOptions {
  /** True to also verify snapshot contents, individual records and seals. */
  readonly isThorough: boolean;
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/**
 * Checks the files of a data directory, and returns a report with the problems that it finds.
 * Throws a FileError if the directory itself cannot be read.
 */
export async function verifyDirectory(
  runtime: Runtime,
  path: string,
  options: VerifyOptions,
): Promise<DirectoryReport> {
  return await new DirectoryVerifier(runtime, path, options).verify();
}

class DirectoryVerifier {
  readonly #runtime: Runtime;
  readonly #path: string;
  readonly #options: VerifyOptions;
  readonly #problems: Problem[] = [];
  #identity: Identity | null = null;
  #totalBytes = 0;
  #doneBytes = 0;

  constructor(runtime: Runtime, path: string, options: VerifyOptions) {
    this.#runtime = runtime;
    this.#path = path;
    this.#options = options;
  }

  async verify(): Promise<DirectoryReport> {
    this.#identity = await this.#readOrAddProblem(
      { segment: "identity", offset: 0, kind: "bad_identity" },
      () => readDirectoryIdentity(this.#runtime, this.#path),
    );
    const log = await this.#readLog();
    const snapshots = await this.#readSnapshots();
    const hardState = await this.#readHardState();
    const meta = newestSnapshot(snapshots)?.meta ?? null;
    const first = log.segments[0]?.name ?? "log";
    // An unusable snapshot or segment causes a gap, but is already reported.
    const isComplete = this.#problems.every(({ kind }) => !HIDING_ENTRIES.has(kind));
    const gap = describeLogGap(log, meta);
    if (isComplete && log.segments.length > 0 && gap !== null) {
      const range = { index: (meta?.lastIncludedIndex ?? 0) + 1, lastIndex: log.firstIndex - 1 };
      const message = `the log ${gap}`;
      this.#addProblem({ segment: first, offset: 0, ...range, kind: "missing_entries", message });
    }
    if (log.segments.length > 0) this.#checkConfigurations(log, meta?.configuration ?? null);
    const stale = hardState === null ? null : describeStaleTerm(hardState, log, meta);
    if (stale !== null) {
      this.#addProblem({
        segment: "hard_state",
        offset: 0,
        kind: "stale_hard_state",
        message: stale,
      });
    }
    const holder = await this.#readOrAddProblem(
      { segment: "lock", offset: 0, kind: "unreadable" },
      () => directoryLockHolder(this.#runtime, this.#path),
    );
    const tornTail = log.tail.state === "torn" && holder === null;
    const problems = this.#problems;
    return { identity: this.#identity, hardState, log, snapshots, holder, tornTail, problems };
  }

  async #readLog(): Promise<LogSummary> {
    for (const { fileBytes } of await findSnapshots(this.#runtime, this.#path)) {
      this.#totalBytes += fileBytes;
    }
    const view = await this.#openLog();
    try {
      const log = await summarizeLog(view, {
        checksRecords: this.#options.isThorough,
        onProgress: (done, total) => {
          this.#doneBytes = done;
          this.#options.onProgress?.(done, this.#totalBytes + total);
        },
      });
      const logBytes = log.segments.reduce((sum, { fileBytes }) => sum + fileBytes, 0);
      this.#doneBytes = logBytes;
      this.#totalBytes += logBytes;
      this.#problems.push(...log.problems);
      if (this.#options.isThorough) this.#problems.push(...await paddingProblems(view, log));
      const isRead = this.#problems.every(({ segment }) => segment !== "log");
      if (isRead && view.segments.length === 0 && view.bad.length === 0) {
        const message = "the log is missing: there is no segment file";
        this.#addProblem({ segment: "log", offset: 0, kind: "missing_file", message });
      }
      return log;
    } finally {
      await view.close();
    }
  }

  async #readSnapshots(): Promise<FoundSnapshot[]> {
    const found = await findSnapshots(this.#runtime, this.#path);
    for (const { fileName, error, snapshot } of found) {
      const at = { segment: `snapshots/${fileName}`, offset: 0, kind: "bad_snapshot" } as const;
      if (error !== null) this.#addError(at, error);
      if (snapshot === null) continue;
      const { clusterId } = snapshot.meta;
      const identity = this.#identity;
      // During a recovery, the snapshot may already belong to the new cluster.
      const own = [identity?.clusterId, identity?.recovery?.clusterId];
      if (identity !== null && !own.includes(clusterId)) {
        const message = `it belongs to cluster ${clusterId}, but the directory belongs to ` +
          `${identity.clusterId || "none"}`;
        this.#addProblem({ ...at, kind: "foreign_snapshot", message });
      }
      if (this.#options.isThorough) await this.#readSnapshot(fileName, snapshot.totalBytes);
    }
    return found;
  }

  async #readHardState(): Promise<HardState | null> {
    const at = { segment: "hard_state", offset: 0, kind: "bad_hard_state" } as const;
    const reading = await this.#readOrAddProblem(
      at,
      () => readHardStateCopies(this.#runtime, this.#path),
    );
    if (reading === null) return null;
    const isHarmless = reading.newest !== null;
    for (const { name, position, found, strayByteOffset } of reading.copies) {
      if (typeof found === "string") {
        const outcome = isHarmless
          ? "the other copy is intact, and replaces it when the node starts"
          : "the other copy is also damaged";
        const message = `copy ${name} is damaged: ${found}; ${outcome}`;
        this.#addProblem({ ...at, offset: position, isHarmless, message });
      }
      if (strayByteOffset === null) continue;
      const message = `there are unexpected non-zero bytes after copy ${name}`;
      this.#addProblem({
        ...at,
        offset: strayByteOffset,
        kind: "stray_bytes",
        isHarmless,
        message,
      });
    }
    return reading.newest?.state ?? null;
  }

  #checkConfigurations(
    { configurations, segments, lastIndex }: LogSummary,
    inSnapshot: Configuration | null,
  ): void {
    const identity = this.#identity;
    // The configuration may be in a corrupt file.
    const isIntact = this.#problems.every(({ isHarmless }) => isHarmless === true);
    if (identity === null || !isIntact) return;
    const all = configurations.map(({ configuration }) => configuration);
    if (inSnapshot !== null) all.unshift(inSnapshot);
    const at = { segment: segments[0]!.name, offset: 0 };
    const { nodeId, instanceId, born } = identity;
    if (born && all.length === 0) {
      const message = "the node was a cluster member, but neither its log nor its snapshot " +
        "contains a membership configuration";
      this.#addProblem({ ...at, index: lastIndex + 1, kind: "missing_configuration", message });
    }
    const foreign = foreignInstance(identity, all);
    if (foreign === null) return;
    const message = "the log or the snapshots come from another data directory: they record " +
      `directory id ${foreign} for node ${nodeId}, but this directory has id ${instanceId}`;
    this.#addProblem({ ...at, kind: "foreign_log", message });
  }

  async #openLog(): Promise<LogView> {
    try {
      return await LogView.open(this.#runtime, this.#path);
    } catch (error) {
      // `#readLog` reports a missing log directory as a log without segments.
      if (!(error instanceof FileError)) throw error;
      if (error.code !== "ENOENT") {
        this.#addError({ segment: "log", offset: 0, kind: "unreadable" }, error);
      }
      return LogView.empty(this.#runtime, this.#path);
    }
  }

  async #readSnapshot(fileName: string, totalBytes: number): Promise<void> {
    const segment = `snapshots/${fileName}`;
    const at = { segment, offset: 0, kind: "bad_snapshot" } as const;
    await this.#readOrAddProblem(at, async () => {
      const file = await openIfExists(this.#runtime, `${this.#path}/${segment}`);
      if (file === null) return;
      try {
        for await (const chunk of readSnapshotState(file, totalBytes)) {
          this.#doneBytes += chunk.length;
          this.#options.onProgress?.(Math.min(this.#doneBytes, this.#totalBytes), this.#totalBytes);
        }
      } finally {
        await file.close();
      }
    });
  }

  /** Records a problem and returns null if `read` fails with a file error or corrupt data. */
  async #readOrAddProblem<Result>(
    at: Omit<Problem, "message">,
    read: () => Promise<Result>,
  ): Promise<Result | null> {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      this.#addError(at, error);
      return null;
    }
  }

  #addError(at: Omit<Problem, "message">, error: Error): void {
    const { message, cause } = error;
    const file = unwrapFileError(error);
    const offset = cause instanceof SnapshotFault ? cause.offset : at.offset;
    if (file !== null) {
      const { code, message } = file;
      if (code === "ENOENT") this.#addProblem({ ...at, kind: "missing_file", message });
      else this.#addProblem({ ...at, kind: "unreadable", code, message });
    } else if (error instanceof BadDataError) {
      const kind = error instanceof NewerFormatError ? "newer_format" : at.kind;
      this.#addProblem({ ...at, offset, kind, message });
    } else throw error;
  }

  #addProblem(problem: Problem): void {
    this.#problems.push(problem);
  }
}

function unwrapFileError(error: Error): FileError | null {
  if (error instanceof FileError) return error;
  return error.cause instanceof FileError ? error.cause : null;
}

const WINDOW_BYTES = 256 * 1024;

/** A seal is read several times, because a node may be writing it. */
const SEAL_READS = 3;
const READ_PAUSE_MS = 10;

/** A closed segment whose data before the seal is valid. */
interface ClosedSegment {
  readonly view: LogView;
  readonly segment: ViewedSegment;
  readonly file: File;
  readonly usedBytes: number;
  /** True if a crash may have interrupted the seal, in which case a node rewrites it at startup. */
  readonly isSealedAgain: boolean;
}

type Fault = Pick<Problem, "offset" | "kind" | "message">;

/**
 * Checks the seal and the zeros after the last write unit of each closed segment. Problems there
 * are harmless, because the next segment proves that this segment is complete.
 */
async function paddingProblems(view: LogView, log: LogSummary): Promise<Problem[]> {
  const isBad = new Set(log.problems.map(({ segment }) => segment));
  const last = log.segments.at(-1);
  const isLastEmpty = last !== undefined && last.lastIndex < last.firstIndex;
  const closed = log.segments.slice(0, -1);
  const problems: Problem[] = [];
  for (const [at, { name, usedBytes }] of closed.entries()) {
    const segment = view.segments.find((one) => one.name === name);
    if (isBad.has(name) || segment === undefined) continue;
    const file = await view.openSegment(segment);
    // The segment was compacted after the view was opened.
    if (file === null) continue;
    try {
      const isSealedAgain = isLastEmpty && at === closed.length - 1;
      const fault = await paddingFault({ view, segment, file, usedBytes, isSealedAgain });
      if (fault !== null) problems.push({ segment: name, ...fault, isHarmless: true });
    } finally {
      await view.closeSegment(segment, file);
    }
  }
  return problems;
}

async function paddingFault(closed: ClosedSegment): Promise<Fault | null> {
  const { view, segment, file, usedBytes, isSealedAgain } = closed;
  for (let attempt = 1; !isSealedAgain; attempt += 1) {
    const fault = await sealFault(closed);
    if (fault === null) break;
    const message = `the seal (end marker) of the segment is damaged: ${fault}; the next ` +
      "segment confirms that no entry is missing";
    if (attempt === SEAL_READS) return { offset: usedBytes, kind: "bad_seal", message };
    await sleep(view.runtime.clock, READ_PAUSE_MS);
  }
  const stray = await firstNonZero(file, usedBytes + SEAL_BYTES);
  if (stray !== null) {
    const message = "there are unexpected non-zero bytes after the seal (end marker)";
    return { offset: stray, kind: "stray_bytes", message };
  }
  const { segmentBytes } = segment.header;
  const fileBytes = await file.size();
  if (fileBytes >= segmentBytes) return null;
  const message = `the file is truncated at ${fileBytes} of ${segmentBytes} bytes, but all its ` +
    "entries are intact";
  return { offset: fileBytes, kind: "bad_seal", message };
}

/** A blank seal is allowed, because a node seals a segment only after it has created the next. */
async function sealFault({ segment, file, usedBytes }: ClosedSegment): Promise<string | null> {
  const { logId, firstIndex } = segment.header;
  const bytes = new Uint8Array(SEAL_BYTES);
  const count = await file.read(bytes, usedBytes);
  if (count < SEAL_BYTES) return `the file ends at offset ${usedBytes + count}`;
  const seed = segmentSeed(logId, firstIndex);
  const header = decodeUnitHeader(bytes, 0, { seed, position: usedBytes });
  if (header === "blank") {
    return isZero(bytes, UNIT_HEADER_BYTES, SEAL_BYTES) ? null : "it has no header";
  }
  if (header === "bad") return "its header is damaged";
  if (header.kind !== UnitKind.seal || unitBytes(header) !== SEAL_BYTES) {
    return "another kind of write unit is in its position";
  }
  return unitBodyFault(bytes, header);
}

async function firstNonZero(file: File, start: number): Promise<number | null> {
  const rest = Math.max(0, await file.size() - start);
  const window = new Uint8Array(Math.min(WINDOW_BYTES, rest + 1));
  for (let at = start;;) {
    const count = await file.read(window, at);
    for (let i = 0; i < count; i += 1) {
      if (window[i] !== 0) return at + i;
    }
    if (count < window.length) return null;
    at += count;
  }
}
