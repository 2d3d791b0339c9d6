/**
 * Detects the test runner of this process.
 *
 * @module
 */

/** True under Vitest or Jest. Both ignore a failure in `node:test`. */
export function isUnderVitestOrJest(): boolean {
  const { env } = globalThis.process;
  return env["VITEST"] !== undefined || env["JEST_WORKER_ID"] !== undefined;
}
