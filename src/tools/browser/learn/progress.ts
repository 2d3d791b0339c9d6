/**
 * The solved lessons, kept by the browser where it keeps anything: not in a private window, nor in
 * every browser for a file that was opened without a server.
 *
 * @module
 */

const NAME = "raft-learn-solved";

/** The ids of the lessons that were solved in this browser. */
export function loadSolved(): ReadonlySet<string> {
  try {
    return new Set((localStorage.getItem(NAME) ?? "").split(" ").filter((id) => id !== ""));
  } catch {
    return new Set();
  }
}

/** Keeps them, if the browser does. */
export function saveSolved(ids: ReadonlySet<string>): void {
  try {
    localStorage.setItem(NAME, [...ids].join(" "));
  } catch {
    // Then the marks last as long as the page.
  }
}
