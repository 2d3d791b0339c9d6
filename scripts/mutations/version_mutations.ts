/**
 * Mutations of the upgrade from one state machine version to the next.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const mutations: readonly Mutation[] = [
  {
    name: "raised_without_member",
    fault: "the version is upgraded while a member's supported versions are unknown",
    file: "src/core/consensus/version_upgrade.ts",
    find: "    if (capabilities === null) return null;\n",
    replace: "    if (capabilities === null) continue;\n",
  },
  {
    name: "raised_while_held",
    fault: "the version is upgraded although a member runs with --hold-version",
    file: "src/core/consensus/version_upgrade.ts",
    find: "return capabilities.holdsVersion === true ? oldest : newest;",
    replace: "return newest;",
  },
  {
    name: "older_entries_by_newer_rules",
    fault: "entries from before the upgrade are applied with the newest version",
    file: "src/core/state_machine/active_version.ts",
    find: "return { index, term, logTimeMs, version };",
    replace: "return { index, term, logTimeMs, version: this.versions.newest };",
  },
  {
    name: "snapshot_of_newest_version",
    fault: "a snapshot is written with the newest version instead of the active one",
    file: "src/core/state_machine/active_version.ts",
    find: "    return this.versionArgs;\n",
    replace: "    return this.isVersioned ? [{ version: this.versions.newest }] : [];\n",
  },
  {
    name: "snapshot_read_as_first_version",
    fault: "a snapshot is read with the oldest version instead of the one that wrote it",
    file: "src/core/state_machine/exactly_once/command_gate.ts",
    find: "taken.machineVersion ?? MACHINE_VERSION_MIN",
    replace: "this.activeVersion.versions.oldest",
  },
  {
    name: "first_version_unneeded",
    fault: "a binary may lack the cluster's first version, and so skips the upgrade from it",
    file: "src/core/consensus/version_upgrade.ts",
    find: "return isBeginning ? { ...upgraded, firstMachineVersion: first } : upgraded;",
    replace: "return { ...upgraded, firstMachineVersion: version };",
  },
  {
    name: "entries_of_deleted_rules_sent",
    fault: "a joining node receives entries of a version that members may no longer support",
    kinds: ["member_removal", "damaged_rejoin"],
    file: "src/core/driver/log_contents.ts",
    find: "> MACHINE_VERSION_MIN ? configurationIndex : 0;",
    replace: "> MACHINE_VERSION_MIN ? 0 : 0;",
  },
  {
    name: "early_command_sent",
    fault: "a node's client sends a command of the next version to an older leader",
    file: "src/server/node/clients/versioned_client.ts",
    find: "if (needed <= active)",
    replace: "if (needed <= versions.newest)",
  },
  {
    name: "early_command_taken",
    fault: "a leader accepts a command of a version that is not active yet",
    file: "src/core/driver/requests/admission.ts",
    find: "    if (needed <= version) return null;\n",
    replace: "    if (needed <= versions.newest) return null;\n",
  },
  {
    name: "stuck_node_serves",
    fault: "a node serves reads from a partial state after its state machine has thrown",
    file: "src/core/driver/apply/apply_loop.ts",
    find: "    this.#listener.onApplyFailed(\n",
    replace:
      "    this.#isPartiallyApplied = false;\n    if (index === 0) this.#listener.onApplyFailed(",
  },
];

export const versionMutations: readonly Mutation[] = mutations.map((mutation) => ({
  ...mutation,
  simulator: "releases",
}));
