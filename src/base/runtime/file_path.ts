/**
 * Helpers for splitting file paths.
 *
 * @module
 */
import { isWindows } from "./platform.ts";

/** A drive such as `C:`, or a network share such as `//server/share`. */
const WINDOWS_ROOT = /^(?:[a-z]:|\/\/[^/]+\/[^/]+)(?=\/|$)/i;

/** On other systems than Windows, a backslash is part of a name. */
function withSlashes(path: string): string {
  return isWindows() ? path.replaceAll("\\", "/") : path;
}

/** The parent of a root is that root. */
export function parentDirectory(path: string): string {
  const normalized = withSlashes(path);
  const root = isWindows() ? WINDOWS_ROOT.exec(normalized)?.[0] ?? "" : "";
  const trimmed = normalized.slice(root.length).replace(/\/+$/, "");
  const at = trimmed.lastIndexOf("/");
  if (trimmed === "" || at === 0) return `${root}/`;
  return at < 0 ? "." : root + trimmed.slice(0, at);
}

export function baseName(path: string): string {
  return path.slice(withSlashes(path).lastIndexOf("/") + 1);
}

/**
 * True for the name under which a FUSE or NFS mount keeps a deleted file that is still open. The
 * mount removes that name after the file is closed, but a crash can leave it behind.
 */
export function isDeletedFileName(name: string): boolean {
  return /^\.(?:fuse_hidden[0-9a-f]+|nfs[0-9a-f.]{4,})$/i.test(name);
}
