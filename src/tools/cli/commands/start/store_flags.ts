/**
 * Validates `--store` and its related flags, and creates the state machine that they select.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import type { CommandContext } from "../../command.ts";
import { dataPathOf, type StartValues } from "./node_plan.ts";
import { BUILT_IN, openMachine, type UserMachine } from "./user_machine.ts";

/** A witness ignores `--store`, so that all nodes can share one configuration file. */
export async function openStore(
  context: CommandContext,
  values: StartValues,
): Promise<Partial<UserMachine>> {
  const limits = {
    ...values.sqlTimeoutMs && { statementTimeoutMs: values.sqlTimeoutMs },
    ...values.sqlIdleTimeoutMs && { idleTimeoutMs: values.sqlIdleTimeoutMs },
    ...values.sqlTransactionBytes && { transactionBytes: values.sqlTransactionBytes },
  };
  if (values.store !== "sql") {
    if (Object.keys(limits).length > 0) {
      throw new UsageError("Cannot use the SQL limits without --store sql", {
        fix: [
          "add --store sql, or omit --sql-timeout, --sql-idle-timeout and --sql-transaction-size",
        ],
      });
    }
    return await openMachine(context, { dataPath: dataPathOf(values), path: values.stateMachine });
  }
  if (values.stateMachine !== BUILT_IN) {
    throw new UsageError("Cannot use --state-machine with --store sql: a node runs only one", {
      fix: ["omit one of the two flags"],
    });
  }
  if (values.etcd !== undefined) {
    throw new UsageError("Cannot use --etcd with --store sql: the SQL store has no keys", {
      fix: ["omit --etcd; to serve libSQL clients, use --api HOST:PORT"],
    });
  }
  if (values.witness) return {};
  const { sqlStore } = await import("../../../../server/sql/sql_store.ts");
  return { stateMachine: sqlStore(limits) };
}
