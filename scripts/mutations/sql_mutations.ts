/**
 * Mutations of the SQL store's page machine, leader service and forwarding of requests.
 *
 * @module
 */
import type { Mutation } from "./mutation.ts";

export const sqlMutations: readonly Mutation[] = [
  {
    name: "sql_no_version_check",
    fault: "The page machine applies a change that was made for another version of the database.",
    simulator: "sql",
    file: "src/stores/sql/pages/page_machine.ts",
    find: "if (header.version !== state.version) return VOID;",
    replace: "",
  },
  {
    name: "sql_reply_before_commit",
    fault: "The SQL service replies before the cluster has committed the change.",
    simulator: "sql",
    file: "src/stores/sql/leader/committer.ts",
    find: "this.#heldReplies.push({ reply, position,",
    replace: 'reply.settle("committed");\n' +
      "this.#heldReplies.push({ reply: { ...reply, settle: () => {} }, position,",
  },
  {
    name: "sql_reply_ignores_position",
    fault: "A reply leaves after its round, although it has seen a later, uncommitted change.",
    simulator: "sql",
    file: "src/stores/sql/leader/committer.ts",
    find: "commits <= this.#committedPosition.commits && round",
    replace: "round",
  },
  {
    name: "sql_reply_ignores_round",
    fault: "A reply that has seen only committed changes leaves without a quorum.",
    simulator: "sql",
    file: "src/stores/sql/leader/committer.ts",
    find: " && round <= this.#finishedRound;",
    replace: ";",
    seedFactor: 8,
  },
  {
    name: "sql_begin_counts_as_confirmed",
    fault: "After a BEGIN that has not waited, the transaction's first read does not wait either.",
    simulator: "sql",
    file: "src/stores/sql/leader/scheduler.ts",
    find: "if (committer.isConfirmed(position, stream.round))",
    replace: "if (isInside || committer.isConfirmed(position, stream.round))",
    seedFactor: 4,
  },
  {
    name: "sql_unknown_as_rolled_back",
    fault: "A transaction with an unknown outcome is treated as rolled back.",
    simulator: "sql",
    file: "src/stores/sql/leader/committer.ts",
    find: "if (nextChangeId === null) this.#proposedCommits = target.commits;",
    replace: "",
  },
  {
    name: "sql_two_writers",
    fault: "A transaction loses the write lock between its requests.",
    simulator: "sql",
    file: "src/stores/sql/leader/scheduler.ts",
    find: 'if (isHolder && report.stream !== "writing") this.lock.release(stream);',
    replace: "if (isHolder) this.lock.release(stream);",
  },
  {
    name: "sql_rest_in_autocommit",
    fault: "The rest of a lost transaction runs in autocommit mode.",
    simulator: "sql",
    file: "src/stores/sql/protocol/transaction_guard.ts",
    find: 'if (head === "commit") this.state = "commit_failed";',
    replace: 'if (head !== "commit") return "run";\n this.state = "commit_failed";',
  },
  {
    name: "sql_failure_forgets_transaction",
    fault: "After a failed request, the next baton does not show that a transaction was lost.",
    simulator: "sql",
    file: "src/stores/sql/protocol/failure_response.ts",
    find: "guard: guard.state,",
    replace: 'guard: "none",',
  },
  {
    name: "sql_own_rollback_ignored",
    fault: "A transaction that SQLite has rolled back does not count as lost.",
    simulator: "sql",
    file: "src/stores/sql/protocol/transaction_guard.ts",
    find: 'this.state = head === "commit" ? "commit_failed" : "lost";',
    replace: 'this.state = "none";',
  },
  {
    name: "sql_resent_without_caller",
    fault: "A node that waits for a leader resends a request after its client has gone.",
    simulator: "sql",
    file: "src/server/gateways/api/cluster_calls.ts",
    find: 'if (signal?.aborted) throw new AbortedError(signal, "no");',
    replace: "if (signal?.aborted) signal = undefined;",
  },
  {
    name: "sql_restarted_without_caller",
    fault: "The leader runs a discarded request again after its caller has gone.",
    simulator: "sql",
    file: "src/stores/sql/leader/sql_service.ts",
    find: "if (call.caller.signal?.aborted) call.reply(CALLER_GONE);",
    replace: "if (caller.signal?.aborted && !isBound(baton) && !this.#isClosed) " +
      "this.#submitCall({ ...call, caller: { ...caller, signal: undefined } });",
  },
  {
    name: "sql_dead_forwarder_ignored",
    fault: "The leader keeps the queued requests of a forwarding node that has died.",
    simulator: "sql",
    file: "src/server/node/clients/client_service_connection.ts",
    find: "this.#calls?.abortAll();",
    replace: "",
  },
  {
    name: "sql_abandoned_statement_runs",
    fault: "A slow statement keeps running after its caller has gone.",
    simulator: "sql",
    file: "src/stores/sql/leader/watchdog.ts",
    find: "const ABANDONED_RUN_MS = 1_000;",
    replace: "const ABANDONED_RUN_MS = Infinity;",
    seedFactor: 4,
  },
];
