/**
 * Detects the test runner of this process.
 *
 * @module
 */
import { orElse } from "../or_else.ts";

/** True under Vitest or Jest. Both ignore a failure in `node:test`. */
export function isUnderVitestOrJest(): boolean {
  // Deno can forbid reading a variable.
  const isSet = (name: string): boolean =>
    orElse(() => globalThis.process.env[name], undefined) !== undefined;
  // The parallel workers of `bun test` set Jest's variable too.
  return isSet("VITEST") || (isSet("JEST_WORKER_ID") && !("Bun" in globalThis));
}
