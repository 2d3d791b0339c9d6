/**
 * Runs the pipeline from standard input as a child process would. Prints its results, and the most
 * parameter names that SQLite received in one statement.
 */
import process from "node:process";
import { buffer } from "node:stream/consumers";
import { loadSqlite } from "../../../../src/adapters/process/node_sqlite.ts";
import { Database } from "../../../../src/stores/sql/sqlite/database.ts";
import { Stream } from "../../../../src/stores/sql/sqlite/stream.ts";

const { prototype } = loadSqlite()!.DatabaseSync;
const { prepare } = prototype;
let nameCount = 0;
prototype.prepare = function (sql: string) {
  const names = sql.replaceAll(/\/\*.*?\*\//g, "").match(/[?:@$]\w+/g);
  nameCount = Math.max(nameCount, new Set(names).size);
  return prepare.call(this, sql);
};

const { text } = new Stream(new Database(process.argv[2]!)).run({
  type: "run",
  stream: 0,
  writes: "allow",
  reads: "all",
  body: await buffer(process.stdin),
  session: "",
  storedSql: "",
  tasksAhead: 0,
  pagesMax: Infinity,
  statisticsVersion: 0,
  firstDataVersion: 0,
});
console.log(JSON.stringify({ nameCount, results: JSON.parse(text) }));
