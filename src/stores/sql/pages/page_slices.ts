/**
 * Divides long lists of pages, so that neighbors share a system call. A _slice_ is the work between
 * two turns of the event loop. A _run_ is a part of a slice that is contiguous in one file.
 *
 * @module
 */
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

/** The number of pages that are read or written before yielding to the event loop. */
export const SLICE_PAGES = 64;

/** Yields the items in lists of `SLICE_PAGES`. The last list may be shorter. */
export function* inSlices<Item>(items: Iterable<Item>): Generator<Item[], void> {
  let slice: Item[] = [];
  for (const item of items) {
    slice.push(item);
    if (slice.length < SLICE_PAGES) continue;
    yield slice;
    slice = [];
  }
  if (slice.length > 0) yield slice;
}

/** Returns the page numbers of the slice that starts at `first`, and ends at `last` or before. */
export function sliceFrom(first: number, last: number): number[] {
  const numbers: number[] = [];
  const end = Math.min(first + SLICE_PAGES, last + 1);
  for (let number = first; number < end; number += 1) numbers.push(number);
  return numbers;
}

/** Returns the index at which the run of consecutive numbers from index `start` ends. */
export function endOfRun(numbers: readonly number[], start: number): number {
  let end = start + 1;
  while (end < numbers.length && numbers[end] === numbers[end - 1]! + 1) end += 1;
  return end;
}

/** Returns a view of each page in `bytes`. */
export function splitIntoPages(bytes: Uint8Array): Uint8Array[] {
  const pages: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += PAGE_BYTES) {
    pages.push(bytes.subarray(at, at + PAGE_BYTES));
  }
  return pages;
}
