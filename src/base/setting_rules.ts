/**
 * The rules for the settings of a node. `raft start` and `Raft.start` both apply them, and each
 * words its own errors.
 *
 * @module
 */
import {
  BLACK_BOX_BYTES_MAX,
  BLACK_BOX_BYTES_MIN,
  ELECTION_TIMEOUT_MS_MAX,
  HANDLER_TIMEOUT_MS_MAX,
  REPLACE_AFTER_ELECTIONS_MIN,
  REPLACE_AFTER_MS_DEFAULT,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  SEGMENT_BYTES_STEP,
} from "./limits.ts";
import { FORMAT_MIN } from "./types.ts";

const COUNT = { min: 1, isInteger: true } as const;

/** Both bounds are inclusive. */
export const SETTING_RANGES = {
  heartbeatMs: { min: 1, max: ELECTION_TIMEOUT_MS_MAX },
  electionTimeoutMs: { min: 1, max: ELECTION_TIMEOUT_MS_MAX },
  segmentBytes: {
    min: SEGMENT_BYTES_MIN,
    max: SEGMENT_BYTES_MAX,
    step: SEGMENT_BYTES_STEP,
    isInteger: true,
  },
  connectionsMax: COUNT,
  connectionsPerAddress: COUNT,
  watchesPerClient: COUNT,
  sessionsPerClient: COUNT,
  leasesPerClient: COUNT,
  snapshotEvery: { min: 1 },
  snapshotBytes: { min: 1 },
  trailingEntries: { min: 0 },
  trailingBytes: { min: 0 },
  handlerTimeoutMs: { min: 0, max: HANDLER_TIMEOUT_MS_MAX },
  rehearsalBytes: { min: 0 },
  witnessStoreBytes: { min: 1 },
  acceptReplay: COUNT,
  appendBytesMax: { min: 1 },
  tailCacheBytesMax: { min: 0 },
  unreceivedBytesMax: { min: 0 },
  /** 0 is also valid, and disables the flight recorder. */
  blackBoxBytes: { min: BLACK_BOX_BYTES_MIN, max: BLACK_BOX_BYTES_MAX, isInteger: true },
  formatMax: { min: FORMAT_MIN, isInteger: true },
  formatFloor: { min: FORMAT_MIN, isInteger: true },
  requestIdsMax: COUNT,
} as const;

/** One late heartbeat must not start an election. */
export const HEARTBEATS_PER_TIMEOUT_MIN = 3;

/** The library accepts a `fragile` timing with a warning. The command accepts only a `safe` one. */
export function rateTiming(
  heartbeatMs: number,
  electionTimeoutMs: number,
): "safe" | "fragile" | "unusable" {
  if (electionTimeoutMs >= HEARTBEATS_PER_TIMEOUT_MIN * heartbeatMs) return "safe";
  return electionTimeoutMs > heartbeatMs ? "fragile" : "unusable";
}

export type DiscoveryConflict =
  | "replaceAfterWithoutVoters"
  | "expectZeroWithoutVoters"
  | "sizeUnknown"
  | "expectAboveVoters"
  | "replaceAfterTooShort";

interface DiscoverySettings {
  readonly voters?: number | undefined;
  readonly expect?: number | undefined;
  /** Undefined if the user has not set it. */
  readonly replaceAfterMs?: number | undefined;
  readonly electionTimeoutMs: number;
  readonly learner?: boolean | undefined;
  readonly witness?: boolean | undefined;
}

/** Returns the first conflict among the settings of discovery, or null if they fit together. */
export function findDiscoveryConflict(settings: DiscoverySettings): DiscoveryConflict | null {
  const { voters, expect, electionTimeoutMs, learner, witness } = settings;
  const { replaceAfterMs = REPLACE_AFTER_MS_DEFAULT } = settings;
  if (voters === undefined) {
    if (settings.replaceAfterMs !== undefined) return "replaceAfterWithoutVoters";
    if (expect === 0) return "expectZeroWithoutVoters";
    const mayBootstrap = !learner && !witness;
    return mayBootstrap && expect === undefined ? "sizeUnknown" : null;
  }
  if (expect !== undefined && expect > voters) return "expectAboveVoters";
  const shortestMs = REPLACE_AFTER_ELECTIONS_MIN * electionTimeoutMs;
  const isLongEnough = typeof replaceAfterMs === "number" && replaceAfterMs >= shortestMs;
  return isLongEnough ? null : "replaceAfterTooShort";
}

/** The settings that need a state machine, or a node that can be a learner or an initial member. */
const SERVER_SETTINGS = ["api", "etcd", "holdVersion", "learner", "bootstraps"] as const;

export type ServerSetting = typeof SERVER_SETTINGS[number];

/** Returns the first setting that is in use although a witness cannot have it. */
export function findServerSetting(
  values: { readonly [Name in ServerSetting]?: unknown },
): ServerSetting | undefined {
  return SERVER_SETTINGS.find((name) => values[name]);
}

/** True if a restore drill has a name of its own. An empty name matches every cluster. */
export function hasOwnDrillName(clusterName: string | undefined, restoreFrom: string): boolean {
  return Boolean(clusterName) && clusterName !== restoreFrom;
}
