/**
 * Records the writes that a cluster acknowledged during a benchmark, and verifies them later. The
 * file gets a `KEY INDEX` line after each acknowledgement. After a crash, every key in the file
 * must still exist with that revision or a later one.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";
import type { AppendFile } from "../../../base/runtime/process.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";

/** Batches the lines of one event loop iteration into one file write. */
export class AcknowledgedRecorder {
  readonly #file: AppendFile;
  readonly #clock: Clock;
  #bufferedLines = "";
  #failure: { readonly error: unknown } | null = null;

  constructor(file: AppendFile, clock: Clock) {
    this.#file = file;
    this.#clock = clock;
  }

  record(key: string, index: number): void {
    if (this.#bufferedLines === "") this.#clock.defer(() => this.#flush());
    this.#bufferedLines += `${key} ${index}\n`;
  }

  /** Throws if any file write failed. */
  close(): void {
    this.#flush();
    this.#file.close();
    if (this.#failure !== null) throw this.#failure.error;
  }

  #flush(): void {
    if (this.#bufferedLines === "") return;
    try {
      this.#file.append(this.#bufferedLines);
    } catch (error) {
      // A deferred flush has no caller to throw to, so save the error for `close()`.
      this.#failure ??= { error };
    }
    this.#bufferedLines = "";
  }
}

/** Returns the highest acknowledged index of each key. An incomplete last line is ignored. */
export function parseAcknowledged(path: string, text: string): Map<string, number> {
  const indexes = new Map<string, number>();
  const lines = text.split("\n");
  lines.pop();
  lines.forEach((line, position) => {
    const [key, index, ...rest] = line.split(" ");
    if (key === undefined || !/^\d+$/.test(index ?? "") || rest.length > 0) {
      throw new UsageError(
        `${path}: invalid line ${position + 1}: expected KEY INDEX, got "${line}"`,
      );
    }
    indexes.set(key, Math.max(indexes.get(key) ?? 0, Number(index)));
  });
  return indexes;
}

export interface LostWrite {
  readonly key: string;
  readonly acknowledgedIndex: number;
  /** The key's current revision, or 0 if the key does not exist. */
  readonly revision: number;
}

/**
 * Returns the keys that a linearizable read finds missing or older than their acknowledged write.
 * `timeoutMs` applies to each read.
 */
export async function findLostWrites(
  keyValue: KeyValueAccess,
  acknowledged: ReadonlyMap<string, number>,
  { inFlight, timeoutMs }: { readonly inFlight: number; readonly timeoutMs: number },
): Promise<LostWrite[]> {
  const lost: LostWrite[] = [];
  const entries = acknowledged.entries();
  const worker = async (): Promise<void> => {
    for (const [key, acknowledgedIndex] of entries) {
      const { revision } = await keyValue.get(key, { timeoutMs });
      if (revision < acknowledgedIndex) lost.push({ key, acknowledgedIndex, revision });
    }
  };
  await Promise.all(Array.from({ length: Math.min(inFlight, acknowledged.size) }, worker));
  return lost.sort((a, b) => a.acknowledgedIndex - b.acknowledgedIndex);
}
