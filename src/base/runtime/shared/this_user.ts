/**
 * The identity and privileges of the user that this process runs as.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { type FileOwner, ROOT_ID } from "../runtime.ts";

/**
 * Bit mask of CAP_CHOWN and CAP_DAC_OVERRIDE. Root needs CAP_DAC_OVERRIDE to reopen a file after
 * changing its owner.
 */
const CAPABILITIES = 0b11;

/** The part of the global `Deno` that is used here. */
interface DenoPermissions {
  readonly permissions: { querySync(what: { name: "sys"; kind?: string }): { state: string } };
}

/**
 * Returns the effective user and group ids. Returns null on Windows, and on Deno if the `sys`
 * permission has not been granted.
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
 * True if this process may be able to change the owner of a file, which requires root with its
 * usual capabilities. Also true if the user is unknown. The caller then checks the owner of a new
 * file to find out.
 */
export function mayGiveAway(): boolean {
  if (process.platform === "win32") return false;
  const user = thisUser();
  return user === null || user.userId === ROOT_ID && (isCapable ??= hasCapabilities());
}

/** True if the process has the `CAPABILITIES`. A container can drop them even for root. */
function hasCapabilities(): boolean {
  try {
    const last = /^CapEff:\s*\w*(\w)$/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1];
    return last === undefined || (parseInt(last, 16) & CAPABILITIES) === CAPABILITIES;
  } catch {
    // Only Linux has capabilities. On other systems root has full privileges.
    return true;
  }
}
