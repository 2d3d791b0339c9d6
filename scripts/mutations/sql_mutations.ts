/**
 * Mutations of the SQL store's page machine and leader service.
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
    find: "this.#heldReplies.push(reply);",
    replace: 'this.#heldReplies.push({ ...reply, settle: () => {} });\n reply.settle("committed");',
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
];
