// Runs a script in a file with the real libSQL engine. Usage: node write_libsql_file.mjs FILE SQL
import process from "node:process";
import Database from "libsql";

const database = new Database(process.argv[2]);
database.exec(process.argv[3]);
database.close();
