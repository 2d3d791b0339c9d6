/**
 * Throws if the load generator began to measure before its warm-up ended, because the results would
 * then include JIT compilation.
 *
 * @param startedMs When the load generator was started.
 * @param measuringMs When it reported that it began to measure.
 */
export function checkWarmUp(
  { warmUpMs, startedMs, measuringMs }: {
    readonly warmUpMs: number;
    readonly startedMs: number;
    readonly measuringMs: number;
  },
): void {
  const afterMs = Math.round(measuringMs - startedMs);
  if (afterMs >= warmUpMs) return;
  throw new Error(`The load was measured after ${afterMs} ms, before its warm-up of ${warmUpMs}`);
}
