/**
 * Decides which unsynced directory entries and file contents survive a simulated power loss.
 *
 * @module
 */
import type { Prng } from "../prng.ts";

/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512;

/** Decides which unsynced changes survive one power loss. */
export interface PowerLoss {
  /**
   * Returns a function that is called for each of the `count` unsynced directory changes, oldest
   * first. That function returns true if the change survives. A change that depends on a lost
   * change is always lost.
   */
  names(count: number): () => boolean;
  /** Returns the decisions for the next file whose directory entry survived. */
  file(): FileLoss;
}

/** Decides which unsynced changes of one file survive a power loss. */
export interface FileLoss {
  /**
   * True if the new content of a sector survives. Called for every sector of every modified page,
   * oldest change first. `isChanged` is true if the sector differs from its content on disk.
   */
  keepsSector(isChanged: boolean): boolean;
  /**
   * Returns the file size after the power loss. `sizes` holds the durable size, followed by the
   * unsynced sizes that the file has had since.
   */
  size(sizes: readonly number[]): number;
}

/** A power loss in which the surviving changes are chosen at random. */
export class RandomPowerLoss implements PowerLoss {
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Keeps either a prefix of the changes, as a journaling file system does, or a random subset. */
  names(count: number): () => boolean {
    const prng = this.#prng;
    const journal = prng.chance(0.5);
    let journalEnds = prng.range(0, count);
    return () => journal ? journalEnds-- > 0 : prng.chance(0.5);
  }

  /** Each file gets its own probability that a sector survives. */
  file(): FileLoss {
    const prng = this.#prng;
    const keepChance = prng.pick([0, 0.125, 0.5, 0.875, 1]);
    return {
      keepsSector: () => prng.chance(keepChance),
      size: (sizes) => {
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
