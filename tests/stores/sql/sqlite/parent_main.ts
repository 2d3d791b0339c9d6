/** An application that runs the statements in its arguments, and prints a line for each. */
import process from "node:process";
import { requireSqlite } from "../../../../src/stores/sql/sqlite/start_process.ts";
import { Child } from "./child_kit.ts";

const [path, ...statements] = process.argv.slice(2);
requireSqlite();
const child = new Child(path!);
for (const sql of statements) void child.run([sql]).then(({ status }) => console.log(status));
