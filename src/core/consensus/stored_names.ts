/**
 * The names under which checkpoints store the fields of the core.
 *
 * Each table maps a stored name to the path of its field. Incident files of earlier releases contain
 * the stored names, so never change a key. If a field is renamed or moved, the compiler rejects the
 * old path.
 *
 * @module
 */
import type { Progress, WitnessDuty } from "./progress.ts";
import type { ConsensusState, ReadQueue } from "./state.ts";

/** `field`, or `group.field` for a field of a nested object. */
type Path<Owner> = {
  [Key in keyof Owner & string]: Key | `${Key}.${keyof Owner[Key] & string}`;
}[keyof Owner & string];

type NameTable<Owner> = Readonly<Record<string, Path<Owner>>>;

type ValueAt<Owner, At> = At extends `${infer Group}.${infer Field}`
  ? ValueAt<Owner[Group & keyof Owner], Field>
  : Owner[At & keyof Owner];

type Stored<Owner, Table> = { readonly [Name in keyof Table]: ValueAt<Owner, Table[Name]> };

export const STATE_NAMES = {
  nodeId: "nodeId",
  isWitness: "isWitness",
  currentTerm: "currentTerm",
  votedFor: "votedFor",
  role: "role",
  leaderId: "leaderId",
  leaderContact: "leaderContact",
  promiseMs: "promiseMs",
  promised: "promised",
  storageStalled: "storageStalled",
  storageFull: "storageFull",
  stateDeviates: "stateDeviates",
  isApplyBehind: "isApplyBehind",
  isBehindSinceElection: "isBehindSinceElection",
  transfer: "transfer",
  formatWord: "formatWord",
  commitIndex: "commitIndex",
  appliableIndex: "appliableIndex",
  verifiedIndex: "verifiedIndex",
  goneLeaderId: "goneLeaderId",
  turn: "turn",
  isUntold: "isUntold",
  leaderReadSequence: "leaderReadSequence",
  leaderSession: "leaderSession",
  acknowledgementDue: "acknowledgementDue",
  restoringIndex: "restoringIndex",
  ageToken: "ageToken",
  leaseVoid: "leaseVoid",
  promisedRound: "promisedRound",
  leaseConfigurationIndex: "leaseConfigurationIndex",
  leaseFirstRound: "leaseFirstRound",
  ageProofRound: "ageProofRound",
  pendingToken: "pendingToken",
  provenToken: "provenToken",
  termStartIndex: "termStartIndex",
  roundTarget: "roundTarget",
  change: "change",
  waitingChange: "waitingChange",
  waitHeartbeatsLeft: "waitHeartbeatsLeft",
  waitHeartbeats: "waitHeartbeats",
  mayWaitUnasked: "mayWaitUnasked",
  handedOverAt: "handedOverAt",
  uncommitted: "uncommitted",
  uncommittedBytes: "uncommittedBytes",
  heartbeatsPerAnswer: "heartbeatsPerAnswer",
  heartbeatCount: "heartbeatCount",
  heartbeatDue: "heartbeatDue",
  commitNoticeDue: "commitNoticeDue",
  commitNoticeArmed: "commitNoticeArmed",
} as const satisfies NameTable<ConsensusState>;

export const PROGRESS_NAMES = {
  matchIndex: "matchIndex",
  nextIndex: "nextIndex",
  mode: "mode",
  sending: "sending",
  probeUnanswered: "probeUnanswered",
  recentlyActive: "recentlyActive",
  leavingIndex: "leavingIndex",
  leavingTold: "leavingTold",
  readSequence: "readSequence",
  promiseMs: "promiseMs",
  ageToken: "ageToken",
  pendingToken: "pendingToken",
  provenToken: "provenToken",
  storageFull: "storageFull",
  isApplyBehind: "isApplyBehind",
  applyBehindChecks: "applyBehindChecks",
  commitIndexSent: "commitIndexSent",
  session: "session",
  snapshotSending: "snapshotSending",
  snapshotPaused: "snapshotPaused",
} as const satisfies NameTable<Progress>;

export const WITNESS_NAMES = {
  isCalled: "isCalled",
  wasNeeded: "wasNeeded",
  wantedIndex: "wantedIndex",
  sentIndex: "sentIndex",
  heartbeatIndex: "heartbeatIndex",
  checkedIndex: "checkedIndex",
  restIndex: "restIndex",
  isHeartbeatDue: "isHeartbeatDue",
} as const satisfies NameTable<WitnessDuty>;

export const READ_NAMES = {
  waiting: "waiting",
  round: "round",
  readSequence: "readSequence",
} as const satisfies NameTable<ReadQueue>;

/** Returns the fields of `owner` under their stored names. */
export function saveFields<Owner extends object, Table extends NameTable<Owner>>(
  owner: Owner,
  table: Table,
): Stored<Owner, Table> {
  const entries = Object.entries<string>(table).map(([name, path]) => {
    const [holder, field] = locate(owner, path);
    return [name, holder[field]];
  });
  return Object.fromEntries(entries);
}

/** Assigns stored values to `owner`. A field that was not stored keeps its value. */
export function loadFields<Owner extends object>(
  owner: Owner,
  table: NoInfer<NameTable<Owner>>,
  stored: Readonly<Record<string, unknown>>,
): Owner {
  for (const [name, path] of Object.entries<string>(table)) {
    const [holder, field] = locate(owner, path);
    if (name in stored) holder[field] = stored[name];
  }
  return owner;
}

function locate(owner: object, path: string): [holder: Record<string, unknown>, field: string] {
  const [first, second] = path.split(".") as [string, string?];
  return second === undefined ? [owner as never, first] : [Reflect.get(owner, first), second];
}
