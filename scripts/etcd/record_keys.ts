/**
 * Asks an etcd 3.4 that is empty what it answers to the requests in tests/testdata/etcd/keys.txt,
 * and writes the answers there: tests expect the same of a node.
 *
 * Usage: bun scripts/etcd/record_keys.ts HOST:PORT
 */
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import {
  readableAnswer,
  readStory,
  toGateway,
} from "../../tests/server/gateways/etcd/etcd_story.ts";
import { readWords } from "../command_line.ts";

const [endpoint] = readWords(import.meta.url);
const path = fileURLToPath(new URL("../../tests/testdata/etcd/keys.txt", import.meta.url));
let text = "";
for (const { call, request } of readStory(readFileSync(path, "utf8"))) {
  const body = JSON.stringify(toGateway(request));
  const response = await fetch(`http://${endpoint}/v3/kv/${call}`, { method: "POST", body });
  const answer = readableAnswer(await response.json());
  text += `${call} ${JSON.stringify(request)}\n  ${JSON.stringify(answer)}\n`;
}
writeFileSync(path, text);
