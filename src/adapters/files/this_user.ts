/**
 * The identity and privileges of the user that this process runs as.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { type FileOwner, ROOT_ID } from "../../base/runtime/runtime.ts";

/** CAP_CHOWN and CAP_DAC_OVERRIDE. Root needs the latter to reopen a file after a chown. */
const CAPABILITIES = 0b11;

interface DenoPermissions {
  readonly permissions: { querySync(what: { name: "sys"; kind?: string }): { state: string } };
}

/**
 * Returns the effective user and group ids of this process, or null on Windows and on Deno without
 * the `sys` permission.
 */
export function thisUser(): FileOwner | null {
  const permissions = (globalThis as { Deno?: DenoPermissions }).Deno?.permissions;
  if (permissions !== undefined && permissions.querySync({ name: "sys" }).state !== "granted") {
    return null;
  }
  const [userId, groupId] = [process.geteuid?.(), process.getegid?.()];
  return userId === undefined || groupId === undefined ? null : { userId, groupId };
}

let isCapable: boolean | undefined;

/**
 * True if this process may change the owner of a file, as root with its usual capabilities may.
 * Also true if the user is unknown: the caller then checks the owner of a new file.
 */
export function mayChown(): boolean {
  if (process.platform === "win32") return false;
  const user = thisUser();
  return user === null || user.userId === ROOT_ID && (isCapable ??= hasRootCapabilities());
}

/** A container can drop capabilities even for root. */
function hasRootCapabilities(): boolean {
  try {
    const last = /^CapEff:\s*\w*(\w)$/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1];
    return last === undefined || (parseInt(last, 16) & CAPABILITIES) === CAPABILITIES;
  } catch {
    // On systems other than Linux, root has full privileges.
    return true;
  }
}
