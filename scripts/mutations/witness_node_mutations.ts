/**
 * Witness mutations that are visible only on complete nodes, which have storage and clocks.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const mutations: readonly Mutation[] = [
  {
    name: "base_without_log_time",
    fault: "a base carries no log time, so log time resets if the witness becomes leader",
    file: "src/core/driver/snapshots/base_sender.ts",
    find: "logTimeMs: logTime.lastEntryMs",
    replace: "logTimeMs: 0",
  },
  {
    name: "base_stored_before_judged",
    fault: "a witness stores a base for an entry that it already has, and restarts from that base",
    file: "src/core/consensus/install_snapshot.ts",
    kinds: ["witness_rest"],
    find: "  if (!logCoversSnapshot(state, request)) {",
    replace:
      "  const isNew = state.isWitness && request.lastIncludedIndex > state.log.baseIndex;\n" +
      "  if (isNew || !logCoversSnapshot(state, request)) {",
  },
  {
    name: "witness_left_at_rest",
    fault: "a leader never activates an idle witness",
    file: "src/core/consensus/witness_replication.ts",
    find: "  witness.isActive = true;\n",
    replace: "",
  },
  {
    name: "full_witness_leaves_one_copy",
    fault: "a leader whose witness is full demotes the only other server",
    file: "src/core/consensus/witness_replication.ts",
    kinds: ["witness_full"],
    find: "  if (serversAwaitedByFullWitness(state).length > 0) return;\n",
    replace: "",
  },
  {
    name: "witness_applies",
    fault: "a witness applies committed entries",
    file: "src/core/driver/driver_loop.ts",
    find: "if (this.witness === null) applyLoop.applyUpTo(",
    replace: "applyLoop.applyUpTo(",
  },
  {
    name: "witness_counts_before_sync",
    fault: "an active witness counts toward the quorum for entries that it has not synced",
    file: "src/core/driver/log_writer.ts",
    find: "    const synced = observer?.syncing?.();\n",
    replace: "    const synced = observer?.syncing?.();\n" +
      '    if (this.#parts.witness) this.#driver.push({ type: "durable", sequence });\n',
  },
];

export const witnessNodeMutations: readonly Mutation[] = mutations.map((mutation) => ({
  ...mutation,
  witness: true,
}));
