/**
 * The fragment of the page's address: a lesson, and behind it the world that somebody shares.
 *
 * @module
 */

/** What an address leads to. */
export interface LinkTarget {
  /** The id of a lesson; empty for the first one. */
  readonly lesson: string;
  /** The text of a tape; empty for the beginning of the lesson. */
  readonly world: string;
}

/** The text behind the # of an address. */
export function toFragment({ lesson, world }: LinkTarget): string {
  return `${lesson}/${world}`;
}

/** Reads what {@linkcode toFragment} wrote, with its # or without. */
export function parseFragment(fragment: string): LinkTarget {
  const [lesson = "", world = ""] = fragment.replace(/^#/, "").split("/");
  return { lesson, world };
}
