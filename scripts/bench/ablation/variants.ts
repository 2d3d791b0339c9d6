/** The parts of the apply path that scripts/bench/measure_ablation.ts runs in one child process. */
export interface Variant {
  readonly name: string;
  /** Uses the minimal state machine instead of the key-value store. */
  readonly isMinimal?: boolean;
  readonly without?: "history" | "deduplication" | "state hash";
}

export const variants: readonly Variant[] = [
  { name: "everything" },
  { name: "without history", without: "history" },
  { name: "without deduplication", without: "deduplication" },
  { name: "without state hash", without: "state hash" },
  { name: "minimal machine", isMinimal: true },
  { name: "minimal machine without deduplication", isMinimal: true, without: "deduplication" },
];

/** The argument of a child process, as JSON. */
export interface Trial {
  readonly variant: Variant;
  readonly warmUpPuts: number;
  readonly puts: number;
}
