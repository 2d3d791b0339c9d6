/**
 * The names under which checkpoints store the fields of the core.
 *
 * Each table maps a stored name to the path of its field. Incident files of earlier releases contain
 * the stored names, so never change a key. If a field is renamed or moved, the compiler rejects the
 * old path. checkpoint.ts converts the two values that are stored in an older form: `waitingChange`
 * and `mode`.
 *
 * @module
 */
import type { Progress } from "./progress.ts";
import type { ConsensusState } from "./state.ts";
import type { ReadQueue } from "./state_groups.ts";
import type { WitnessProgress } from "./witness_progress.ts";

/** `field`, or `group.field` for a field of a nested object. */
type FieldPath<Owner> = {
  [Key in keyof Owner & string]: Key | `${Key}.${keyof Owner[Key] & string}`;
}[keyof Owner & string];

type NameTable<Owner> = Readonly<Record<string, FieldPath<Owner>>>;

type ValueAt<Owner, At> = At extends `${infer Group}.${infer Field}`
  ? ValueAt<Owner[Group & keyof Owner], Field>
  : Owner[At & keyof Owner];

export type WithStoredNames<Owner, Table> = {
  readonly [Name in keyof Table]: ValueAt<Owner, Table[Name]>;
};

export const STATE_NAMES = {
  nodeId: "nodeId",
  isWitness: "isWitness",
  currentTerm: "currentTerm",
  votedFor: "votedFor",
  role: "role",
  leaderId: "leaderId",
  leaderContact: "follower.leaderContact",
  promiseMs: "lease.promiseMs",
  promised: "lease.promised",
  storageStalled: "health.storageStalled",
  storageFull: "health.storageFull",
  stateDeviates: "health.stateDiverged",
  isApplyBehind: "health.isApplyBehind",
  isBehindSinceElection: "leader.isBehindSinceElection",
  transfer: "transfer",
  formatWord: "capabilities",
  commitIndex: "commitIndex",
  appliableIndex: "appliableIndex",
  verifiedIndex: "follower.verifiedIndex",
  goneLeaderId: "follower.failedLeaderId",
  turn: "follower.turn",
  isUntold: "follower.awaitsFirstLeader",
  leaderReadSequence: "follower.leaderReadSequence",
  leaderSession: "follower.leaderSession",
  acknowledgementDue: "follower.acknowledgementDue",
  restoringIndex: "follower.restoringIndex",
  ageToken: "ageProof.latestToken",
  leaseVoid: "lease.isRevoked",
  promisedRound: "lease.promisedRound",
  leaseConfigurationIndex: "lease.configurationIndex",
  leaseFirstRound: "lease.firstRound",
  ageProofRound: "ageProof.round",
  pendingToken: "ageProof.pendingToken",
  provenToken: "ageProof.provenToken",
  termStartIndex: "leader.termStartIndex",
  roundTarget: "leader.catchUpIndex",
  change: "change.pending",
  waitingChange: "change.waiting",
  waitHeartbeatsLeft: "change.waitHeartbeatsLeft",
  waitHeartbeats: "change.waitHeartbeats",
  mayWaitUnasked: "change.mayAutomaticChangeWait",
  handedOverAt: "leader.lastHandoverHeartbeat",
  uncommitted: "leader.uncommitted",
  uncommittedBytes: "leader.uncommittedBytes",
  heartbeatsPerAnswer: "heartbeatsPerAnswer",
  confirmsByRequest: "confirmsByRequest",
  checksVoterStorage: "checksVoterStorage",
  keepsTwoCopies: "keepsTwoCopies",
  formatFloor: "formatFloor",
  heartbeatCount: "leader.heartbeatCount",
  heartbeatDue: "leader.heartbeatDue",
  commitNoticeDue: "leader.commitNoticeDue",
  commitNoticeArmed: "leader.commitNoticeArmed",
} as const satisfies NameTable<ConsensusState>;

export const PROGRESS_NAMES = {
  matchIndex: "matchIndex",
  matchRound: "matchRound",
  isRolledBack: "isRolledBack",
  nextIndex: "nextIndex",
  mode: "mode",
  sending: "sending",
  probeUnanswered: "probeInFlight",
  recentlyActive: "recentlyActive",
  leavingIndex: "removalIndex",
  leavingTold: "removalNotified",
  readSequence: "readSequence",
  promiseMs: "promiseMs",
  ageToken: "ageToken",
  pendingToken: "pendingToken",
  provenToken: "provenToken",
  storageFull: "storageFull",
  isApplyBehind: "isApplyBehind",
  applyBehindChecks: "applyBehindChecks",
  stalledChecks: "stalledChecks",
  commitIndexSent: "commitIndexSent",
  session: "session",
  snapshotSending: "snapshotSending",
  snapshotPaused: "snapshotPaused",
} as const satisfies NameTable<Progress>;

export const WITNESS_NAMES = {
  isCalled: "isActive",
  wasNeeded: "wasNeeded",
  wantedIndex: "wantedIndex",
  sentIndex: "sentIndex",
  heartbeatIndex: "heartbeatIndex",
  checkedIndex: "checkedIndex",
  restIndex: "idleNoopIndex",
  isHeartbeatDue: "isHeartbeatDue",
} as const satisfies NameTable<WitnessProgress>;

export const READ_NAMES = {
  waiting: "waiting",
  round: "round",
  readSequence: "readSequence",
} as const satisfies NameTable<ReadQueue>;

/** Copies the fields of `owner` that `table` lists into an object, under their stored names. */
export function saveFields<Owner extends object, Table extends NameTable<Owner>>(
  owner: Owner,
  table: Table,
): WithStoredNames<Owner, Table> {
  const entries = Object.entries<string>(table).map(([name, path]) => {
    const [holder, field] = resolveFieldPath(owner, path);
    return [name, holder[field]];
  });
  return Object.fromEntries(entries);
}

/** Assigns the stored values to `owner`. A field that is missing from `stored` keeps its value. */
export function loadFields<Owner extends object>(
  owner: Owner,
  table: NoInfer<NameTable<Owner>>,
  stored: Readonly<Record<string, unknown>>,
): Owner {
  for (const [name, path] of Object.entries<string>(table)) {
    const [holder, field] = resolveFieldPath(owner, path);
    if (name in stored) holder[field] = stored[name];
  }
  return owner;
}

function resolveFieldPath(
  owner: object,
  path: string,
): [holder: Record<string, unknown>, field: string] {
  const [first, second] = path.split(".") as [string, string?];
  return second === undefined ? [owner as never, first] : [Reflect.get(owner, first), second];
}
