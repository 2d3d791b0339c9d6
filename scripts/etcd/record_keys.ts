/**
 * Sends the requests in tests/testdata/etcd/keys.txt to an empty etcd 3.4 and records the responses
 * in that file. Tests expect the same responses from our nodes.
 *
 * Usage: bun scripts/etcd/record_keys.ts HOST:PORT
 */
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import {
  fromGateway,
  readSteps,
  toGateway,
} from "../../tests/server/gateways/etcd/etcd_transcript.ts";
import { readArgs } from "../command_line.ts";

const [endpoint] = readArgs(import.meta.url);
const path = fileURLToPath(new URL("../../tests/testdata/etcd/keys.txt", import.meta.url));
let text = "";
for (const { call, request } of readSteps(readFileSync(path, "utf8"))) {
  const body = JSON.stringify(toGateway(request));
  const response = await fetch(`http://${endpoint}/v3/kv/${call}`, { method: "POST", body });
  const answer = fromGateway(await response.json());
  text += `${call} ${JSON.stringify(request)}\n  ${JSON.stringify(answer)}\n`;
}
writeFileSync(path, text);
