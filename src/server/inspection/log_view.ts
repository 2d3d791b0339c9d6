/**
 * A consistent view of the segments of a log, for a reader that takes no lock while a node may be
 * appending, truncating and compacting.
 *
 * A node changes the set of segments in atomic steps, and never reuses a sequence number. The view
 * therefore scans the file names and headers until two consecutive scans agree. The second scan
 * only needs the last headers, because a truncation at an earlier segment removes all later
 * segments.
 *
 * The view keeps the last segments open, so they stay readable even if the node truncates or
 * replaces them. Earlier segments are opened one at a time, because there may be thousands. They
 * contain committed entries, so only compaction can remove them, and the reader then skips them.
 *
 * The last segment may grow while it is read (see log_walk.ts).
 */
import { StorageError } from "../../base/errors.ts";
import { type File, FileError, type Runtime } from "../../base/runtime/runtime.ts";
import type { Index } from "../../base/types.ts";
import {
  type DecodedSegmentHeader,
  readSegmentHeader,
  segmentFirstIndex,
} from "../../core/storage/log/segment.ts";
import { isSameLog, selectSegments } from "../../core/storage/log/segment_verdict.ts";
import { openIfExists } from "../../core/storage/sync_file.ts";
import type { Problem } from "../../core/storage/problem.ts";

const OPEN_SEGMENTS = 32;

/** After this many scans, the view is accepted even if the directory is still changing. */
const SCANS_MAX = 1000;

/** A live segment: it has a valid header and is not obsolete. */
export interface ViewedSegment {
  readonly name: string;
  readonly firstIndex: Index;
  readonly header: DecodedSegmentHeader;
  readonly fileBytes: number;
}

interface BadSegment {
  readonly firstIndex: Index;
  readonly problem: Problem;
}

/** Both lists are in ascending order of index. */
interface ScannedSegments {
  readonly good: readonly ViewedSegment[];
  readonly bad: readonly BadSegment[];
}

export class LogView {
  readonly segments: readonly ViewedSegment[];
  readonly bad: readonly BadSegment[];
  /** The names of the segments that a node would remove at startup. */
  readonly obsolete: readonly string[];
  readonly runtime: Runtime;
  readonly #directory: string;
  readonly #openFiles = new Map<string, File>();

  private constructor(
    runtime: Runtime,
    directory: string,
    { segments, bad, obsolete }: Pick<LogView, "segments" | "bad" | "obsolete">,
  ) {
    this.runtime = runtime;
    this.#directory = directory;
    this.segments = segments;
    this.bad = bad;
    this.obsolete = obsolete;
  }

