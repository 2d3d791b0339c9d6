/**
 * What a request of HTTP is for, as its first line or its headers have it.
 *
 * @module
 */

/** The path, and what stands behind the question mark. */
export function splitTarget(target: string): [path: string, query: string] {
  const question = target.indexOf("?");
  return question < 0 ? [target, ""] : [target.slice(0, question), target.slice(question + 1)];
}
