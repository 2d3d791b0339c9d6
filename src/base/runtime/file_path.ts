/**
 * Helpers for splitting file paths.
 *
 * @module
 */

/** Returns the directory that contains `path`, or `.` if the path has no directory part. */
export function parentDirectory(path: string): string {
  const trimmed = path.replace(/\/+$/, "");
  if (trimmed === "") return "/";
  const at = trimmed.lastIndexOf("/");
  if (at < 0) return ".";
  return at === 0 ? "/" : trimmed.slice(0, at);
}

/** Returns the part of `path` after the last slash. */
export function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
