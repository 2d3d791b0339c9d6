/**
 * Identifies the operating system.
 *
 * @module
 */

/** This code also runs in browsers, which have no `process`. The result there is false. */
export function isWindows(): boolean {
  return (globalThis as { process?: { platform?: string } }).process?.platform === "win32";
}
