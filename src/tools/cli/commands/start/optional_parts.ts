/**
 * The parts of `raft start` that only some flags need. Each is loaded once: on Node even a second
 * `import()` takes real time, so whoever starts nodes on virtual time loads them before.
 *
 * @module
 */
import type * as autopilot from "../../../../server/autopilot/autopilot.ts";

let autopilotLoaded: Promise<typeof autopilot> | null = null;

/** Needed by --find, --self-repair and --backup. */
export function loadAutopilot(): Promise<typeof autopilot> {
  return autopilotLoaded ??= import("../../../../server/autopilot/autopilot.ts");
}
