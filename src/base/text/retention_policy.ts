/**
 * Parses a backup retention policy such as `24h,7d,4w`. destination/retention.ts applies the policy.
 *
 * @module
 */
import { UsageError } from "../usage_error.ts";

/** One period of a retention policy, such as `7d`. */
export interface RetentionPeriod {
  readonly count: number;
  readonly unitMs: number;
}

/** The periods are ordered from the shortest unit to the longest. */
export type RetentionPolicy = readonly RetentionPeriod[];

const DAY_MS = 86_400_000;

const UNITS_MS: ReadonlyMap<string, number> = new Map([
  ["s", 1_000],
  ["m", 60_000],
  ["h", 3_600_000],
  ["d", DAY_MS],
  ["w", 7 * DAY_MS],
  ["mo", 30 * DAY_MS],
  ["y", 365 * DAY_MS],
]);

const FIX = [
  "expected periods such as 24h,7d,4w, which keeps all backups for 24 hours, one per day for " +
  "7 days, and one per week for 4 weeks",
  "the units are s, m (minutes), h, d, w, mo (30 days) and y",
];

export function parseRetention(text: string): RetentionPolicy {
  const refusal = (why: string): UsageError =>
    new UsageError(`Cannot use "${text}" as a retention policy: ${why}`, { fix: FIX });
  const periods = text.split(",").map((word) => {
    const [, count = "0", unit = ""] = /^(\d{1,6}) *([a-z]+)$/.exec(word.trim()) ?? [];
    const unitMs = UNITS_MS.get(unit);
    if (unitMs !== undefined && Number(count) > 0) return { count: Number(count), unitMs };
    throw refusal(`"${word.trim()}" is not a positive integer with a unit`);
  });
  // Reject input such as `7d,4w,12m`. The user means 12 months, but `m` is minutes.
  if (periods.some(({ unitMs }, at) => at > 0 && unitMs <= periods[at - 1]!.unitMs)) {
    throw refusal("each unit must be longer than the previous one");
  }
  return periods;
}

export function formatRetention(policy: RetentionPolicy): string {
  const unitOf = (ms: number): string => [...UNITS_MS].find(([, unitMs]) => unitMs === ms)![0];
  return policy.map(({ count, unitMs }) => `${count}${unitOf(unitMs)}`).join(",");
}
