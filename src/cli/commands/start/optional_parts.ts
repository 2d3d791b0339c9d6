/**
 * The parts of `raft start` that only some flags need. Each is loaded once: on Node even a second
 * `import()` takes real time, so whoever starts nodes on virtual time loads them before.
 *
 * @module
 */
import type * as autopilot from "../../../autopilot/autopilot.ts";
import type * as backups from "./start_backups.ts";

let autopilotLoaded: Promise<typeof autopilot> | null = null;
let backupsLoaded: Promise<typeof backups> | null = null;

/** That of --find and --self-repair. */
export function loadAutopilot(): Promise<typeof autopilot> {
  return autopilotLoaded ??= import("../../../autopilot/autopilot.ts");
}

/** That of --backup. */
export function loadBackups(): Promise<typeof backups> {
  return backupsLoaded ??= import("./start_backups.ts");
}
