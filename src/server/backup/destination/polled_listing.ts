/**
 * Keeps a listing of a cluster's files current, at a cost that does not grow with their number. S3
 * bills each page of a listing, and a year of hourly backups fills 18 pages.
 *
 * Every writer continues the numbers that it finds at the destination, so the names of new files
 * are predictable. A poll lists only the ranges in which a new backup, membership record or marker
 * can appear. If a backup has disappeared from them, it lists everything, because the destination
 * may have been emptied or unmounted. Other changes to older files appear with the next full
 * listing. A restore never uses this module.
 *
 * @module
 */
import type { Clock } from "../../../base/runtime/runtime.ts";
import { clusterFilePrefix, paddedNumber, parseBackupName } from "./backup_names.ts";
import type { DestinationIo, StoredFile } from "./destination.ts";
import { parseRecordName } from "./membership_record.ts";

/** The number of files that S3 lists in one request. */
const PAGE_FILES = 1_000;
/** Up to this size, a full listing needs no more requests than a partial one. */
const SMALL_LISTING_FILES = 2 * PAGE_FILES;
/** A full listing is repeated after this time for each of its pages. */
const REUSE_MS_PER_PAGE = 60_000;
/** How far a number can be from the highest known one, because several writers can overlap. */
const NUMBERS_MARGIN = 20;

/** The names that sort after `after`, and the names that start with one of `prefixes`. */
interface NameRanges {
  readonly after: string;
  readonly prefixes: readonly string[];
}

interface KnownListing {
  readonly files: readonly StoredFile[];
  readonly ranges: NameRanges;
  readonly expiresAtMs: number;
}

export class PolledListing {
  readonly #prefix: string;
  readonly #clock: Clock;
  #known: KnownListing | null = null;

  constructor(clusterName: string, clock: Clock) {
    this.#prefix = clusterFilePrefix(clusterName);
    this.#clock = clock;
  }

  /** Returns all files of the cluster name, in no particular order. */
  async list(io: DestinationIo): Promise<readonly StoredFile[]> {
    const known = this.#known;
    if (known !== null && this.#clock.nowMs() < known.expiresAtMs) {
      const files = await this.#refresh(io, known);
      if (files === known.files) return files;
      if (files !== null) return this.#remember(files, known.expiresAtMs);
    }
    const files = await io.list(this.#prefix);
    const reuseMs = Math.ceil(files.length / PAGE_FILES) * REUSE_MS_PER_PAGE;
    return this.#remember(files, this.#clock.nowMs() + reuseMs);
  }

  /** Makes the next call list everything. */
  forget(): void {
    this.#known = null;
  }

  #remember(files: readonly StoredFile[], expiresAtMs: number): readonly StoredFile[] {
    const isSmall = files.length <= SMALL_LISTING_FILES;
    this.#known = isSmall
      ? null
      : { files, ranges: activeRanges(this.#prefix, files), expiresAtMs };
    return files;
  }

  /**
   * Lists only the ranges again. Returns `files` itself if nothing has changed, and null if a backup
   * has disappeared.
   */
  async #refresh(
    io: DestinationIo,
    { files, ranges }: KnownListing,
  ): Promise<readonly StoredFile[] | null> {
    const { after, prefixes } = ranges;
    const isInRanges = ({ name }: StoredFile): boolean =>
      name > after || prefixes.some((prefix) => name.startsWith(prefix));
    const listings = [await io.list(this.#prefix, after)];
    for (const prefix of prefixes) listings.push(await io.list(prefix));
    // The listings can overlap, and can have further files.
    const current = new Map(listings.flat().filter(isInRanges).map((file) => [file.name, file]));
    const before = files.filter(isInRanges);
    if (before.some(({ name }) => !current.has(name) && parseBackupName(name))) return null;
    const isUnchanged = before.length === current.size &&
      before.every(({ name, bytes }) => current.get(name)?.bytes === bytes);
    return isUnchanged
      ? files
      : [...files.filter((file) => !isInRanges(file)), ...current.values()];
  }
}

/** Returns the ranges in which new files appear. Usually `prefixes` has one element. */
function activeRanges(clusterPrefix: string, files: readonly StoredFile[]): NameRanges {
  const backups = files.flatMap(({ name }) => parseBackupName(name) ?? []);
  const records = files.flatMap(({ name }) => parseRecordName(name) ?? []);
  const lastNumber = backups.reduce((last, { number }) => Math.max(last, number), 0);
  const lastSequence = records.reduce((last, { sequence }) => Math.max(last, sequence), 0);
  // A number with one more digit sorts before its predecessor.
  const after = numbersAround(lastNumber).reduce((first, one) => one < first ? one : first);
  // Without its last two digits, a prefix covers a hundred numbers, which fit into one page.
  const recordPrefixes = numbersAround(lastSequence).map((digits) => digits.slice(0, -2));
  // The name of a cluster's marker starts with its id.
  const clusterIds = [...backups, ...records].map(({ clusterId }) => clusterId);
  const prefixes = [...new Set([...recordPrefixes, ...clusterIds])].filter((one) => one < after);
  return { after: clusterPrefix + after, prefixes: prefixes.map((one) => clusterPrefix + one) };
}

function numbersAround(number: number): string[] {
  const first = Math.max(0, number - NUMBERS_MARGIN);
  return Array.from({ length: 2 * NUMBERS_MARGIN + 1 }, (_, at) => paddedNumber(first + at));
}
