/**
 * Assembles the SQL store from its state machine, SQLite and its HTTP routes.
 *
 * @module
 */
import { checkEnum, checkNumber, checkObject, invalidArgument } from "../../base/checks.ts";
import {
  SQL_READERS_MAX,
  SQL_TIMEOUT_MS_MAX,
  SQL_TRANSACTION_BYTES_MIN,
} from "../../base/limits.ts";
import { paths } from "../../base/runtime/lazy_builtins.ts";
import type { StateMachine } from "../../core/state_machine/state_machine.ts";
import { SQL_ROUTES } from "../gateways/api/sql_requests.ts";
import { serveHrana } from "./hrana_routes.ts";
import { PageCheck } from "../../stores/sql/pages/page_check.ts";
import { DEFAULT_SQL_LIMITS, type SqlLimits } from "../../stores/sql/protocol/sql_limits.ts";
import type { StartSqlProcess } from "../../stores/sql/protocol/sql_process.ts";
import { createSharedTables } from "../../stores/sql/sqlite/shared_tables.ts";
import { requireSqlite, startSqliteProcess } from "../../stores/sql/sqlite/start_process.ts";
import { SqlWithKeys } from "./sql_with_keys.ts";

const RANGES = {
  statementTimeoutMs: { min: 1, max: SQL_TIMEOUT_MS_MAX },
  idleTimeoutMs: { min: 1, max: SQL_TIMEOUT_MS_MAX },
  transactionBytes: { min: SQL_TRANSACTION_BYTES_MIN },
  maxBytes: { min: SQL_TRANSACTION_BYTES_MIN },
  readers: { min: 1, max: SQL_READERS_MAX, isInteger: true },
};

/**
 * Creates the SQL store for one node. Pass it as `stateMachine` to `Raft.start`. The `api` option
 * then serves libSQL clients. With `discovery` or `selfRepair`, pass `() => sqlStore()`.
 * The cluster also has a small key-value store, for locks, jobs and watches.
 *
 * @param options The limits that differ from their defaults, and in `extensions` the paths of the
 * SQLite extensions to load. Use the same extensions on every node.
 * @returns The state machine.
 * @throws {InvalidRequestError} If an option is invalid, or an extension cannot be loaded.
 */
export function sqlStore(
  options: Partial<SqlLimits> & {
    readonly extensions?: readonly string[] | undefined;
    /**
     * Whether a word in double quotes is text if no column has that name. The default is `refuse`.
     * Use the same value on every node. The value `guard` is deprecated.
     */
    readonly quotedStrings?: "allow" | "guard" | "refuse" | undefined;
  } = {},
): StateMachine {
  checkObject("the limits", options, "an object");
  const { extensions = [], quotedStrings = "refuse", ...limits } = options;
  checkEnum("quotedStrings", quotedStrings, ["allow", "guard", "refuse"]);
  const names = Object.keys(DEFAULT_SQL_LIMITS);
  const given = Object.entries(limits).filter(([, value]) => value !== undefined);
  for (const [name, value] of given) {
    if (!names.includes(name)) {
      throw invalidArgument("the limit", name, `one of ${names.join(", ")}`);
    }
    if (name !== "followerReads") checkNumber(name, value, RANGES[name as keyof typeof RANGES]);
    else if (typeof value !== "boolean") throw invalidArgument(name, value, "true or false");
  }
  const files = requireSqlite(extensions);
  const start: StartSqlProcess = (path, listener, pageCheck) =>
    startSqliteProcess(path, listener, pageCheck, { extensions: files, quotedStrings });
  const all = {
    ...DEFAULT_SQL_LIMITS,
    ...Object.fromEntries(given),
    hasDefaultTimeout: limits.statementTimeoutMs === undefined,
    hasDefaultSize: limits.transactionBytes === undefined,
  };
  const extensionNames = files.map((file) => paths.basename(file));
  return Object.assign(new SqlWithKeys(start, all), {
    extensionNames,
    pageCheck: new PageCheck(createSharedTables),
    quotedStrings,
    [SQL_ROUTES]: serveHrana,
  });
}
