/**
 * Writes transactions of three rows on one connection of the driver that the argument names, until
 * the process is killed. See tests/e2e/sql_orms_test.ts.
 *
 * Prints one line for each event: "committed NUMBER", "failed NUMBER ERROR" or "paused NUMBER". A
 * transaction pauses after its first row while the file PAUSE_FILE exists.
 */
import { existsSync, writeSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { connections } from "./connections.mjs";

/**
 * One fault can fail a transaction and the `BEGIN` of the next one. The limit must be reached
 * within ten seconds, because MikroORM then replaces its connection, which hides a broken one.
 */
const FAILURES_IN_A_ROW_MAX = 4;
const INTERVAL_MS = 50;

const driver = process.argv[2];
const { DATABASE_URL, PAUSE_FILE } = process.env;
const report = (line) => writeSync(1, `${line.replaceAll("\n", " ")}\n`);

/** The pause blocks the thread, because the transactions of native libsql are synchronous. */
function* rowsOf(number) {
  yield { driver, number, part: 1 };
  if (existsSync(PAUSE_FILE)) report(`paused ${number}`);
  while (existsSync(PAUSE_FILE)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  yield { driver, number, part: 2 };
  yield { driver, number, part: 3 };
}

const { insert } = await connections[driver](DATABASE_URL);
for (let number = 1, failures = 0; failures <= FAILURES_IN_A_ROW_MAX; number += 1) {
  try {
    await insert(rowsOf(number));
    report(`committed ${number}`);
    failures = 0;
  } catch (error) {
    report(`failed ${number} ${error.code ?? ""} ${error.message}`);
    failures += 1;
  }
  await sleep(INTERVAL_MS);
}
console.error("The connection does not recover");
process.exit(1);
