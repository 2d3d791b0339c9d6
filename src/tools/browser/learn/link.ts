/**
 * The URL fragment of the tutorial page: a lesson id, optionally followed by `/` and a shared
 * recording.
 *
 * @module
 */

export interface LinkTarget {
  /** The lesson id. An empty string selects the first lesson. */
  readonly lesson: string;
  /** The output of `Tape.toText`. An empty string starts the lesson from the beginning. */
  readonly world: string;
}

/** Returns the URL fragment, without the leading `#`. */
export function toFragment({ lesson, world }: LinkTarget): string {
  return `${lesson}/${world}`;
}

export function parseFragment(fragment: string): LinkTarget {
  const [lesson = "", world = ""] = fragment.replace(/^#/, "").split("/");
  return { lesson, world };
}
