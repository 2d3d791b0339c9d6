/**
 * Begins a transaction with the driver that the argument names, while another client has the write
 * lock. The driver must report the timeout, and its connection must stay usable.
 */
import assert from "node:assert/strict";
import process from "node:process";
import { connections } from "./connections.mjs";

const driver = process.argv[2];
const { insert, query } = await connections[driver](process.env.DATABASE_URL);
  await assert.rejects(async () => await insert([{ driver, number: 1, part: 1 }]), /QUEUE_TIMEOUT/);
  await query("SELECT count(*) FROM parts");
process.exit(0);
