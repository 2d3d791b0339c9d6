/**
 * The interface for a state machine whose behavior changes between releases.
 *
 * Unversioned state machines do not receive the version. They might copy a whole context object
 * into their state, and would then diverge from replicas that run an older release of this library.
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

/** A context that includes the active state machine version. */
export type Versioned<Context> = Context & VersionContext;

/**
 * A state machine that can be upgraded while the cluster is running. Any change that affects
 * results, state or snapshots needs a new version. This includes bug fixes.
 *
 * After every member supports the next version, the cluster activates it with a log entry. Earlier
 * entries are always applied with the older version.
 *
 * A state machine that declares no versions has version 1.
 *
 * @example Adding a limit in version 2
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
  /**
   * The range of versions that this code supports. The initial state must be that of the oldest
   * version.
   */
  readonly machineVersions: MachineVersions;

  /** Like {@linkcode StateMachine.apply}. It must behave as `context.version`. */
  apply(command: Uint8Array, context: Versioned<ApplyContext>): Uint8Array;

  /** Like {@linkcode StateMachine.query}, with the active version in `context`. */
  query(query: Uint8Array, context: Versioned<QueryContext>): Uint8Array;

  /**
   * Like {@linkcode StateMachine.takeSnapshot}. Every release that supports `context.version` must
   * be able to read the snapshot.
   */
  takeSnapshot(context: VersionContext): Iterator<Uint8Array, void>;

  /**
   * Like {@linkcode StateMachine.restoreSnapshot}. `context.version` is the version of the
   * snapshot.
   */
  restoreSnapshot(chunks: AsyncIterable<Uint8Array>, context: VersionContext): Promise<void>;

  /**
   * Returns the minimum version that a command requires. Without this method, every command
   * requires version 1.
   *
   * A command that requires a newer version than the active one is rejected, and the error lists
   * the nodes that are not ready. A node's `client` also runs this check on the local state
   * machine, so the check works even if the leader runs older code.
   */
  versionOf?(command: Uint8Array): MachineVersion;

  /**
   * Called when `context.version` becomes the active version. Migrate your state here. It is called
   * at the same entry on every node, once for each version in ascending order.
   */
  upgrade?(context: Versioned<ApplyContext>): void;

  /** Like {@linkcode StateMachine.refusal}, with the active version in `context`. */
  refusal?(command: Uint8Array, context: VersionContext): string | null;

  /** Like {@linkcode StateMachine.tick}, with the active version in `context`. */
  tick?(context: Versioned<ApplyContext>): void;

  /**
   * Like {@linkcode StateMachine.stateHash}. Every release that supports `context.version` must
   * compute the same hash.
   */
  stateHash?(context: VersionContext): StateHash;

  /**
   * Like {@linkcode StateMachine.canonicalState}. Every release that supports `context.version`
   * must yield the same bytes.
   */
  canonicalState?(context: VersionContext): Iterable<Uint8Array>;
}

/** Returns the declared versions, or null. Throws an InvalidRequestError if they are invalid. */
export function declaredVersions(machine: StateMachine | undefined): MachineVersions | null {
  const versions = (machine as Partial<VersionedStateMachine> | undefined)?.machineVersions;
  if (versions === undefined) return null;
  checkObject("machineVersions", versions, "an object such as { oldest: 1, newest: 2 }");
  const { oldest, newest } = versions;
  const range = { min: MACHINE_VERSION_MIN, max: MACHINE_VERSION_MAX, isInteger: true };
  checkNumber("machineVersions.oldest", oldest, range);
  checkNumber("machineVersions.newest", newest, { ...range, min: oldest });
  return { oldest, newest };
}

export function describeVersions({ oldest, newest }: MachineVersions): string {
  return oldest === newest ? `version ${oldest}` : `versions ${oldest} to ${newest}`;
}
