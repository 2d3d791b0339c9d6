/**
 * The user that this process runs as.
 *
 * @module
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { type FileOwner, ROOT_ID } from "../runtime.ts";

/** CAP_CHOWN, and CAP_DAC_OVERRIDE by which root opens again what it has given away. */
const CAPABILITIES = 0b11;

/** The part of the global `Deno` that is used here. */
interface DenoPermissions {
  readonly permissions: { querySync(what: { name: "sys"; kind?: string }): { state: string } };
}

/** Null on Windows, and where Deno would have to ask for the permission to tell. */
export function thisUser(): FileOwner | null {
  const permissions = (globalThis as { Deno?: DenoPermissions }).Deno?.permissions;
  if (permissions !== undefined && permissions.querySync({ name: "sys" }).state !== "granted") {
    return null;
  }
  const [userId, groupId] = [process.geteuid?.(), process.getegid?.()];
  return userId === undefined || groupId === undefined ? null : { userId, groupId };
}

let isCapable: boolean | undefined;

/** Whether this may be root with its usual powers. Where nobody tells, a new file's owner does. */
export function mayGiveAway(): boolean {
  if (process.platform === "win32") return false;
  const user = thisUser();
  return user === null || user.userId === ROOT_ID && (isCapable ??= hasCapabilities());
}

/** A container may have taken them. */
function hasCapabilities(): boolean {
  try {
    const last = /^CapEff:\s*\w*(\w)$/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1];
    return last === undefined || (parseInt(last, 16) & CAPABILITIES) === CAPABILITIES;
  } catch {
    // Only Linux has them.
    return true;
  }
}
