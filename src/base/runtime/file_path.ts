/**
 * The parts of a path.
 *
 * @module
 */

/** The directory that a file or a directory stands in; `.` where the path does not say. */
export function parentDirectory(path: string): string {
  const trimmed = path.replace(/\/+$/, "");
  if (trimmed === "") return "/";
  const at = trimmed.lastIndexOf("/");
  if (at < 0) return ".";
  return at === 0 ? "/" : trimmed.slice(0, at);
}

/** The name that a path ends with. */
export function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
