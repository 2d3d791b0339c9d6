/**
 * Finds the default VFS of the runtime's own SQLite. A _VFS_ is the structure of functions through
 * which SQLite opens files: https://sqlite.org/vfs.html
 *
 * @module
 */
import { loadSqlite } from "../process/node_sqlite.ts";
import { allocate, POINTER_BYTES, readPointer, requireForeign } from "./native_memory.ts";
import { libraryWithSymbol } from "./symbol_library.ts";

const FCNTL_VFS_POINTER = 27;
/** The index of `vfs_find` in `sqlite3_api_routines` (sqlite3ext.h), which only ever grows. */
const VFS_FIND_INDEX = 141;

interface BunSqlite {
  Database: new (path: string) => {
    fileControl(operation: number, argument: Uint8Array): number;
    close(): void;
  };
}

/** Returns the address of the `sqlite3_vfs`. Throws if it cannot be found. */
export function findDefaultVfs(): number {
  const vfs = "Bun" in globalThis ? findByFileControl() : findByExtension();
  if (vfs === 0) throw new Error("SQLite did not reveal its VFS");
  return vfs;
}

/** `bun:sqlite` shares its SQLite with `node:sqlite`. */
function findByFileControl(): number {
  const { Database } = globalThis.process.getBuiltinModule("bun:sqlite") as BunSqlite;
  const database = new Database(":memory:");
  const result = allocate(POINTER_BYTES);
  database.fileControl(FCNTL_VFS_POINTER, result.bytes);
  database.close();
  return readPointer(result.address);
}

/** The runtime exports no function of SQLite, but SQLite passes a table of them to an extension. */
function findByExtension(): number {
  const foreign = requireForeign();
  let routines = 0;
  const entryPoint = foreign.callback(
    { args: ["i64", "i64", "i64"], result: "i32" },
    (_database, _error, table) => {
      routines = table;
      return 0;
    },
  );
  const database = new (loadSqlite()!.DatabaseSync)(":memory:", { allowExtension: true });
  database.loadExtension(libraryWithSymbol("sqlite3_extension_init", entryPoint));
  database.close();
  if (routines === 0) return 0;
  const address = readPointer(routines + VFS_FIND_INDEX * POINTER_BYTES);
  const findVfs = foreign.functionAt(address, { args: ["i64"], result: "i64" });
  const defaultName = 0;
  return findVfs(defaultName);
}
