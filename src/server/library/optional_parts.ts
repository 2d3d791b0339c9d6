/**
 * Lazily loads the modules that only some applications need.
 *
 * Each import is cached, because on Node.js even a repeated `import()` takes real time. Code that
 * runs nodes in virtual time must call the loaders first.
 *
 * @module
 */
import type * as health from "../../client/health/check_health.ts";
import type * as leave from "./leave.ts";
import type * as supervisor from "./supervisor.ts";

let supervisorLoaded: Promise<typeof supervisor> | null = null;
let leaveLoaded: Promise<typeof leave> | null = null;
let healthLoaded: Promise<typeof health> | null = null;

/** Imports the supervisor, which the options `discovery`, `selfRepair` and `backup` need. */
export function loadSupervisor(): Promise<typeof supervisor> {
  return supervisorLoaded ??= import("./supervisor.ts");
}

export function loadLeave(): Promise<typeof leave> {
  return leaveLoaded ??= import("./leave.ts");
}

export function loadHealth(): Promise<typeof health> {
  return healthLoaded ??= import("../../client/health/check_health.ts");
}
