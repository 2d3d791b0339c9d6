/**
 * The version in force at one state machine: it follows the log, and is told to a machine that says
 * its versions. No machine gets an entry or a snapshot of a version that it lacks.
 *
 * @module
 */
import { NEWER_MACHINE_FIX, olderRulesFix } from "./state_machine_advice.ts";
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
import type { ToldVersion } from "./machine_snapshot.ts";
import type { ApplyContext, QueryContext, StateMachine } from "./state_machine.ts";
import {
  describeVersions,
  type Versioned,
  type VersionedStateMachine,
  versionsOf,
} from "./versioned_state_machine.ts";

export class VersionInForce {
  /** Whether the machine says its versions. */
  readonly isTold: boolean;
  /** Those that it can act as. */
  readonly versions: MachineVersions;
  readonly #machine: Partial<VersionedStateMachine>;
  #version: MachineVersion = MACHINE_VERSION_MIN;
  #first: MachineVersion = MACHINE_VERSION_MIN;

  /** Begins before the first entry. */
  constructor(machine: StateMachine) {
    const versions = versionsOf(machine);
    this.isTold = versions !== null;
    this.versions = versions ?? ONE_MACHINE_VERSION;
    this.#machine = this.isTold ? machine : {};
  }

  /** The version as of the last entry applied. */
  get version(): MachineVersion {
    return this.#version;
  }

  /** The version that it takes to apply the log from its beginning. */
  get first(): MachineVersion {
    return this.#first;
  }

  /**
   * Whether the machine lacks it. So it is in a new cluster, which has the first version until its
   * leader raises it: the machine is as it was made then, with the state of its oldest one.
   */
  get isTooOld(): boolean {
    return this.#version < this.versions.oldest;
  }

  /** What a machine is told beside a command to judge, or for a hash. */
  get told(): ToldVersion {
    return this.isTold ? [{ version: Math.max(this.#version, this.versions.oldest) }] : [];
  }

  /** The context of a query, as the machine gets it. */
  ofQuery(context: QueryContext): QueryContext {
    return this.isTold ? { ...context, ...this.told[0] } : context;
  }

  /**
   * The context of an entry, as a machine gets it that says its versions.
   *
   * @throws {BadDataError} If it lacks the version.
   */
  ofEntry({ index, term, logTimeMs }: ApplyContext): Versioned<ApplyContext> {
    const version = this.#version;
    if (this.isTooOld) this.#check(`apply entry ${index}`, version);
    return { index, term, logTimeMs, version };
  }

  /**
   * What a machine is told for a snapshot that is taken now.
   *
   * @throws {BadDataError} If it lacks the version.
   */
  ofSnapshot(): ToldVersion {
    this.#check("take a snapshot", this.#version);
    return this.told;
  }

  /** The version that a command needs. One that the machine fails on is for its `refusal`. */
  neededBy(command: Uint8Array): MachineVersion {
    try {
      return Number(this.#machine.versionOf?.(command)) || MACHINE_VERSION_MIN;
    } catch {
      return MACHINE_VERSION_MIN;
    }
  }

  /**
   * An entry gives the cluster this configuration; see {@linkcode raise}. A machine that lacks the
   * version which the others began with is refused, though no command came under it: what `upgrade`
   * made of their state need not be the one that it is made with.
   */
  follow(configuration: Configuration, context: ApplyContext): void {
    const version = machineVersionOf(configuration);
    if (this.#version === MACHINE_VERSION_MIN && version > MACHINE_VERSION_MIN) {
      this.#first = configuration.firstMachineVersion ?? MACHINE_VERSION_MIN;
      const needed = { oldest: this.#first, newest: version };
      checkVersions(`apply entry ${context.index}`, { needed, own: this.versions });
    }
    this.raise(version, context);
  }

  /**
   * An entry gives the cluster this version, which may be the one that it has.
   *
   * @throws {BadDataError} If the machine lacks a later one. Any other throw is one of the machine.
   */
  raise(version: MachineVersion, { index, term, logTimeMs }: ApplyContext): void {
    assert(version >= this.#version, () => `the version falls from ${this.#version} to ${version}`);
    if (version > this.versions.newest) this.#check(`apply entry ${index}`, version);
    for (let next = Math.max(this.#version, this.versions.oldest) + 1; next <= version; next += 1) {
      this.#machine.upgrade?.({ index, term, logTimeMs, version: next });
    }
    this.#version = version;
  }

  /**
   * A snapshot of this version is restored next.
   *
   * @throws {BadDataError} If the machine lacks it.
   */
  restore(version: MachineVersion): void {
    this.#check("restore the snapshot", version);
    this.#version = version;
  }

  #check(what: string, version: MachineVersion): void {
    checkVersions(what, { needed: { oldest: version, newest: version }, own: this.versions });
  }
}

/**
 * Refuses a machine that lacks a version.
 *
 * @param what What cannot be done then: `apply entry 7`.
 * @throws {BadDataError} If it does.
 */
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
