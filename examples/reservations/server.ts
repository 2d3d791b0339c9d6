/**
 * A reservation service with a live page. Each of its three processes embeds a node and can serve
 * any request. It needs `npm install zod`. Mails are printed, or posted to MAIL_URL if that is set.
 *
 * Usage: node reservations/server.ts --id 1 --port 8001 (or bun, or deno run -A)
 *
 * In two more terminals, run it with `--id 2 --port 8002` and `--id 3 --port 8003`. Then open
 * http://127.0.0.1:8001/. A request with a key is applied once, even if you repeat it on port 8002:
 *
 *   curl -H 'Idempotency-Key: 7f3a9c' -d '{"seat": "A1"}' http://127.0.0.1:8001/hold
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import process from "node:process";
import { text } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { AnswerForgottenError, HandlerError, InvalidRequestError, Raft, RefusedError } from "raft";
import reservations from "./machine.ts";

const BODY_BYTES_MAX = 1_024;
const page = readFileSync(new URL("page.html", import.meta.url));
const { values: options } = parseArgs({
  options: {
    id: { type: "string", default: "1" },
    port: { type: "string", default: "8001" },
    nodes: { type: "string", default: "127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203" },
  },
});
const peers = options.nodes.split(",").map((address, i) => ({ id: i + 1, address }));
// On a network address, the nodes need the result of `raft secret new`.
const secret = process.env["RAFT_SECRET"];
const raft = await Raft.start({
  nodeId: Number(options.id),
  dataPath: `reservations-data/${options.id}`,
  formation: { kind: "peers", peers },
  tls: secret ? { secret } : undefined,
  logger: console,
  stateMachine: reservations,
});
await raft.ready();
const client = reservations.client(raft);

/** Sends the seats as server-sent events: now, and after each change. */
async function streamSeats(response: ServerResponse): Promise<void> {
  const closed = new AbortController();
  const { signal } = closed;
  response.once("close", () => closed.abort());
  response.setHeader("X-Accel-Buffering", "no"); // nginx would otherwise delay the events
  response.writeHead(200, { "Content-Type": "text/event-stream", "Cache-Control": "no-store" });
  for await (const seats of client.seats.subscribe({ signal })) {
    // While this loop waits for a slow browser, the subscription keeps only the latest result.
    const isFull = !response.write(`data: ${JSON.stringify(seats)}\n\n`);
    if (isFull) await once(response, "drain", { signal });
  }
}

async function serve(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const { method, url, headers } = request;
  if (url === "/") return response.writeHead(200, { "Content-Type": "text/html" }).end(page);
  if (url === "/seats") return await streamSeats(response).finally(() => response.end());
  const command = url === "/hold" ? client.hold : url === "/confirm" ? client.confirm : null;
  if (method !== "POST" || command === null) return response.writeHead(404).end();
  if (!(Number(headers["content-length"]) <= BODY_BYTES_MAX)) return response.writeHead(413).end();
  const idempotencyKey = headers["idempotency-key"]?.toString();
  // The schema of the command validates the body.
  const result = await command(JSON.parse(await text(request)), { idempotencyKey });
  response.writeHead(200, { "Content-Type": "application/json" }).end(JSON.stringify(result));
}

function statusOf(error: unknown): number {
  if (error instanceof SyntaxError || error instanceof InvalidRequestError) return 400;
  if (error instanceof HandlerError) return 409;
  if (error instanceof AnswerForgottenError) return 410; // It was applied, so a retry must stop.
  if (error instanceof RefusedError && error.reasonCode === "request_id_reused") return 422;
  return 503; // The caller can retry with the same key, on any instance.
}

const server = createServer((request, response) => {
  serve(request, response).catch((error: Error) => {
    if (response.headersSent) return;
    response.writeHead(statusOf(error), { "Content-Type": "text/plain" }).end(error.message);
  });
});
await once(server.listen(Number(options.port), "127.0.0.1"), "listening");
console.log(`http://127.0.0.1:${options.port}/`);

for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => raft.stop());
const { error } = await raft.stopped;
server.close();
server.closeAllConnections();
if (error !== null) throw error;
