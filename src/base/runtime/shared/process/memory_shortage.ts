/**
 * The exit reason of a child process that has ended itself to keep the node within its memory limit.
 *
 * @module
 */

/** The limit in bytes follows. */
export const MEMORY_SHORTAGE = "The node is close to its memory limit, which in bytes is ";

/** Returns the memory limit that an exit reason names, or null for any other reason. */
export function exceededLimitOf(reason: string): number | null {
  return reason.startsWith(MEMORY_SHORTAGE) ? parseInt(reason.slice(MEMORY_SHORTAGE.length)) : null;
}
