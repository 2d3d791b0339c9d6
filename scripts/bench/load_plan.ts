/** JIT compilation of the server and the load generator takes seconds of load. */
export const WARM_UP_MS_DEFAULT = 3_000;

/** The parameters of a load. Most correspond to flags of `raft bench`. */
export interface LoadPlan {
  readonly operation: "put" | "get";
  /** The address of the leader. */
  readonly endpoint: string;
  /** The number of connections. */
  readonly clients: number;
  readonly inFlight: number;
  readonly valueBytes: number;
  /** The number of distinct keys. */
  readonly keys: number;
  readonly warmUpMs: number;
  readonly durationMs: number;
  /** Stop after this many operations. If null, run for the full duration. */
  readonly count: number | null;
  /** Operations per second for an open loop; null for a closed loop. */
  readonly rate: number | null;
  /** If true, the keys are not written before a get load. */
  readonly skipPreload: boolean;
  /** If set, connections go round-robin to these nodes instead of `endpoint`. */
  readonly boundTo?: readonly string[];
  /** If true, puts write the keys in sequence instead of at random. */
  readonly eachKeyOnce?: boolean;
}
