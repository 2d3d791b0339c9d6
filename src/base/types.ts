/**
 * The vocabulary of Raft as types. Indexes, terms and ids are JavaScript numbers: every one stays
 * below 2^53, and a larger one is refused where bytes become messages, never rounded.
 *
 * @module
 */

/**
 * Bytes that this library made. They are never shared memory, and TypeScript 5.7 and later is told
 * so: `new Response(bytes)`, `new Blob([bytes])` and `crypto.subtle` take them as they are.
 */
export type Bytes = ReturnType<Uint8Array["slice"]>;

/** A key or a value: bytes, or text that stands for its UTF-8. */
export type BytesOrText = Uint8Array | string;

/** A position in the replicated log. The first entry has index 1; 0 means "before the first". */
export type Index = number;

/** An election term. The first is 1; 0 means "no term yet". */
export type Term = number;

/** Identifies a member for its lifetime in the cluster: a positive integer that its owner chose. */
export type NodeId = number;

/** 16 random or derived bytes as 32 lower-case hexadecimal digits: which cluster this is. */
export type ClusterId = string;

/** 16 random bytes as 32 lower-case hexadecimal digits, made once for each data directory. */
export type InstanceId = string;

/** 16 random bytes as 32 lower-case hexadecimal digits, made once for each snapshot file. */
export type SnapshotId = string;

/** `HOST:PORT`, where HOST is a name, an IPv4 address or a bracketed IPv6 address. */
export type Address = string;

/** Milliseconds of log time, the clock that the entries of the log carry. */
export type LogTimeMs = number;

/** What an entry means; the numbers are the bytes on disk and on the wire. */
export const EntryKind = {
  /** Appended by a leader on its election (§8 of the paper); applied as nothing. */
  noop: 1,
  /** A command with its id in front of it, for the state machine. */
  command: 2,
  /** A cluster configuration (§6 of the paper); in effect from the moment it is appended. */
  configuration: 3,
  /** Says that time has passed: what is due by its log time expires. Its payload is empty. */
  tick: 4,
} as const;

/** One of the values of {@linkcode EntryKind}. */
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

/** A stretch of entries that have one term: it ends where the next one starts. */
export interface TermRun {
  /** The term of the entries. */
  readonly term: Term;
  /** The index of the first of them. */
  readonly firstIndex: Index;
}

/** A node listed in a {@linkcode Configuration}. */
export interface Member {
  /** The id of the member. */
  readonly id: NodeId;
  /** Where its peers and clients reach it. */
  readonly address: Address;
  /** The data directory that holds the id; another one under the same id is refused. */
  readonly instanceId: InstanceId;
}

/**
 * Who takes part (§6 of the paper). While `votersOld` is not empty the configuration is joint, and
 * a decision needs a majority of `voters` and a majority of `votersOld`.
 */
export interface Configuration {
  /** The members whose votes count, by ascending id. */
  readonly voters: readonly Member[];
  /** The voters before the change while it is under way; empty otherwise. */
  readonly votersOld: readonly Member[];
  /** Members that receive the log and have no vote. */
  readonly learners: readonly Member[];
  /** The ids of the learners that the leader makes voters once they have caught up, ascending. */
  readonly promotions: readonly NodeId[];
  /**
   * The ids of the learners that gave their vote away for a while, ascending; from format 2 on. So
   * one that was forgotten is told from a read replica.
   */
  readonly drained: readonly NodeId[];
  /** The format of the cluster from here on: see {@linkcode FORMAT_MAX}. */
  readonly format: Format;
  /** The version of its state machine from here on; left out for the first one. */
  readonly machineVersion?: MachineVersion;
  /**
   * Where the first version is left: that with whose state the machines began, if it is a later
   * one. It takes that version to apply the log from its beginning.
   */
  readonly firstMachineVersion?: MachineVersion;
  /**
   * The member that has no state machine, and stores entries only while the others need it to; left
   * out where there is none. It is a voter while the other voters are even, else a learner.
   */
  readonly witness?: NodeId;
  /**
   * The ids of the learners that may be given a vote where one is lacking, ascending; from format 8
   * on, and left out where there are none.
   */
  readonly spares?: readonly NodeId[];
  /**
   * The highest id that a member has had since format 8; left out while one still has it. The ids
   * that the cluster gives are above it, so none is given twice.
   */
  readonly lastId?: NodeId;
}

/** A configuration of these voters alone. */
export function configurationOf(voters: readonly Member[], format: Format): Configuration {
  return { voters, votersOld: [], learners: [], promotions: [], drained: [], format };
}

