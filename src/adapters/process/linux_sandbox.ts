/**
 * Detects the restrictions of this process on Linux.
 *
 * A user namespace maps some of the host's user ids. The kernel reports every other user with the
 * _overflow id_, which is usually 65534.
 *
 * @module
 */
import { orElse } from "../../base/or_else.ts";
import { fs } from "../../base/runtime/lazy_builtins.ts";
import { ROOT_ID, type Sandbox } from "../../base/runtime/runtime.ts";
import { loadForeign, loadFunction } from "../foreign.ts";
import { systemErrorCode } from "../system_error.ts";

const OVERFLOW_ID_DEFAULT = 65_534;

/** The number of valid user ids. */
const USER_IDS = 2 ** 32 - 1;

interface DenoPermissions {
  querySync(permission: { name: "sys"; kind: "statfs" }): { readonly state: string };
}

export const linuxSandbox: Sandbox = {
  forbidsFfi: () => loadForeign() === null,
  forbidsStatfs() {
    const permissions = (globalThis as { Deno?: { permissions: DenoPermissions } }).Deno
      ?.permissions;
    return permissions !== undefined &&
      permissions.querySync({ name: "sys", kind: "statfs" }).state !== "granted";
  },
  disguisesUsers: () =>
    !linuxSandbox.forbidsFfi() && isOwnUserOrRoot(overflowId()) && !mapsAllUsers(),
};

export function isOwnUserOrRoot(userId: number): boolean {
  // On Deno, `process.geteuid` would need a further permission.
  return userId === ROOT_ID || userId === loadFunction("geteuid", [], "u32")?.();
}

function overflowId(): number {
  const read = (): number => Number(fs.readFileSync("/proc/sys/kernel/overflowuid", "utf8"));
  return orElse(read, OVERFLOW_ID_DEFAULT);
}

/** Also false if the process may not read its map. */
function mapsAllUsers(): boolean {
  try {
    // Each line has the first id inside, the first id outside, and the length of the range.
    const lines = fs.readFileSync("/proc/self/uid_map", "utf8").trim().split("\n");
    const lengths = lines.map((line) => Number(line.split(" ").at(-1)));
    return lengths.reduce((sum, length) => sum + length) === USER_IDS;
  } catch (error) {
    // A kernel without user namespaces has no such file.
    return systemErrorCode(error) === "ENOENT";
  }
}
