/**
 * Opens a SQLite connection that has the operator's extensions. Its SQL cannot load native code.
 *
 * @module
 */
import {
  loadSqlite,
  type NativeDatabase,
  queryNative,
} from "../../../adapters/process/node_sqlite.ts";
import { withholdFunctionErrors } from "../../../adapters/sqlite_hook/function_errors.ts";
import { refusal } from "../text/sql_error.ts";
import { defineVectorFunctions } from "./vector_functions.ts";

/**
 * SQLite's standard values for the settings that change what a statement does. A system's library
 * can have other defaults. Apple's, which Bun uses on macOS, turns on `legacy_alter_table`, so a
 * renamed table would break its views and triggers. None of these pragmas reads the file.
 */
const STANDARD_PRAGMAS = `PRAGMA legacy_alter_table = OFF; PRAGMA recursive_triggers = OFF;
  PRAGMA trusted_schema = ON; PRAGMA automatic_index = ON; PRAGMA locking_mode = NORMAL`;

/** Opens a `node:sqlite` database with the standard pragmas and the extensions. */
export function openNative(
  path: string,
  extensions: readonly string[],
  options: object = {},
): NativeDatabase {
  const allowExtension = extensions.length > 0;
  const native = new (loadSqlite()!.DatabaseSync)(path, {
    ...options,
    allowExtension,
    // SQLite accepts such literals by default, so existing schemas and queries contain them.
    enableDoubleQuotedStringLiterals: true,
  });
  withholdFunctionErrors(native);
  if (allowExtension && native.enableLoadExtension === undefined) {
    throw new Error("this runtime cannot keep SQL from loading further extensions");
  }
  for (const file of extensions) native.loadExtension(file);
  if (allowExtension) native.enableLoadExtension!(false);
  native.exec(STANDARD_PRAGMAS);
  const refuse = (): never => {
    throw refusal("fts3_tokenizer()", "it gives access to raw memory addresses");
  };
  native.function("fts3_tokenizer", (_name) => refuse());
  native.function("fts3_tokenizer", (_name, _address) => refuse());
  const functions = allowExtension ? queryNative(native, "PRAGMA function_list") : [];
  const takenNames = functions.map(([name]) => String(name).toLowerCase());
  defineVectorFunctions(native, takenNames);
  // Schemas from Turso use this function for the default of an id.
  if (!takenNames.includes("uuid4")) native.function("uuid4", () => crypto.randomUUID());
  return native;
}
