/** The releases of an application's state machine that are deployed to a simulated cluster. */
import { orElse } from "../../base/or_else.ts";
import { checkMethods, invalidArgument } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import type { VersionAwareMachine } from "../../core/state_machine/machine_snapshot.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { ActiveVersion } from "../../core/state_machine/active_version.ts";
import { describeVersions } from "../../core/state_machine/versioned_state_machine.ts";
import type { MachineVersion, MachineVersions } from "../../base/types.ts";
import { MACHINE_METHODS } from "./machine_checks.ts";

export class Release implements MachineVersions {
  /** The option that supplied the release, such as `earlierReleases[0]`. */
  readonly name: string;
  readonly create: () => StateMachine;
  readonly oldest: MachineVersion;
  readonly newest: MachineVersion;
  /** Used only to inspect commands. It never applies an entry. */
  readonly inspector: VersionAwareMachine;
  readonly #activeVersion: ActiveVersion;

  constructor(name: string, create: () => StateMachine) {
    if (typeof create !== "function") {
      throw invalidArgument(name, create, "a function that creates a state machine");
    }
    this.name = name;
    this.create = create;
    this.inspector = create();
    checkMethods(`the result of ${name}`, this.inspector, MACHINE_METHODS);
    this.#activeVersion = new ActiveVersion(this.inspector);
    this.oldest = this.#activeVersion.versions.oldest;
    this.newest = this.#activeVersion.versions.newest;
  }

  requiredVersion(command: Uint8Array): MachineVersion {
    return this.#activeVersion.neededBy(command);
  }

  /** True if a leader that runs this release rejects `command`. */
  rejectsCommand(command: Uint8Array): boolean {
    if (this.requiredVersion(command) > this.newest) return true;
    const args = this.#activeVersion.isVersioned ? [{ version: this.newest }] : [];
    return orElse(() => (this.inspector.refusal?.(command, ...args) ?? null) !== null, true);
  }
}

/** Returns all releases, oldest first. Throws if they cannot be deployed in that order. */
export function releasesOf(
  { createMachine, earlierReleases = [] }: {
    readonly createMachine: () => StateMachine;
    readonly earlierReleases?: readonly (() => StateMachine)[];
  },
): Release[] {
  if (!Array.isArray(earlierReleases)) {
    throw new InvalidRequestError(
      "earlierReleases must be an array, such as [() => new FirstMachine()]",
    );
  }
  const releases = [
    ...earlierReleases.map((create, at) => new Release(`earlierReleases[${at}]`, create)),
    new Release("createMachine", createMachine),
  ];
  for (const [at, next] of releases.slice(1).entries()) {
    const before = releases[at]!;
    if (next.oldest <= before.newest && before.newest <= next.newest) continue;
    throw new InvalidRequestError(
      `Cannot deploy ${next.name} after ${before.name}, which leaves version ${before.newest} ` +
        `active: it supports ${describeVersions(next)}, but must also support the active ` +
        "version; list the releases oldest first, and drop old versions in a separate release",
    );
  }
  return releases;
}
