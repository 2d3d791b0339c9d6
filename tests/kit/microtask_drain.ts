/** Detects how to drain microtasks: exactly if the runtime can, otherwise by repeated awaits. */
import { detectMicrotaskDrain } from "../../src/base/runtime/detect.ts";

/** Pass this as an option to `SimulatedWorld`. */
export const drain = await detectMicrotaskDrain();
