/**
 * Mutations outside the consensus core: storage, driver, state machine and client.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

const storage: readonly Mutation[] = [
  {
    name: "log_sync_skipped",
    fault: "the log reports entries as durable without a sync",
    trap: 23,
    file: "src/core/storage/log/segmented_log.ts",
    find: "segment.file.sync((error) => {",
    replace: "this.#runtime.clock.defer(() => {\n        const error: Error | null = null;",
  },
  {
    name: "hard_state_sync_skipped",
    fault: "the term and vote are written but not synced",
    trap: 3,
    file: "src/core/storage/directory/hard_state_file.ts",
    find: "  for (const { position } of COPIES) {\n    file.write([bytes], position);\n" +
      "    await syncFile(file);",
    replace: "  for (const { position } of COPIES) {\n    file.write([bytes], position);",
  },
  {
    name: "hard_state_after_messages",
    fault: "votes are sent before they are durable",
    trap: 3,
    file: "src/core/driver/driver_loop.ts",
    find: "        const saving = this.logWriter.saveHardState(effects);\n",
    replace: "        for (const send of (effects.messagesNow as Send[]).splice(0)) {\n" +
      '          if (send.type === "snapshot") continue;\n' +
      "          this.#options.transport.send(send.to, send.message, []);\n" +
      "        }\n" +
      "        const saving = this.logWriter.saveHardState(effects);\n",
  },
  {
    name: "truncation_forgotten",
    fault: "the log file is not truncated, so replaced entries reappear after a crash",
    trap: 49,
    file: "src/core/storage/log/segmented_log.ts",
    find: "  async #removeSuffix(requested: Index): Promise<void> {\n",
    replace: "  async #removeSuffix(requested: Index): Promise<void> {\n" +
      "    if (requested > 0) return;\n",
  },
  {
    name: "unsynced_tail_trusted",
    fault: "recovery trusts data that a failed sync may have left only in the page cache",
    trap: 47,
    kinds: ["sync_error", "disk_errors", "power_loss", "kill"],
    file: "src/core/storage/sync_file.ts",
    find: "    file.write([wanted], at);\n  }\n  await syncFile(file);",
    replace: "  }",
  },
];

const damage: readonly Mutation[] = [
  {
    name: "damage_taken_for_torn",
    fault: "a corrupted last write is truncated as torn although none of its sectors is missing",
    trap: 48,
    kinds: ["damaged_rejoin"],
    file: "src/core/storage/log/segment_verdict.ts",
    find: "if (unit.length < bytes || lacksTrailer ||",
    replace: "if (unit.length <= bytes || lacksTrailer ||",
  },
];

const driver: readonly Mutation[] = [
  {
    name: "entries_sent_after_deposition",
    fault: "a deposed leader sends entries in its old term after a slow log read",
    kinds: ["late_entries"],
    file: "src/core/driver/entry_sender.ts",
    find: "if (this.#isLeaderInTerm(message.term)) {",
    replace: "if (message.term > 0) {",
  },
  {
    name: "liveness_is_not_checked",
    fault: "a connection whose keepalives have stopped is never replaced",
    kinds: ["forgotten_connections"],
    file: "src/core/transport/peer_connection.ts",
    find: "    const sinceMs = this.#waitingSinceMs;\n",
    replace: "    const sinceMs = null as number | null;\n",
  },
  {
    name: "lost_leadership_is_not_applied",
    fault: "a command in the log of a deposed leader is reported as not applied",
    trap: 53,
    file: "src/core/driver/requests/proposals.ts",
    find: "new LeadershipLostError(reason)",
    replace: "new OverloadedError(reason)",
  },
  {
    name: "age_from_processing",
    fault: "staleness is measured from the time at which the leader's message is processed",
    file: "src/core/driver/requests/leader_contact.ts",
    find:
      "if (moment === null) return;\n    this.#trackApplied();\n    this.#freshness.addProof(moment,",
    replace: "if (moment === null) return;\n    this.#trackApplied();\n" +
      "    const { clock } = this.#options;\n" +
      "    const processed = { atMs: clock.nowMs(), wallMs: clock.wallMs() };\n" +
      "    this.#freshness.addProof(processed,",
  },
  {
    name: "age_without_round",
    fault: "a leader confirms a follower's freshness without a response from a quorum",
    file: "src/core/consensus/confirmation.ts",
    find: "  if (!isRoundConfirmed(state, round)) return;\n",
    replace: "",
  },
  {
    name: "read_before_applied",
    fault: "a confirmed read is served before its read index is applied",
    trap: 41,
    file: "src/core/driver/requests/reads.ts",
    find: "if (this.#confirmedBatches[0]!.readIndex > this.#driver.readableIndex) return;",
    replace: "void this.#driver.readableIndex;",
  },
];

/** Mutations that break exactly-once execution. */
const commands: readonly Mutation[] = [
  {
    name: "no_deduplication",
    fault: "a retried command is applied twice",
    trap: 52,
    file: "src/core/state_machine/exactly_once/command_gate.ts",
    find: "this.#deduplication.cacheResult(bytes, context, result, digest, start);",
    replace: "",
  },
  {
    name: "chosen_id_forgotten",
    fault: "a retry with a chosen id is applied again after the cache has evicted its result",
    file: "src/core/state_machine/exactly_once/command_gate.ts",
    find: "this.#chosenIds.add(bytes, start, { index, digest, logTimeMs, isRejected });",
    replace: "void [index, logTimeMs, isRejected];",
  },
];

