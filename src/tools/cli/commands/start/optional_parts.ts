/**
 * Lazily loads the modules that `raft start` needs only with certain flags.
 *
 * The import is cached, because on Node.js even a repeated `import()` takes real time. Code that
 * starts nodes in virtual time must load these modules first.
 *
 * @module
 */
import type * as autopilot from "../../../../server/autopilot/autopilot.ts";

let autopilotLoaded: Promise<typeof autopilot> | null = null;

/** Needed for `--find`, `--self-repair` and `--backup`. */
export function loadAutopilot(): Promise<typeof autopilot> {
  return autopilotLoaded ??= import("../../../../server/autopilot/autopilot.ts");
}
