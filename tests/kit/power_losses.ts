/**
 * Enumerates the outcomes of a power loss: which unsynced directory changes and sectors survive.
 *
 * For a few changes, every subset is tried. For more, only typical subsets are: none, all, one, all
 * but one, a prefix, the second half and every other change.
 */
import type { FileLoss, PowerLoss } from "../../src/tools/simulator/world/power_loss.ts";
import type { CrashDisk } from "./crash_disk.ts";

/** Up to this many changes, every subset is tried. */
const ALL_SETS_MAX = 4;

/** Selects the changes that survive. */
interface Pattern {
  readonly name: string;
  readonly keeps: (at: number) => boolean;
}

/** How many subsets of sectors to try. It does not affect directory changes. */
export type SectorSets = "many" | "few";

export interface PowerLossOutcome {
  /** Describes what survived, for error messages. */
  readonly name: string;
  readonly disk: CrashDisk;
}

interface UnsyncedContent {
  sectors: number;
  /** True if a file has an unsynced size change. */
  hasSizes: boolean;
}

export const LOSE_ALL: PowerLoss = {
  directoryChangeFilter: () => () => false,
  nextFileLoss: () => ({ keepsSector: () => false, survivingSize: (sizes) => sizes[0]! }),
};

/** Yields a fork for each outcome. Does not modify `disk`. */
export function* powerLosses(
  disk: CrashDisk,
  sectorSets: SectorSets,
): Generator<PowerLossOutcome, void> {
  for (const names of patterns(disk.unsyncedNames)) {
    const content = countContent(disk, names);
    const sizes = content.hasSizes ? ["old", "between", "new"] as const : ["new"] as const;
    const isEnd = names.name === "none" || names.name === "all";
    const sets = sectorSets === "many" && isEnd
      ? patterns(content.sectors)
      : fewPatterns(content.sectors);
    for (const sectors of sets) {
      for (const size of sizes) {
        const fork = disk.fork();
        fork.losePower(lossOf({ names, sectors, size }));
        const name = `names kept: ${names.name}, sectors: ${sectors.name}, ${size} size`;
        yield { name, disk: fork };
      }
    }
  }
}

/** Counts the unsynced content of the files that survive under the pattern `names`. */
function countContent(disk: CrashDisk, names: Pattern): UnsyncedContent {
  const content: UnsyncedContent = { sectors: 0, hasSizes: false };
  const file: FileLoss = {
    keepsSector: (isChanged) => {
      if (isChanged) content.sectors += 1;
      return false;
    },
    survivingSize: (sizes) => {
      if (sizes.some((size) => size !== sizes[0])) content.hasSizes = true;
      return sizes[0]!;
    },
  };
  disk.fork().losePower({ directoryChangeFilter: () => counter(names), nextFileLoss: () => file });
  return content;
}

function lossOf({ names, sectors, size }: {
  readonly names: Pattern;
  readonly sectors: Pattern;
  readonly size: "old" | "between" | "new";
}): PowerLoss {
  const keepsNext = counter(sectors);
  const file: FileLoss = {
    keepsSector: (isChanged) => isChanged && keepsNext(),
    survivingSize: (sizes) => {
      const oldest = sizes[0]!;
      const newest = sizes.at(-1)!;
      if (size === "new" || oldest === newest) return newest;
      return size === "old" ? oldest : Math.floor((oldest + newest) / 2);
    },
  };
  return { directoryChangeFilter: () => counter(names), nextFileLoss: () => file };
}

/** Returns a function that applies the pattern to the next change on each call. */
function counter({ keeps }: Pattern): () => boolean {
  let at = 0;
  return () => keeps(at++);
}

function patterns(count: number): Pattern[] {
  if (count <= ALL_SETS_MAX) {
    return Array.from({ length: 2 ** count }, (_, set) => ({
      name: set === 2 ** count - 1 ? "all" : set === 0 ? "none" : `set ${set.toString(2)}`,
      keeps: (at) => (set & (1 << at)) !== 0,
    }));
  }
  const half = Math.floor(count / 2);
  const single = count <= 16
    ? Array.from({ length: count }, (_, one) => one)
    : [0, half, count - 1];
  return [
    { name: "none", keeps: () => false },
    { name: "all", keeps: () => true },
    { name: "the first half", keeps: (at) => at < half },
    { name: "the second half", keeps: (at) => at >= half },
    { name: "every other", keeps: (at) => at % 2 === 0 },
    ...single.map((one) => ({ name: `only ${one}`, keeps: (at: number) => at === one })),
    ...single.map((one) => ({ name: `all but ${one}`, keeps: (at: number) => at !== one })),
    ...single.map((one) => ({ name: `up to ${one}`, keeps: (at: number) => at <= one })),
  ];
}

/** The reduced set of patterns, used for later crashes and partial writes. */
function fewPatterns(count: number): Pattern[] {
  if (count <= 1) return patterns(count);
  const half = Math.ceil(count / 2);
  return [
    { name: "none", keeps: () => false },
    { name: "all", keeps: () => true },
    { name: "the first half", keeps: (at) => at < half },
  ];
}
