/**
 * The record of what a cluster acknowledged: a line `KEY INDEX` for each write, appended when the
 * answer came. After a crash every key in it must exist, with that revision or a later one.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import type { AppendFile } from "../../../../base/runtime/process.ts";
import type { Clock } from "../../../../base/runtime/runtime.ts";
import type { KeyValueAccess } from "../../cluster_client.ts";

/** Appends acknowledged writes; the lines of one turn of the event loop in one write. */
export class AcknowledgedRecorder {
  readonly #file: AppendFile;
  readonly #clock: Clock;
  #lines = "";
  #failure: { readonly error: unknown } | null = null;

  /** Records into an open file. */
  constructor(file: AppendFile, clock: Clock) {
    this.#file = file;
    this.#clock = clock;
  }

  /** Records one write. */
  record(key: string, index: number): void {
    if (this.#lines === "") this.#clock.defer(() => this.#flush());
    this.#lines += `${key} ${index}\n`;
  }

  /** Writes what is left and closes the file. Throws if some of it could not be written. */
  close(): void {
    this.#flush();
    this.#file.close();
    if (this.#failure !== null) throw this.#failure.error;
  }

  #flush(): void {
    if (this.#lines === "") return;
    try {
      this.#file.append(this.#lines);
    } catch (error) {
      // Nobody waits for a turn of the event loop.
      this.#failure ??= { error };
    }
    this.#lines = "";
  }
}

/**
 * The highest acknowledged index of each key. A last line that was cut off is left out.
 *
 * @param path For messages.
 * @param text The lines.
 */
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

/** A key that does not hold what was acknowledged. */
export interface LostWrite {
  readonly key: string;
  readonly acknowledgedIndex: number;
  /** What it has now; 0 where it does not exist. */
  readonly revision: number;
}

/**
 * Reads every acknowledged key, linearizably, and finds those that are missing or older than what
 * was acknowledged.
 *
 * @param keyValue The cluster.
 * @param acknowledged The highest acknowledged index of each key.
 * @param options How many reads are under way at the same time, and the time for each.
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
