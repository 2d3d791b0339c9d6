/**
 * Validates `--store` and its related flags, and creates the state machine that they select.
 *
 * @module
 */
import type { SettingValues } from "../../flags/settings.ts";
import type { startSettings } from "../../flags/start_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { BUILT_IN, type UserMachine } from "./user_machine.ts";

type Values = SettingValues<(typeof startSettings)["shape"]>;

export function checkStoreFlags(values: Values): void {
  if (values.store !== "sql") {
    if (!Object.entries(values).some(([key, value]) => key.startsWith("sql") && value)) return;
    throw new UsageError("Cannot use the SQL settings without --store sql", {
      fix: ["add --store sql, or omit the flags that start with --sql-"],
    });
  }
  if (values.stateMachine !== BUILT_IN) {
    throw new UsageError(
      "Cannot use --state-machine with --store sql: a node runs only one state machine",
      {
        fix: ["omit one of the two flags"],
      },
    );
  }
  if (values.etcd !== undefined) {
    throw new UsageError(
      "Cannot use --etcd with --store sql: etcd's API needs a key-value cluster",
      {
        fix: ["omit --etcd; to serve libSQL clients, use --api HOST:PORT"],
      },
    );
  }
}

/**
 * Returns the node options for the SQL store, with the limits that the flags set. A witness ignores
 * `--store`, so that all nodes can share the setting.
 */
export async function openSqlStore(values: Values): Promise<Partial<UserMachine>> {
  if (values.witness) return {};
  const { sqlStore } = await import("../../../server/sql/sql_store.ts");
  const limits = {
    ...values.sqlTimeoutMs && { statementTimeoutMs: values.sqlTimeoutMs },
    ...values.sqlIdleTimeoutMs && { idleTimeoutMs: values.sqlIdleTimeoutMs },
    ...values.sqlTransactionBytes && { transactionBytes: values.sqlTransactionBytes },
    ...values.sqlMaxBytes && { maxBytes: values.sqlMaxBytes },
    ...values.sqlReaders && { readers: values.sqlReaders },
    followerReads: values.sqlFollowerReads !== "off",
  };
  const { sqlExtensions: extensions, sqlQuotedStrings: quotedStrings } = values;
  return { stateMachine: sqlStore({ ...limits, extensions, quotedStrings }) };
}