/** The version of the state machine that is in force behind a configuration. */
export function machineVersionOf(configuration: Configuration): MachineVersion {
  return configuration.machineVersion ?? MACHINE_VERSION_MIN;
}

/** The configuration with this version of the state machine. */
export function withMachineVersion(
  { machineVersion: _, ...configuration }: Configuration,
  machineVersion: MachineVersion,
): Configuration {
  return machineVersion > MACHINE_VERSION_MIN
    ? { ...configuration, machineVersion }
    : configuration;
}

/**
 * The rules by which an application's state machine applies commands and writes snapshots. As with
 * its format, a cluster gets the next version when every member has it, and it never falls.
 */
export type MachineVersion = number;

/** The first version, which a machine has that says none. */
export const MACHINE_VERSION_MIN: MachineVersion = 1;

/** The versions that a state machine can act as: these two, and all between them. */
export interface MachineVersions {
  /** The first one whose rules it still has; 1 until you delete some. */
  readonly oldest: MachineVersion;
  /** The last one that it knows. */
  readonly newest: MachineVersion;
}

/** Those of a machine that says none. */
export const ONE_MACHINE_VERSION: MachineVersions = { oldest: 1, newest: 1 };

/**
 * What the log, snapshots and the state may hold. A cluster begins with the first format, and gets
 * the next one when every member reads it; so what came with a later program is written behind the
 * entry that says so, and nodes of an earlier one never meet it. It never falls.
 */
export type Format = number;

/** The format that every build reads: that of 0.1.0. */
export const FORMAT_MIN: Format = 1;

/**
 * The newest format that this build reads. It is written after the cluster has upgraded to it. When
 * you add a format, describe it in docs/internals/formats.md, list the features that need it in
 * docs/guides/upgrades-and-restarts.md, and create its test fixture with
 * scripts/write_format_fixture.ts.
 */
export const FORMAT_MAX: Format = 8;

/** The format from which on a configuration has a version of the state machine. */
export const VERSIONED_FORMAT: Format = 6;

/** The format from which on a cluster may have a witness. */
export const WITNESS_FORMAT: Format = 7;

/** The format from which on a cluster gives ids, and has spares. */
export const SPARE_FORMAT: Format = 8;

/** In a change that adds a data directory: the cluster is to choose its id. */
export const ANY_ID: NodeId = 0;

/** Among the data directories that one replaces: whichever has the id, and has lost its vote. */
export const ANY_INSTANCE: InstanceId = "0".repeat(32);

/** Every {@linkcode MemberAction}, in the order of the schema. */
export const MEMBER_ACTIONS: readonly MemberAction[] = [
  "add",
  "addLearner",
  "promote",
  "demote",
  "remove",
  "setAddress",
  "rejoin",
  "addWitness",
  "addSpare",
  "suspend",
];

/**
 * What becomes of a member: `add` makes a learner that becomes a voter once it has caught up,
 * `addLearner` one that stays one; `promote` makes a learner a voter once it has caught up,
 * `demote` a voter a learner.
 */
export type MemberAction =
  | "add"
  | "addLearner"
  | "promote"
  | "demote"
  | "remove"
  | "setAddress"
  /** The member comes back on another data directory; only a node asks for that, of itself. */
  | "rejoin"
  /** A member without a state machine, which has a vote while the other voters are even. */
  | "addWitness"
  /** A learner that may be given a vote where one is lacking. */
  | "addSpare"
  /** It has no vote until it has caught up again; only a node that is damaged asks for that. */
  | "suspend";

/** One change of the members; several can be made at once (joint consensus, §6 of the paper). */
export interface MemberChange {
  /** What becomes of the member. */
  readonly action: MemberAction;
  /** The id of the member. */
  readonly id: NodeId;
  /** For the actions that add, and for `setAddress`; else empty. */
  readonly address: Address | "";
  /** For the actions that add: the data directory; empty where the node binds it as it joins. */
  readonly instanceId: InstanceId | "";
}

/** A change as a program asks for it: what its action does not need may be left out. */
export type MemberChangeRequest =
  & Pick<MemberChange, "action" | "id">
  & Partial<Pick<MemberChange, "address" | "instanceId">>;

/** A JSON value; a field that is undefined is not printed. */
export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | JsonObject;

/** A JSON object. */
export interface JsonObject {
  readonly [key: string]: Json | undefined;
}

/** The largest index, term or id that may appear in a message or a file. */
export const INTEGER_MAX = Number.MAX_SAFE_INTEGER;

/**
 * What tells the code of an application's state machine from other code: `WAY SUM NAME`. Sums say
 * something only of those that were made in the same way; the name is for people.
 */
export type Code = string;
