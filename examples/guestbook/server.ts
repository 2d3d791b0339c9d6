/**
 * One instance of the guestbook. Its embedded node replicates both the tables and the keys, so the
 * application needs no database server, lock service or message broker. start.ts runs three
 * instances.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import process from "node:process";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { createClient } from "@libsql/client";
import { desc } from "drizzle-orm";
import { drizzle } from "drizzle-orm/libsql";
import { migrate } from "drizzle-orm/libsql/migrator";
import { acquireLock, KeyValueClient, Raft } from "raft";
import { sqlFetch, sqlStore, subscribeSql } from "raft/sql";
import { scheduleReports } from "./report_job.ts";
import { messages, reports } from "./schema.ts";

const BODY_BYTES_MAX = 1_024;
const STOP_TIMEOUT_MS = 3_000;
const page = readFileSync(new URL("page.html", import.meta.url));
const { values: options } = parseArgs({
  options: {
    id: { type: "string", default: "1" },
    ports: { type: "string", default: "8001,8002,8003" },
    nodes: {
      type: "string",
      default: "127.0.0.1:7301,127.0.0.1:7302,127.0.0.1:7303",
    },
    data: { type: "string", default: "guestbook-data" },
    period: { type: "string", default: "10" },
  },
});
const instance = Number(options.id);
const port = Number(options.ports.split(",")[instance - 1]);
if (!/^[1-9]\d*$/.test(options.period)) {
  throw new Error("--period must be a number of seconds");
}

const peers = options.nodes.split(",").map((address, i) => ({
  id: i + 1,
  address,
}));
// On a network address, the nodes need the result of `raft secret new`.
const secret = process.env["RAFT_SECRET"];
const raft = await Raft.start({
  nodeId: instance,
  dataPath: `${options.data}/${instance}`,
  formation: { kind: "peers", peers },
  tls: secret ? { secret } : undefined,
  stateMachine: sqlStore(),
});
await raft.ready();
const db = drizzle(createClient({ url: "http://raft", fetch: sqlFetch(raft) }));
const keys = new KeyValueClient(raft);

/** Without the lock, instances that start together would all try to apply the same migration. */
async function migrateUnderLock(): Promise<void> {
  const lock = await acquireLock(keys, "locks/migrations");
  try {
    await migrate(db, { migrationsFolder: fileURLToPath(new URL("migrations", import.meta.url)) });
  } finally {
    await lock.release();
  }
}

// A change of leader can interrupt the migration. A second attempt skips the steps that committed.
await migrateUnderLock().catch(migrateUnderLock);

const queries = {
  messages: db.select().from(messages).orderBy(desc(messages.position)).limit(50),
  reports: db.select().from(reports).orderBy(desc(reports.scheduledAt)).limit(5),
};

/** Sends the state as server-sent events: now, and after each change. */
async function streamState(response: ServerResponse): Promise<void> {
  const closed = new AbortController();
  const { signal } = closed;
  response.once("close", () => closed.abort());
  // The status is sent first, because a browser does not reconnect after an error status.
  response.writeHead(200, {
    "Content-Type": "text/event-stream",
    "Cache-Control": "no-store",
    "X-Accel-Buffering": "no", // nginx would otherwise delay the events
  });
  const state = { instance, messages: await queries.messages, reports: await queries.reports };
  await Promise.all(
    Object.entries(queries).map(async ([name, query]) => {
      for await (const _result of subscribeSql(raft, query.toSQL(), { signal })) {
        // Drizzle reads the rows again, to convert them to the types of the schema.
        Object.assign(state, { [name]: await query, leader: raft.status().leader?.id });
        // The other subscription may have failed, and ended the response.
        if (response.writableEnded) return;
        const isFull = !response.write(`data: ${JSON.stringify(state)}\n\n`);
        if (isFull) await once(response, "drain", { signal });
      }
    }),
  );
}

async function serve(
  request: IncomingMessage,
  response: ServerResponse,
): Promise<unknown> {
  const { method, url = "", headers } = request;
  if (url === "/") {
    return response.writeHead(200, { "Content-Type": "text/html" }).end(page);
  }
  if (url === "/events") {
    return await streamState(response).finally(() => response.end());
  }
  const key = /^\/messages\/([\w-]{1,64})$/.exec(url)?.[1];
  if (method !== "PUT" || key === undefined) {
    return response.writeHead(404).end();
  }
  if (!(Number(headers["content-length"]) <= BODY_BYTES_MAX)) {
    return response.writeHead(413).end();
  }
  await db.insert(messages).values({ key, body: await text(request) })
    .onConflictDoNothing();
  response.writeHead(204).end();
}

const server = createServer((request, response) => {
  serve(request, response).catch((error: Error) => {
    if (response.headersSent) return;
    console.error(
      `instance ${instance}: ${request.url} failed: ${error.cause ?? error}`,
    );
    // The caller can repeat the request with the same key, on any instance.
    response.writeHead(503).end();
  });
});
await once(server.listen(port, "127.0.0.1"), "listening");
console.log(
  `instance ${instance}: http://127.0.0.1:${port}/ (process ${process.pid})`,
);

const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) {
  process.on(signal, () => stopping.abort());
}
void raft.stopped.then(() => stopping.abort());
const periodMs = Number(options.period) * 1000;
const reporting = scheduleReports({
  db,
  keys,
  instance,
  periodMs,
  signal: stopping.signal,
});

await once(stopping.signal, "abort");
// A running job cannot finish if the other instances have stopped, so the wait has a limit.
await Promise.race([reporting, setTimeout(STOP_TIMEOUT_MS, null, { ref: false })]);
server.close();
server.closeAllConnections();
await raft.stop();
const { error } = await raft.stopped;
if (error !== null) throw error;
