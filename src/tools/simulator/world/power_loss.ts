/**
 * Decides which unsynced directory entries and file contents survive a simulated power loss.
 *
 * @module
 */
import type { Prng } from "../prng.ts";

/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512;

export interface PowerLoss {
  /**
   * Returns a function that decides, oldest first, whether each of the `count` unsynced directory
   * changes survives.
   */
  directoryChangeFilter(count: number): () => boolean;
  /** Returns the decisions for the next file whose directory entry survived. */
  nextFileLoss(): FileLoss;
}

export interface FileLoss {
  /**
   * Called for every sector of every modified page, oldest change first. `isChanged` is true if the
   * sector differs from its content on disk.
   */
  keepsSector(isChanged: boolean): boolean;
  /** Chooses the surviving size. `sizes` holds the durable size, followed by the unsynced sizes. */
  survivingSize(sizes: readonly number[]): number;
}

export class RandomPowerLoss implements PowerLoss {
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Keeps either a prefix of the changes, as a journaling file system does, or a random subset. */
  directoryChangeFilter(count: number): () => boolean {
    const prng = this.#prng;
    const journal = prng.chance(0.5);
    let journalEnds = prng.range(0, count);
    return () => journal ? journalEnds-- > 0 : prng.chance(0.5);
  }

  nextFileLoss(): FileLoss {
    const prng = this.#prng;
    const keepChance = prng.pick([0, 0.125, 0.5, 0.875, 1]);
    return {
      keepsSector: () => prng.chance(keepChance),
      survivingSize: (sizes) => {
        if (keepChance === 1) return sizes[sizes.length - 1] as number;
        if (keepChance === 0) return sizes[0] as number;
        const one = prng.pick(sizes);
        const other = prng.pick(sizes);
        if (prng.chance(0.5)) return one;
        const sectors = Math.floor(Math.abs(one - other) / SECTOR_BYTES);
        return Math.min(one, other) + prng.range(0, sectors) * SECTOR_BYTES;
      },
    };
  }
}
