/** Message builders for consensus tests. Omitted fields get neutral defaults. */
import type {
  AppendEntriesAccepted,
  AppendEntriesRejected,
  AppendEntriesRequest,
  InstallSnapshotRequest,
  InstallSnapshotResponse,
  RequestVoteRequest,
  RequestVoteResponse,
} from "../../src/core/consensus/messages.ts";
import type { Index, Term } from "../../src/base/types.ts";
import {
  type CoreEntry,
  type CoreSnapshot,
  entriesOfTerms,
  sliceOf,
} from "../../src/tools/simulator/cores/log.ts";

type Fields<Message> = Partial<Omit<Message, "type" | "accepted">>;

/** By default, the candidate's log is empty. */
export function requestVote(fields: Fields<RequestVoteRequest> = {}): RequestVoteRequest {
  return {
    type: "requestVoteRequest",
    term: 1,
    lastLogIndex: 0,
    lastLogTerm: 0,
    preVote: false,
    leadershipTransfer: false,
    ...fields,
  };
}

export function vote(fields: Fields<RequestVoteResponse> = {}): RequestVoteResponse {
  return { type: "requestVoteResponse", term: 1, voteGranted: true, preVote: false, ...fields };
}

/** A heartbeat at the start of the log, unless `terms` or `slice` adds entries. */
export function appendEntries(
  fields: Fields<AppendEntriesRequest> & {
    /** The terms of the entries, the first at prevLogIndex + 1. */
    readonly terms?: readonly Term[];
    /** Explicit entries, used instead of `terms`. */
    readonly slice?: readonly CoreEntry[];
  } = {},
): AppendEntriesRequest {
  const { terms, slice, ...rest } = fields;
  const firstIndex: Index = (rest.prevLogIndex ?? 0) + 1;
  const entries = slice ?? entriesOfTerms(terms ?? [], firstIndex);
  return {
    type: "appendEntriesRequest",
    term: 1,
    prevLogIndex: 0,
    prevLogTerm: 0,
    leaderCommit: 0,
    readSequence: 0,
    session: 0,
    provenToken: 0,
    isNotice: false,
    entries: entries.length === 0 ? null : sliceOf(firstIndex, entries),
    ...rest,
  };
}

export function accepted(fields: Fields<AppendEntriesAccepted> = {}): AppendEntriesAccepted {
  return {
    type: "appendEntriesResponse",
    accepted: true,
    term: 1,
    matchIndex: 0,
    readSequence: 0,
    session: 0,
    promiseMs: 0,
    storageFull: false,
    ageToken: 0,
    ...fields,
  };
}

export function rejected(fields: Fields<AppendEntriesRejected> = {}): AppendEntriesRejected {
  return {
    type: "appendEntriesResponse",
    accepted: false,
    term: 1,
    prevLogIndex: 0,
    hintIndex: 0,
    hintTerm: 0,
    readSequence: 0,
    session: 0,
    promiseMs: 0,
    storageFull: false,
    ...fields,
  };
}

/** Sends the snapshot in a single chunk. */
export function installSnapshot(
  snapshot: CoreSnapshot,
  fields: Fields<InstallSnapshotRequest> = {},
): InstallSnapshotRequest & { readonly snapshot: CoreSnapshot } {
  return {
    type: "installSnapshotRequest",
    term: snapshot.lastIncludedTerm,
    snapshotId: snapshot.snapshotId,
    lastIncludedIndex: snapshot.lastIncludedIndex,
    lastIncludedTerm: snapshot.lastIncludedTerm,
    totalBytes: 0,
    offset: 0,
    dataChecksum: 0,
    session: 0,
    data: new Uint8Array(0),
    snapshot,
    ...fields,
  };
}

export function installed(
  fields: Fields<InstallSnapshotResponse> = {},
): InstallSnapshotResponse {
  return {
    type: "installSnapshotResponse",
    term: 1,
    snapshotId: "",
    lastIncludedIndex: 1,
    storedBytes: 0,
    session: 0,
    status: "installed",
    ...fields,
  };
}
