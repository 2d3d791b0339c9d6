/**
 * Stores the ids of the solved lessons in `localStorage`. Storage can be unavailable in a private
 * window, and in some browsers for a page that was opened from a file.
 *
 * @module
 */

const NAME = "raft-learn-solved";

export function loadSolvedLessons(): ReadonlySet<string> {
  try {
    return new Set((localStorage.getItem(NAME) ?? "").split(" ").filter((id) => id !== ""));
  } catch {
    return new Set();
  }
}

export function saveSolvedLessons(ids: ReadonlySet<string>): void {
  try {
    localStorage.setItem(NAME, [...ids].join(" "));
  } catch {
    // Storage is unavailable, so the progress lasts only until the page is closed.
  }
}
