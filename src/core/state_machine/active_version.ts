/**
 * Tracks the active version of a state machine as the log is applied. Ensures that the state
 * machine never receives an entry or a snapshot of a version that it does not support.
 */
import { NEWER_MACHINE_FIX, olderRulesFix } from "../../base/advice/state_machine_advice.ts";
import { assert } from "../../base/assert.ts";
import { BadDataError } from "../../base/errors.ts";
import {
  type Configuration,
  MACHINE_VERSION_MIN,
  type MachineVersion,
  machineVersionOf,
  type MachineVersions,
  ONE_MACHINE_VERSION,
} from "../../base/types.ts";
import type { VersionArgs } from "./machine_snapshot.ts";
import type { ApplyContext, QueryContext, StateMachine } from "./state_machine.ts";
import {
  declaredVersions,
  describeVersions,
  type Versioned,
  type VersionedStateMachine,
} from "./versioned_state_machine.ts";
import { asMethod } from "./store_adapter.ts";

export class ActiveVersion {
  readonly isVersioned: boolean;
  readonly versions: MachineVersions;
  readonly #machine: Partial<VersionedStateMachine>;
  #version: MachineVersion = MACHINE_VERSION_MIN;
  #firstVersion: MachineVersion = MACHINE_VERSION_MIN;

  constructor(machine: StateMachine) {
    const versions = declaredVersions(machine);
    this.isVersioned = versions !== null;
    this.versions = versions ?? ONE_MACHINE_VERSION;
    this.#machine = this.isVersioned ? machine : {};
  }

  /** The active version as of the last applied entry. */
  get version(): MachineVersion {
    return this.#version;
  }

  /** The version that a state machine must support to replay the log from the beginning. */
  get firstVersion(): MachineVersion {
    return this.#firstVersion;
  }

  /**
   * This is normal in a new cluster, which has version 1 until the leader upgrades it. Until then,
   * the state machine keeps the initial state of its oldest version.
   */
  get isTooOld(): boolean {
    return this.#version < this.versions.oldest;
  }

  /** The version argument for state machine calls such as `refusal` and `stateHash`. */
  get versionArgs(): VersionArgs {
    return this.isVersioned ? [{ version: Math.max(this.#version, this.versions.oldest) }] : [];
  }

  queryContext(context: QueryContext): QueryContext {
    return this.isVersioned ? { ...context, ...this.versionArgs[0] } : context;
  }

  applyContext({ index, term, logTimeMs }: ApplyContext): Versioned<ApplyContext> {
    const version = this.#version;
    if (this.isTooOld) this.#checkVersionSupported(`apply entry ${index}`, version);
    return { index, term, logTimeMs, version };
  }

  snapshotArgs(): VersionArgs {
    this.#checkVersionSupported("take a snapshot", this.#version);
    return this.versionArgs;
  }

  /** If `versionOf` throws, returns the lowest version and leaves the rejection to `refusal`. */
  neededBy(command: Uint8Array): MachineVersion {
    try {
      return Number(this.#machine.versionOf?.(command)) || MACHINE_VERSION_MIN;
    } catch {
      return MACHINE_VERSION_MIN;
    }
  }

  /**
   * Applies the version in a configuration entry. The state machine must support the version with
   * which the other nodes started, even if no command was applied under it. The state that
   * `upgrade` produced on those nodes may differ from this state machine's initial state.
   */
  applyConfiguration(configuration: Configuration, context: ApplyContext): void {
    const version = machineVersionOf(configuration);
    if (this.#version === MACHINE_VERSION_MIN && version > MACHINE_VERSION_MIN) {
      this.#firstVersion = configuration.firstMachineVersion ?? MACHINE_VERSION_MIN;
      const needed = { oldest: this.#firstVersion, newest: version };
      checkVersions(`apply entry ${context.index}`, { needed, own: this.versions });
    }
    this.upgradeTo(version, context);
  }

  /**
   * Activates `version` and calls `upgrade` for each step.
   *
   * @throws {BadDataError} If the version is not supported. Other errors come from the state
   * machine.
   */
  upgradeTo(version: MachineVersion, { index, term, logTimeMs }: ApplyContext): void {
    assert(
      version >= this.#version,
      () => `the version would decrease from ${this.#version} to ${version}`,
    );
    if (version > this.versions.newest) {
      this.#checkVersionSupported(`apply entry ${index}`, version);
    }
    for (let next = Math.max(this.#version, this.versions.oldest) + 1; next <= version; next += 1) {
      asMethod(this.#machine.upgrade)?.call(this.#machine, {
        index,
        term,
        logTimeMs,
        version: next,
      });
    }
    this.#version = version;
  }

  restore(version: MachineVersion): void {
    this.#checkVersionSupported("restore the snapshot", version);
    this.#version = version;
  }

  /** Returns to the start of the log. */
  reset(first: MachineVersion = MACHINE_VERSION_MIN): void {
    this.#version = MACHINE_VERSION_MIN;
    this.#firstVersion = first;
  }

  #checkVersionSupported(what: string, version: MachineVersion): void {
    checkVersions(what, { needed: { oldest: version, newest: version }, own: this.versions });
  }
}

/** Throws a BadDataError unless the supported versions (`own`) include all `needed` versions. */
export function checkVersions(
  what: string,
  { needed, own }: { readonly needed: MachineVersions; readonly own: MachineVersions },
): void {
  const isOlder = own.newest < needed.newest;
  if (!isOlder && own.oldest <= needed.oldest) return;
  throw new BadDataError(
    `Cannot ${what}: it requires ${describeVersions(needed)} of the state machine, but this ` +
      `program has ${describeVersions(own)}`,
    isOlder ? NEWER_MACHINE_FIX : olderRulesFix("every node"),
    { reasonCode: "machine_version_missing" },
  );
}
