/** The default timeout of a wait. It is long because the machine may be busy. */
export const WAIT_MAX_MS = 300_000;

/** The timeout of a whole test. A wait expires first, because its error is more specific. */
export const TEST_TIMEOUT_MS = 590_000;

const PAUSE_MS = 25;

export interface Wait<T> {
  /** Describes the condition in the failure message, such as `a leader`. */
  readonly what: string;
  /** Checks once and returns null for "not yet". An exception fails the test. */
  readonly look: () => Promise<T | null> | T | null;
  /** Default: `WAIT_MAX_MS`. */
  readonly withinMs?: number;
}

/** Sleeps. Use it only if the delay is part of the test, never to wait for a condition. */
export function elapse(milliseconds: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

/** Polls until the result is not null. Throws on timeout. */
export async function eventually<T>({ what, look, withinMs }: Wait<T>): Promise<T> {
  const limitMs = withinMs ?? WAIT_MAX_MS;
  const deadlineMs = performance.now() + limitMs;
  for (;;) {
    const seen = await look();
    if (seen !== null) return seen;
    if (performance.now() >= deadlineMs) throw new Error(`Waited ${limitMs} ms for ${what}`);
    await elapse(PAUSE_MS);
  }
}
