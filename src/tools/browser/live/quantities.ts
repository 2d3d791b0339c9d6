/**
 * Formats durations and sizes for the live page.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";

const TIME_UNITS = [[86_400_000, "day"], [3_600_000, "h"], [60_000, "min"], [1_000, "s"]] as const;

/** Formats a duration in its two largest units, such as "5 min" or "2 days 23 h". */
export function formatDuration(durationMs: number): string {
  const largest = TIME_UNITS.findIndex(([unitMs]) => durationMs >= unitMs);
  if (largest === -1) return "0 s";
  const parts: string[] = [];
  let restMs = durationMs;
  for (const [unitMs, name] of TIME_UNITS.slice(largest, largest + 2)) {
    const count = Math.floor(restMs / unitMs);
    restMs -= count * unitMs;
    if (count > 0) parts.push(name === "day" ? counted(count, name) : `${count} ${name}`);
  }
  return parts.join(" ");
}

/** Formats the date and time after a delay. Unlike a duration, it stays true on an open page. */
export function formatTimeIn(delayMs: number): string {
  return new Date(Date.now() + delayMs).toLocaleString("en-GB");
}

/** Formats a size, such as "512 B" or "1.5 MiB". */
export function formatSize(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.max(0, units.findLastIndex((_, power) => bytes >= 1024 ** power));
  return `${Math.round(10 * bytes / 1024 ** power) / 10} ${units[power]}`;
}
