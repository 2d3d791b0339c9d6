/**
 * Mutations of the upgrade from one state machine version to the next.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const mutations: readonly Mutation[] = [
  {
    name: "raised_without_member",
    fault: "the version is raised while a member is missing",
    file: "src/core/consensus/version_upgrade.ts",
    find: "    if (capabilities === null) return null;\n",
    replace: "    if (capabilities === null) continue;\n",
  },
  {
    name: "raised_while_held",
    fault: "the version is raised while a member holds it",
    file: "src/core/consensus/version_upgrade.ts",
    find: "return capabilities.holdsVersion === true ? oldest : newest;",
    replace: "return newest;",
  },
  {
    name: "older_entries_by_newer_rules",
    fault: "entries before the raise are applied by the newest rules",
    file: "src/core/state_machine/active_version.ts",
    find: "return { index, term, logTimeMs, version };",
    replace: "return { index, term, logTimeMs, version: this.versions.newest };",
  },
  {
    name: "snapshot_of_newest_version",
    fault: "a snapshot is written by the newest version, not by that in force",
    file: "src/core/state_machine/active_version.ts",
    find: "    return this.told;\n",
    replace: "    return this.isTold ? [{ version: this.versions.newest }] : [];\n",
  },
  {
    name: "snapshot_read_as_first_version",
    fault: "a snapshot is read as one of the first version",
    file: "src/core/state_machine/exactly_once/command_gate.ts",
    find: "taken.machineVersion ?? MACHINE_VERSION_MIN",
    replace: "this.inForce.versions.oldest",
  },
  {
    name: "first_version_unneeded",
    fault: "a program may lack the version that the cluster began with, and so its upgrade",
    file: "src/core/consensus/version_upgrade.ts",
    find: "return isBeginning ? { ...upgraded, firstMachineVersion: first } : upgraded;",
    replace: "return { ...upgraded, firstMachineVersion: version };",
  },
  {
    name: "entries_of_deleted_rules_sent",
    fault: "who joins is sent entries of a version that no member needs any more",
    kinds: ["member_removal", "damaged_rejoin"],
    file: "src/core/driver/log_contents.ts",
    find: "> MACHINE_VERSION_MIN ? configurationIndex : 0;",
    replace: "> MACHINE_VERSION_MIN ? 0 : 0;",
  },
  {
    name: "early_command_sent",
    fault: "the client of a node sends a command of the next version to an older leader",
    file: "src/server/node/clients/versioned_client.ts",
    find: "if (needed <= Math.max(version, versions.oldest))",
    replace: "if (needed <= versions.newest)",
  },
  {
    name: "early_command_taken",
    fault: "a leader takes a command of the next version",
    file: "src/core/driver/requests/admission.ts",
    find: "    if (needed <= version) return null;\n",
    replace: "    if (needed <= versions.newest) return null;\n",
  },
  {
    name: "stuck_node_serves",
    fault: "a node whose machine has thrown answers reads from what is left of its state",
    file: "src/core/driver/apply/apply_loop.ts",
    find: "    this.#isWithin = true;\n    this.#stopped = true;\n",
    replace: "    this.#isWithin = false;\n    this.#stopped = true;\n    if (index > 0) return;\n",
  },
];

export const versionMutations: readonly Mutation[] = mutations.map((mutation) => ({
  ...mutation,
  simulator: "releases",
}));
