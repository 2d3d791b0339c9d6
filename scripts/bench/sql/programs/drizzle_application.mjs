/**
 * An application that uses Drizzle, for measure_drizzle.ts. It connects to PostgreSQL or to a node's
 * HTTP API, or embeds a node. drizzle_systems.ts has the types of its options and messages.
 */
import assert from "node:assert/strict";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "@libsql/client";
import { eq } from "drizzle-orm";
import { drizzle as drizzleLibsql } from "drizzle-orm/libsql";
import { drizzle as drizzlePostgres } from "drizzle-orm/node-postgres";
import * as pgCore from "drizzle-orm/pg-core";
import * as sqliteCore from "drizzle-orm/sqlite-core";
import pg from "pg";

const USERS = 1_000;
const POSTS_PER_USER = 20;
const BODY = "x".repeat(100);

const { isPostgres, embedded, concurrency, authToken } = JSON.parse(process.argv[2]);

const { integer, text } = isPostgres ? pgCore : sqliteCore;
const table = isPostgres ? pgCore.pgTable : sqliteCore.sqliteTable;
const users = table("users", { id: integer().primaryKey(), name: text(), email: text() });
const posts = table("posts", { id: integer().primaryKey(), author: integer(), title: text() });
const events = table("events", { id: integer().primaryKey(), author: integer(), body: text() });

const numbers = (count) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;
const CREATION = [
  "CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, email TEXT)",
  "CREATE TABLE posts (id INTEGER PRIMARY KEY, author INTEGER, title TEXT)",
  "CREATE INDEX posts_author ON posts (author)",
  `CREATE TABLE events (id ${isPostgres ? "SERIAL" : "INTEGER"} PRIMARY KEY,
    author INTEGER, body TEXT)`,
  `${numbers(USERS)} INSERT INTO users SELECT i, 'User ' || i, i || '@example.com' FROM n`,
  `${numbers(USERS * POSTS_PER_USER)}
    INSERT INTO posts SELECT i, i % ${USERS} + 1, 'Post number ' || i FROM n`,
  "ANALYZE",
];

const QUERIES = {
  async read(db, id) {
    const [user] = await db.select().from(users).where(eq(users.id, id));
    assert.equal(user.id, id);
  },
  async join(db, id) {
    const rows = await db.select({ id: posts.id, title: posts.title, name: users.name })
      .from(posts).innerJoin(users, eq(users.id, posts.author)).where(eq(users.id, id));
    assert.equal(rows.length, POSTS_PER_USER);
  },
  async insert(db, id) {
    await db.insert(events).values({ author: id, body: BODY });
  },
};

const randomUser = () => 1 + Math.floor(Math.random() * USERS);

/** Returns a function that creates the node's `fetch` for a consistency. */
async function startNode({ packageUrl, options }) {
  const { Raft } = await import(`${packageUrl}/entry/mod.js`);
  const { sqlFetch, sqlStore } = await import(`${packageUrl}/entry/sql.js`);
  const raft = await Raft.start({ ...options, stateMachine: sqlStore() });
  return (consistency) => sqlFetch(raft, { consistency });
}

const fetchOf = embedded && await startNode(embedded);
const databases = new Map();

function connect(url, consistency) {
  if (isPostgres) {
    // Otherwise the pool would close its connections during the other systems' turns.
    const options = { connectionString: url, max: concurrency, idleTimeoutMillis: 0 };
    return drizzlePostgres(new pg.Pool(options));
  }
  const options = { url, concurrency, authToken, fetch: fetchOf?.(consistency) };
  return drizzleLibsql(createClient(options));
}

function databaseOf({ url, consistency }) {
  const key = `${url} ${consistency}`;
  if (!databases.has(key)) databases.set(key, connect(url, consistency));
  return databases.get(key);
}

/** Starts each insert on time, even if the earlier ones have not finished. */
async function insertAtRate(db, perSecond, seconds) {
  await Promise.all(Array.from({ length: perSecond * seconds }, async (_, at) => {
    await sleep(1_000 * at / perSecond);
    await QUERIES.insert(db, randomUser());
  }));
}

async function runLoad(db, { query, inFlight, seconds, writesPerSecond = 0 }) {
  const startMs = performance.now();
  const background = insertAtRate(db, writesPerSecond, seconds);
  let count = 0;
  await Promise.all(Array.from({ length: inFlight }, async () => {
    do {
      await QUERIES[query](db, randomUser());
      count += 1;
    } while (performance.now() - startMs < 1_000 * seconds);
  }));
  const elapsedSeconds = (performance.now() - startMs) / 1_000;
  await background;
  return [count, elapsedSeconds];
}

process.on("disconnect", () => process.exit(0));
process.on("message", async ({ connection, load }) => {
  const db = databaseOf(connection);
  if (load !== null) return process.send(await runLoad(db, load));
  for (const statement of CREATION) await (isPostgres ? db.execute(statement) : db.run(statement));
  process.send([]);
});
process.send("ready");