const snapshots: readonly Mutation[] = [
  {
    name: "snapshot_without_answers",
    fault: "the deduplication cache is not restored from a snapshot",
    trap: 52,
    kinds: ["kill", "leader_crash_in_batch", "resets", "power_loss"],
    file: "src/core/state_machine/exactly_once/command_gate.ts",
    find: "      this.#deduplication = table;\n",
    replace: "      void table;\n",
  },
  {
    name: "history_loses_a_change",
    fault: "a node loses the history of changes when it restores a snapshot",
    kinds: ["kill", "leader_crash_in_batch", "resets", "power_loss"],
    file: "src/stores/key_value/key_value_snapshot.ts",
    find: "    history.finish();\n",
    replace: "    history.finish();\n    state.table.history.compact(state.revision);\n",
  },
];

const time: readonly Mutation[] = [
  {
    name: "log_time_not_followed",
    fault: "log time does not continue from the timestamps that another leader wrote",
    trap: 52,
    file: "src/core/driver/log_writer.ts",
    find: "      logTime.onAppended(lastTimestampMs(received));\n",
    replace: "      void lastTimestampMs(received);\n",
  },
];

/** Mutations that make the states of nodes diverge although their logs are equal. */
const states: readonly Mutation[] = [
  {
    name: "expiry_by_the_local_clock",
    fault: "expiry uses each node's local clock instead of log time",
    file: "src/core/driver/apply/apply_loop.ts",
    find: "    context.logTimeMs = header.timestampMs;\n",
    replace: "    context.logTimeMs = Math.floor(this.#options.clock.nowMs());\n",
  },
  {
    name: "snapshot_without_floor",
    fault: "a restored deduplication cache loses the record of which request ids it evicted",
    trap: 52,
    file: "src/core/state_machine/exactly_once/deduplication_snapshot.ts",
    find: "this.#table.restoreCounters({ nowMs, floorMs, requeueCredits });",
    replace: "this.#table.restoreCounters({ nowMs, floorMs: 0, requeueCredits: 0 * floorMs });",
  },
];

const transactions: readonly Mutation[] = [
  {
    name: "one_compare_is_enough",
    fault: "a transaction succeeds if its last comparison is true, regardless of the others",
    file: "src/stores/key_value/key_value_transaction.ts",
    find: "if (succeeded) succeeded = yield* evaluateCompare(",
    replace: "succeeded = yield* evaluateCompare(",
  },
  {
    name: "transaction_in_part",
    fault: "a rejected transaction still applies the steps before the invalid one",
    file: "src/stores/key_value/key_value_transaction.ts",
    find: "  if (execution.refusal !== null) return execution.refusal;\n",
    replace: "  if (execution.refusal !== null) {\n" +
      '    const end = plan.steps.findIndex((step) => step.keepValue || "steps" in step);\n' +
      "    yield* execution.execute({ ...plan, steps: plan.steps.slice(0, end) });\n" +
      "    return execution.refusal;\n" +
      "  }\n",
  },
  {
    name: "past_shows_present",
    fault: "a read at an older revision returns the current value",
    file: "src/stores/key_value/key_value_table.ts",
    find: "NO_ENTRY : history.versionOf(id, revision);",
    replace: "NO_ENTRY : history.versionOf(id, revision) === NO_ENTRY ? NO_ENTRY : id;",
  },
];

export const nodeMutations: readonly Mutation[] = [
  ...storage,
  ...damage,
  ...driver,
  ...commands,
  ...snapshots,
  ...time,
  ...states,
  ...transactions,
  {
    name: "outdated_revocations_forwarded",
    fault: "The leader accepts the requests that a member without the latest revocation forwards.",
    file: "src/server/node/clients/client_service_connection.ts",
    find: "return isCurrent ? null : new NoQuorumError(OUTDATED_LIST);",
    replace: "return null;",
    simulator: "revocations",
  },
  {
    name: "revoked_requests_stay_pending",
    fault: "A member that has caught up completes the pending requests of a revoked client.",
    file: "src/wire/security/credentials.ts",
    find: "this.connections.cut((peer) => this.#isRevoked(peer));",
    replace: "",
    simulator: "revocations",
  },
  {
    name: "revoked_request_is_retried",
    fault: "The HTTP API keeps retrying a lock request after its client was revoked.",
    file: "src/server/gateways/api/api_connection.ts",
    find: "if (ids.some((id) => certificate.revokedIds.has(id))) listener();",
    replace: "",
    simulator: "revocations",
  },
  {
    name: "forwarding_keeps_old_revocations",
    fault: "A member that has caught up still forwards with the digest of its earlier list.",
    file: "src/server/node/clients/forwarder.ts",
    find: "isSameLeader && link.revocationDigest === this.#revocationDigest",
    replace: "isSameLeader",
    simulator: "revocations",
  },
];
