/**
 * Parses the value with which the CLI identifies the holder of a lock.
 *
 * @module
 */
import { toText } from "../../base/text/escaped_text.ts";

export type LockHolder = { readonly host: string; readonly pid: number; readonly since: string };

/**
 * Parses the host, pid and start time that a lock's holder stored as its value. Returns null for
 * any other value.
 */
export function parseLockHolder(value: Uint8Array): LockHolder | null {
  try {
    const { host, pid, since } = JSON.parse(toText(value) ?? "");
    return [host, since].every((text) => typeof text === "string") ? { host, pid, since } : null;
  } catch {
    return null;
  }
}
