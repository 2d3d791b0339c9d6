/**
 * Formats durations and sizes for the live page.
 *
 * @module
 */

/** Formats a duration in a single unit, such as "5 min" or "3 days". */
export function formatDuration(durationMs: number): string {
  const units = [[86_400_000, "days"], [3_600_000, "h"], [60_000, "min"], [1_000, "s"]] as const;
  const [unitMs, name] = units.find(([unitMs]) => durationMs >= 2 * unitMs) ?? units[3];
  return `${Math.floor(durationMs / unitMs)} ${name}`;
}

/** Formats a size, such as "512 B" or "1.5 MiB". */
export function formatSize(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.max(0, units.findLastIndex((_, power) => bytes >= 1024 ** power));
  return `${Math.round(10 * bytes / 1024 ** power) / 10} ${units[power]}`;
}
