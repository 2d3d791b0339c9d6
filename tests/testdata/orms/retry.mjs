/**
 * Runs `retryTransaction` with the driver that the argument names, behind the proxy of
 * tests/e2e/kit/sql_fault_proxy.ts. The test bundles `retry_transaction.mjs` from the source.
 */
import assert from "node:assert/strict";
import process from "node:process";
import { connections } from "./connections.mjs";
import { retryTransaction } from "./retry_transaction.mjs";
import { runTool } from "./run_tool.mjs";

const driver = process.argv[2];
const url = process.env.DATABASE_URL;
const showsCodes = !["libsql", "typeorm", "mikro-orm"].includes(driver);
const retriesAllCodes = showsCodes && driver !== "@tursodatabase/serverless";
const COMMIT = '"commit';

let number = 0;
const transaction = ({ insert }) => insert([1, 2].map((part) => ({ driver, number, part })));
const statement = ({ query }) => query(`INSERT INTO parts VALUES ('${driver}', ${number}, 1)`);

async function setFault(fault) {
  return (await fetch(`${url}/fault`, { method: "POST", body: JSON.stringify(fault) })).json();
}

/** Injects the fault into the first attempt. */
async function check(work, fault, { isRetried }) {
  const connection = await connections[driver](url);
  const matchCounts = [];
  number += 1;
  await setFault(fault);
  const error = await retryTransaction(async () => {
    try {
      await work(connection);
    } finally {
      matchCounts.push(await setFault(null));
    }
  }).catch((error) => error);
  const context = `${driver}, ${JSON.stringify(fault)}: ${error}`;
  assert.equal(error === undefined, isRetried, context);
  assert.equal(matchCounts.length, isRetried ? 2 : 1, context);
  if (fault?.at === COMMIT) assert.equal(matchCounts[0], 1, `COMMIT is sent once by ${context}`);
}

if (driver === "prisma") await runTool(["prisma", "generate"]);

for (const at of ["insert", COMMIT]) {
  await check(transaction, { at, code: "STREAM_EXPIRED" }, { isRetried: showsCodes });
  const message = "The leader ended the transaction, because it was idle";
  await check(transaction, { at, code: "STREAM_EXPIRED", message }, { isRetried: false });
}
await check(transaction, { at: "begin", code: "QUEUE_TIMEOUT" }, { isRetried: retriesAllCodes });
await check(statement, { at: "insert", code: "UNAVAILABLE" }, { isRetried: retriesAllCodes });

// The error of a later ROLLBACK must not make a committed transaction look safe to retry.
for (const code of ["OUTCOME_UNKNOWN", "disconnect", "bad_gateway"]) {
  await check(statement, { at: "insert", code }, { isRetried: false });
  for (const later of [undefined, "no_leader", "stopping"]) {
    await check(transaction, { at: COMMIT, code, later }, { isRetried: false });
  }
}

// A trigger rejects this row with a message that imitates a retryable error.
const imitation = ({ insert }) => insert([{ driver: "STREAM_EXPIRED: text", number, part: 0 }]);
await check(imitation, null, { isRetried: false });
process.exit(0);