  /** Throws a FileError if the log directory is missing or unreadable. */
  static async open(runtime: Runtime, dataPath: string): Promise<LogView> {
    const directory = `${dataPath}/log`;
    for (let attempt = 1;; attempt += 1) {
      const first = await scanDirectory(runtime, directory);
      const view = new LogView(runtime, directory, classifySegments(first));
      try {
        const isOpen = await view.#openLastSegments();
        if (isOpen && (attempt >= SCANS_MAX || await view.#isSegmentListUnchanged(first))) {
          return view;
        }
      } catch (error) {
        await view.close();
        throw error;
      }
      await view.close();
    }
  }

  /** For a log that is missing or unreadable. */
  static empty(runtime: Runtime, dataPath: string): LogView {
    return new LogView(runtime, `${dataPath}/log`, { segments: [], bad: [], obsolete: [] });
  }

  /** Returns null if compaction has removed the segment since the view was opened. */
  async openSegment(segment: ViewedSegment): Promise<File | null> {
    const open = this.#openFiles.get(segment.name);
    if (open !== undefined) return open;
    const file = await this.#tryOpen(segment.name);
    if (file === null) return null;
    if (await isSameSegment(file, segment)) return file;
    await file.close();
    throw new StorageError(
      `Cannot read "${file.path}": the running node rewrote its log during the read`,
      { fix: ["try again: this does not mean that the data is damaged"] },
    );
  }

  async closeSegment(segment: ViewedSegment, file: File): Promise<void> {
    if (this.#openFiles.get(segment.name) !== file) await file.close();
  }

  /**
   * True if `segment` was removed or replaced, or a segment at `nextIndex` was created. A successor
   * that is missing from the view is then not a sign of corruption.
   */
  async hasAdvanced(segment: ViewedSegment, nextIndex: Index): Promise<boolean> {
    const names = await this.runtime.files.readDirectory(this.#directory);
    if (names.some((name) => segmentFirstIndex(name) === nextIndex)) return true;
    const file = await this.#tryOpen(segment.name);
    if (file === null) return true;
    return !await isSameSegment(file, segment).finally(() => file.close());
  }

  async close(): Promise<void> {
    const files = [...this.#openFiles.values()];
    this.#openFiles.clear();
    for (const file of files) await file.close();
  }

  /** Returns false if one of the last segments was replaced after the scan. */
  async #openLastSegments(): Promise<boolean> {
    for (const segment of this.segments.slice(-OPEN_SEGMENTS)) {
      const file = await this.#tryOpen(segment.name);
      // The second scan determines whether compaction or truncation removed the segment.
      if (file === null) continue;
      this.#openFiles.set(segment.name, file);
      if (!await isSameSegment(file, segment)) return false;
    }
    return true;
  }

  /** Ignores segments that were compacted at the start or added at the end. */
  async #isSegmentListUnchanged(first: ScannedSegments): Promise<boolean> {
    const names = await this.runtime.files.readDirectory(this.#directory);
    const found = names.map(segmentFirstIndex).filter((index) => index !== null);
    const seen = [...first.good, ...first.bad].map(({ firstIndex }) => firstIndex);
    const last = seen.reduce((most, index) => Math.max(most, index), 0);
    const front = found[0] ?? last;
    const isFound = new Set(found);
    const isSeen = new Set(seen);
    if (seen.some((index) => (index >= front || index === last) && !isFound.has(index))) {
      return false;
    }
    if (found.some((index) => index <= last && !isSeen.has(index))) return false;
    for (const segment of first.good.slice(-2)) {
      const file = await this.#tryOpen(segment.name);
      if (file === null) return false;
      const isSame = await isSameSegment(file, segment);
      await file.close();
      if (!isSame) return false;
    }
    return true;
  }

  #tryOpen(name: string): Promise<File | null> {
    return openIfExists(this.runtime, `${this.#directory}/${name}`);
  }
}

async function isSameSegment(file: File, segment: ViewedSegment): Promise<boolean> {
  const header = await readSegmentHeader(file, segment.firstIndex);
  return "checksum" in header && header.checksum === segment.header.checksum;
}

/** Skips files that disappear during the scan. */
async function scanDirectory(runtime: Runtime, directory: string): Promise<ScannedSegments> {
  const good: ViewedSegment[] = [];
  const bad: BadSegment[] = [];
  for (const name of await runtime.files.readDirectory(directory)) {
    const firstIndex = segmentFirstIndex(name);
    if (firstIndex === null) continue;
    const at = { segment: name, offset: 0, index: firstIndex };
    try {
      const file = await runtime.files.open(`${directory}/${name}`, "read");
      try {
        const fileBytes = await file.size();
        const header = await readSegmentHeader(file, firstIndex);
        if ("checksum" in header) good.push({ name, firstIndex, header, fileBytes });
        else {
          const { kind, offset, fault: message } = header;
          bad.push({ firstIndex, problem: { ...at, offset, kind, message } });
        }
      } finally {
        await file.close();
      }
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      if (error.code === "ENOENT") continue;
      const { code, message } = error;
      bad.push({ firstIndex, problem: { ...at, kind: "unreadable", code, message } });
    }
  }
  return { good, bad };
}

/** Separates the live segments from obsolete segments and from segments of another log. */
function classifySegments(
  { good, bad }: ScannedSegments,
): Pick<LogView, "segments" | "bad" | "obsolete"> {
  const first = good[0];
  if (first === undefined) return { segments: [], bad, obsolete: [] };
  const own = good.filter(({ header }) => isSameLog(header, first.header));
  const foreign = good.filter(({ header }) => !isSameLog(header, first.header));
  const { segments, obsolete } = selectSegments(own);
  const foreignFaults = foreign.map(({ name, firstIndex }): BadSegment => {
    const message = `the segment belongs to a different log than "${first.name}"`;
    const at = { segment: name, offset: 16, index: firstIndex };
    return { firstIndex, problem: { ...at, kind: "foreign_segment", message } };
  });
  const all = [...bad, ...foreignFaults].sort((one, other) => one.firstIndex - other.firstIndex);
  return { segments, bad: all, obsolete: obsolete.map(({ name }) => name) };
}
