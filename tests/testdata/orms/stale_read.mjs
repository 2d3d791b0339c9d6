/** Reads through a URL that ends with /stale/, which must refuse writes. */
import assert from "node:assert/strict";
import process from "node:process";
import { connections } from "./connections.mjs";

const { query } = await connections["@libsql/client"](process.env.DATABASE_URL);
await assert.rejects(query("DELETE FROM notes"), /SQLITE_READONLY|DENIED/);
const { rows } = await query("SELECT body FROM notes");
assert.deepEqual(rows.map(({ body }) => body), ["kept"]);
