/**
 * Writes a key and reads it back, without the `raft` package. Run it in a clone, after `npm ci`.
 *
 * Usage: node examples/protocol_client/main.ts HOST:PORT[,HOST:PORT...] KEY VALUE
 */
import process from "node:process";
import { ProtocolClient } from "./client.ts";

const [endpoints, key, value] = process.argv.slice(2);
if (endpoints === undefined || key === undefined || value === undefined) {
  console.error("Usage: main.ts HOST:PORT[,HOST:PORT...] KEY VALUE");
  process.exit(2);
}

const client = new ProtocolClient(endpoints.split(","));
console.log(`Wrote revision ${await client.put(key, value)}`);
console.log(`Read ${await client.get(key)}`);
