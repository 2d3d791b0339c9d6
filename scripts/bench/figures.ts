/** Figures of one measurement, by name. */
export type Figures = Readonly<Record<string, number>>;

export interface FigureColumn {
  readonly title: string;
  /** Null if neither higher nor lower is better. */
  readonly isMoreBetter: boolean | null;
}

/** The table's columns, in order. The JSON output has more figures. */
export const figureColumns: Readonly<Record<string, FigureColumn>> = {
  opsPerSecond: { title: "ops/s", isMoreBetter: true },
  mebibytesPerSecond: { title: "MiB/s", isMoreBetter: true },
  entriesPerSecond: { title: "entries/s", isMoreBetter: true },
  seconds: { title: "s", isMoreBetter: false },
  medianMs: { title: "median ms", isMoreBetter: false },
  mostMs: { title: "longest ms", isMoreBetter: false },
  ownMostMs: { title: "without waits for a processor", isMoreBetter: false },
  p50Ms: { title: "p50 ms", isMoreBetter: false },
  p99Ms: { title: "p99 ms", isMoreBetter: false },
  p999Ms: { title: "p99.9 ms", isMoreBetter: false },
  longCount: { title: "above 50 ms", isMoreBetter: false },
  snapshots: { title: "snapshots", isMoreBetter: null },
  leaderShare: { title: "leader, of a core", isMoreBetter: false },
  followerShare: { title: "follower, of a core", isMoreBetter: null },
  leaderPercent: { title: "leader %", isMoreBetter: false },
  followerPercent: { title: "follower %", isMoreBetter: false },
  serverSecondsPer100k: { title: "server CPU s/100k", isMoreBetter: false },
  clientSecondsPer100k: { title: "client CPU s/100k", isMoreBetter: null },
  clientShare: { title: "client, of a core", isMoreBetter: null },
  othersShare: { title: "others, of a core", isMoreBetter: null },
  toldPerSecond: { title: "told/s", isMoreBetter: true },
  lateMs: { title: "told late by ms", isMoreBetter: false },
  bytesPerWatch: { title: "bytes a watch", isMoreBetter: false },
  bytesPerKey: { title: "bytes a key", isMoreBetter: false },
  leaderMiBBefore: { title: "leader MiB before", isMoreBetter: null },
  leaderMiB: { title: "leader MiB", isMoreBetter: false },
  clientBytesPerPut: { title: "client bytes a put", isMoreBetter: false },
  peerBytesPerPut: { title: "peer bytes a put", isMoreBetter: false },
  bytesPerPut: { title: "bytes a put", isMoreBetter: false },
  mostMiB: { title: "MiB", isMoreBetter: false },
};

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  if (sorted.length % 2 === 1) return sorted[middle]!;
  return (sorted[middle - 1]! + sorted[middle]!) / 2;
}

export function mediansOf(rounds: readonly Figures[]): Figures {
  const names = Object.keys(rounds[0]!);
  return Object.fromEntries(
    names.map((name) => [name, median(rounds.map((figures) => figures[name]!))]),
  );
}
