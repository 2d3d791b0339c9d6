/**
 * The state machine of an application that has had more than one release: it says which versions it
 * can act as, and is told which one is in force.
 *
 * Only such a machine is told. Others may put all of a context into an answer or into their state,
 * and would differ from their copies on nodes of an older library.
 *
 * @module
 */
import { checkNumber, checkObject } from "../../base/checks.ts";
import { MACHINE_VERSION_MAX } from "../../base/limits.ts";
import {
  MACHINE_VERSION_MIN,
  type MachineVersion,
  type MachineVersions,
} from "../../base/types.ts";
import type {
  ApplyContext,
  QueryContext,
  StateHash,
  StateMachine,
  VersionContext,
} from "./state_machine.ts";

/** A context with the version in force. */
export type Versioned<Context> = Context & VersionContext;

/**
 * A state machine that can be changed while its cluster runs. Whatever changes an answer, the state
 * or a snapshot belongs to a new version: the mending of a mistake too. The cluster raises the
 * version in force by an entry, once every member has the next one; what lies before that entry is
 * applied by the older rules.
 *
 * A machine that says no versions has version 1.
 *
 * @example A limit that the first release lacked
 * ```ts
 * import { joinChunks, type VersionedStateMachine } from "raft";
 *
 * const encode = (value: number) => new TextEncoder().encode(String(value));
 * const decode = (bytes: Uint8Array) => Number(new TextDecoder().decode(bytes));
 * let total = 0;
 *
 * export const machine: VersionedStateMachine = {
 *   machineVersions: { oldest: 1, newest: 2 },
 *   apply(command, { version }) {
 *     total += version >= 2 ? Math.min(decode(command), 10) : decode(command);
 *     return encode(total);
 *   },
 *   query: () => encode(total),
 *   *takeSnapshot() {
 *     yield encode(total);
 *   },
 *   async restoreSnapshot(chunks) {
 *     total = decode(await joinChunks(chunks));
 *   },
 * };
 * ```
 */
export interface VersionedStateMachine extends StateMachine {
  /** The versions that it can act as. It is made with the state of the oldest one. */
  readonly machineVersions: MachineVersions;

  /** As {@linkcode StateMachine.apply}, by the rules of the version in force at that entry. */
  apply(command: Uint8Array, context: Versioned<ApplyContext>): Uint8Array;

  /** As {@linkcode StateMachine.query}. */
  query(query: Uint8Array, context: Versioned<QueryContext>): Uint8Array;

  /** As {@linkcode StateMachine.takeSnapshot}, so that every release with that version reads it. */
  takeSnapshot(context: VersionContext): Iterator<Uint8Array, void>;

  /** As {@linkcode StateMachine.restoreSnapshot}; the version is that of the snapshot. */
  restoreSnapshot(chunks: AsyncIterable<Uint8Array>, context: VersionContext): Promise<void>;

  /**
   * Says which version a command needs; the first one without this function. One that needs a
   * later version than that in force is refused, and the error names the nodes that are not ready.
   * The `client` of a node asks its own machine, so that holds under a leader with older code too.
   */
  versionOf?(command: Uint8Array): MachineVersion;

  /**
   * The version in force becomes `context.version`: the place to give the state its new form. It is
   * called at the same entry on every node, for each version in turn.
   */
  upgrade?(context: Versioned<ApplyContext>): void;

  /** As {@linkcode StateMachine.refusal}. */
  refusal?(command: Uint8Array, context: VersionContext): string | null;

  /** As {@linkcode StateMachine.tick}. */
  tick?(context: Versioned<ApplyContext>): void;

  /** As {@linkcode StateMachine.stateHash}, the same in every release with that version. */
  stateHash?(context: VersionContext): StateHash;
}

/**
 * The versions that a machine says; null where it says none.
 *
 * @throws {InvalidRequestError} If they cannot be meant.
 */
export function versionsOf(machine: StateMachine | undefined): MachineVersions | null {
  const versions = (machine as Partial<VersionedStateMachine> | undefined)?.machineVersions;
  if (versions === undefined) return null;
  checkObject("machineVersions", versions, "an object such as { oldest: 1, newest: 2 }");
  const { oldest, newest } = versions;
  const range = { min: MACHINE_VERSION_MIN, max: MACHINE_VERSION_MAX, isInteger: true };
  checkNumber("machineVersions.oldest", oldest, range);
  checkNumber("machineVersions.newest", newest, { ...range, min: oldest });
  return { oldest, newest };
}

/** Versions in words: `version 2`, `versions 2 to 4`. */
export function describeVersions({ oldest, newest }: MachineVersions): string {
  return oldest === newest ? `version ${oldest}` : `versions ${oldest} to ${newest}`;
}
