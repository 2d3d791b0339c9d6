/** Compares the hints for real SQLite pages and traces with the results that have really changed. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { loadSqlite, prepareNative } from "../../../../src/adapters/process/node_sqlite.ts";
import { LiveHints } from "../../../../src/stores/sql/live/live_hints.ts";
import { keyOfText, tracedKeys } from "../../../../src/stores/sql/live/live_keys.ts";
import { SqlQuery } from "../../../../src/stores/sql/live/live_query.ts";
import { readLiveReply } from "../../../../src/stores/sql/live/live_statement.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { LoneFollower, numbers } from "../follower/compare_follower.ts";
import { CLOSE, skip, summary, withChild } from "../sqlite/child_kit.ts";

const [USERS, PROJECTS, TASKS, COMMITS] = [120, 60, 480, 150];

/** `USER` stands for the user's key as a literal. Otherwise that key is the only argument. */
const SHAPES = [
  `SELECT t.id, t.title FROM memberships m JOIN tasks t ON t.project_id = m.project_id
   WHERE m.user_id = ? ORDER BY t.id`,
  `SELECT p.name, count(t.id) FROM memberships m JOIN projects p ON p.id = m.project_id
   LEFT JOIN tasks t ON t.project_id = p.id WHERE m.user_id = ? GROUP BY p.id`,
  `SELECT t.title, p.name FROM tasks t JOIN projects p ON p.id = t.project_id
   WHERE t.assignee_id = USER ORDER BY t.id`,
  `SELECT title FROM "my tasks" WHERE who = ? ORDER BY title`,
  `SELECT name FROM projects p WHERE id IN (SELECT project_id FROM memberships WHERE user_id = ?)
   AND EXISTS (SELECT 1 FROM tasks WHERE project_id = p.id AND priority = 1) ORDER BY name`,
  "SELECT title FROM memberships NATURAL JOIN tasks WHERE user_id = ? ORDER BY title",
  `WITH mine AS (SELECT project_id FROM memberships WHERE user_id = USER)
   SELECT title FROM mine JOIN tasks USING (project_id)
   UNION SELECT name FROM users WHERE id = USER`,
  `select "name", (select json_group_array(json_array((select json_group_array("title")
   from (select * from "tasks" "t" where "t"."project_id" = "m"."project_id") "t")))
   from "memberships" "m" where "m"."user_id" = "users"."id") from "users" where "users"."id" = ?`,
];

interface Variant {
  readonly type: string;
  /** Returns the SQL for the key of the row with a number. Each table has another `kind`. */
  readonly key: (kind: number, number: string | number) => string;
  readonly tableOptions?: string;
  readonly pragma?: string;
  /** The size of a value that precedes the foreign keys of each task. */
  readonly bodyBytes?: number;
}

const INTEGERS: Variant = { type: "INTEGER", key: (_, number) => `(${number})` };
const UUIDS: Variant = {
  type: "TEXT",
  key: (kind, number) => `printf('%08x-0000-4000-8000-%012x', ${number}, ${kind})`,
};
const VARIANTS: Record<string, Variant> = {
  "integers": INTEGERS,
  "UUIDs": UUIDS,
  "UUIDs in large rows without rowid": {
    ...UUIDS,
    tableOptions: "WITHOUT ROWID",
    bodyBytes: 5_000,
  },
  "negative 64-bit integers in large rows": {
    type: "INTEGER",
    key: (kind, number) => `(${kind} * 1000000 + ${number} - (1 << 62))`,
    bodyBytes: 9_000,
  },
  "blobs": { type: "BLOB", key: (kind, number) => `CAST(${UUIDS.key(kind, number)} AS BLOB)` },
  "text in UTF-16": { ...UUIDS, pragma: "PRAGMA encoding = 'UTF-16le';" },
};

function scriptOf({ type, key, tableOptions = "", pragma = "", bodyBytes = 0 }: Variant): string {
  return `${pragma}
    CREATE TABLE users (id ${type} PRIMARY KEY, name) ${tableOptions};
    CREATE TABLE projects (id ${type} PRIMARY KEY, name) ${tableOptions};
    CREATE TABLE memberships (user_id ${type}, project_id ${type},
      PRIMARY KEY (user_id, project_id)) ${tableOptions};
    CREATE TABLE tasks (id ${type} PRIMARY KEY, body DEFAULT (zeroblob(${bodyBytes})),
      project_id ${type}, assignee_id ${type}, title, priority) ${tableOptions};
    CREATE INDEX by_project ON tasks (project_id);
    CREATE INDEX by_assignee ON tasks (assignee_id);
    CREATE VIEW visible AS SELECT user_id, title FROM memberships JOIN tasks USING (project_id);
    CREATE VIEW "my tasks" (who, title) AS SELECT * FROM visible -- a comment
    ;
    ${numbers(USERS)} INSERT INTO users SELECT ${key(1, "i")}, 'User ' || i FROM n;
    ${numbers(PROJECTS)} INSERT INTO projects SELECT ${key(2, "i")}, 'Project ' || i FROM n;
    ${numbers(2 * USERS)} INSERT OR IGNORE INTO memberships
      SELECT ${key(1, "(i + 1) / 2")}, ${key(2, `1 + i * 7 % ${PROJECTS}`)} FROM n;
    ${numbers(TASKS)} INSERT INTO tasks (id, project_id, assignee_id, title, priority)
      SELECT ${key(3, "i")}, ${key(2, `1 + i % ${PROJECTS}`)}, ${key(1, `1 + i * 11 % ${USERS}`)},
        'Task ' || i, i % 7 FROM n;`;
}

function randomWrite({ key }: Variant, prng: Prng, count: number): string {
  const user = key(1, prng.range(1, USERS));
  const project = key(2, prng.range(1, PROJECTS));
  const task = key(3, prng.range(1, TASKS));
  return prng.pick([
    `INSERT INTO tasks (id, project_id, assignee_id, title, priority)
     VALUES (${key(3, TASKS + count)}, ${project}, ${user}, 'New ${count}', ${count % 7})`,
    `UPDATE tasks SET title = title || '!' WHERE id = ${task}`,
    `UPDATE tasks SET project_id = ${project}, assignee_id = ${user} WHERE id = ${task}`,
    `DELETE FROM tasks WHERE id = ${task}`,
    `UPDATE projects SET name = 'Renamed ${count}' WHERE id = ${project}`,
    `UPDATE users SET name = 'Renamed ${count}' WHERE id = ${user}`,
    `INSERT OR IGNORE INTO memberships VALUES (${user}, ${project})`,
  ]);
}

async function call(follower: LoneFollower, statement: string, isTrace: boolean) {
  const body = `{"requests":[{"type":"execute","stmt":${statement}},{"type":"close"}]}`;
  // This waits until the follower's database is open.
  await follower.answer("SELECT 1");
  const reply = await follower.service.read(new TextEncoder().encode(body), {
    caller: { name: "", may: "read", staleRead: "allowed", liveRun: { ranMs: 0, isTrace } },
    freshness: { consistency: "stale", maxAgeMs: 0 },
    authorize: () => {},
  });
  const result = readLiveReply(reply!);
  if (result instanceof Error) throw result;
  return result;
}

async function trace(follower: LoneFollower, statement: string): Promise<number[]> {
  return tracedKeys(statement, await call(follower, statement, true));
}

function readHints(hints: LiveHints): Set<SqlQuery> {
  const hinted = new Set<SqlQuery>();
  while (hints.hasUnreadChanges) hints.readNext((query) => hinted.add(query));
  return hinted;
}

/** As a JavaScript client sends it. */
function argumentOf(value: unknown): object {
  if (value instanceof Uint8Array) {
    return { type: "blob", base64: btoa(String.fromCharCode(...value)) };
  }
  if (typeof value === "string") return { type: "text", value };
  const isSafe = Number.isSafeInteger(Number(value));
  return isSafe ? { type: "float", value: Number(value) } : { type: "integer", value: `${value}` };
}

async function measure(follower: LoneFollower, variant: Variant) {
  const twin = new (loadSqlite()!.DatabaseSync)(":memory:", {});
  const commit = (script: string) => {
    twin.exec(script);
    follower.commit(script);
  };
  commit(scriptOf(variant));
  const hints = new LiveHints(follower.machine);
  const users = prepareNative(twin, "SELECT id, quote(id) FROM users ORDER BY name").all();
  const all = users.map(([id, literal], at) => {
    const sql = SHAPES[at % SHAPES.length]!.replaceAll("USER", `${literal}`);
    const args = sql.includes("?") ? [id!] : [];
    const prepared = prepareNative(twin, sql);
    const query = new SqlQuery(JSON.stringify({ sql, args: args.map(argumentOf) }));
    return { query, read: () => prepared.all(...args).join(";"), last: "none" };
  });
  const counts = { changed: 0, found: 0, hinted: 0 };
  const prng = new Prng(1);
  for (let count = 0; count <= COMMITS; count += 1) {
    if (count > 0) commit(randomWrite(variant, prng, count));
    const hinted = readHints(hints);
    counts.hinted += hinted.size;
    for (const one of all) {
      const result = one.read();
      if (result === one.last) continue;
      if (count > 0) counts.changed += 1;
      if (hinted.has(one.query)) counts.found += 1;
      one.last = result;
      hints.setKeys(one.query, await trace(follower, one.query.text));
    }
  }
  twin.close();
  return counts;
}

describe("hints for live SQL queries", { skip }, () => {
  for (const [name, variant] of sliceOf(Object.entries(VARIANTS), { oneIn: 3 })) {
    it(
      `find 99 % of the changes, and select few queries, with ${name}`,
      { timeout: 120_000 },
      () =>
        new LoneFollower().use(async (follower) => {
          const { changed, found, hinted } = await measure(follower, variant);
          const figures = `${hinted} hints found ${found} of ${changed} changes`;
          assert.ok(changed > COMMITS && found >= 0.99 * changed, figures);
          assert.ok(hinted < COMMITS * USERS / 4, figures);
        }),
    );
  }

  const JOIN = JSON.stringify({ sql: "SELECT c FROM a JOIN b ON b.k = a.k WHERE a.id = 1" });
  const tablesWith = (key: string, columnOfB: string) =>
    `CREATE TABLE a (id INTEGER PRIMARY KEY, k); INSERT INTO a VALUES (1, '${key}');
     CREATE TABLE b (${columnOfB}, c); INSERT INTO b VALUES ('${key}', 0)`;

  it(
    "follow a schema change, an import and a snapshot",
    { timeout: 60_000 },
    () =>
      new LoneFollower().use(async (follower) => {
        const hasKey = async (key: string) =>
          (await trace(follower, JOIN)).includes(keyOfText(key));
        follower.commit(tablesWith("old", "k"));
        assert.equal(await hasKey("old"), false);
        // The imported database has the same schema cookie.
        follower.commit(tablesWith("new", "k UNIQUE"), { isImport: true });
        assert.equal(await hasKey("new"), true);
        follower.commit("DROP TABLE b; CREATE TABLE b (k, c); INSERT INTO b VALUES ('new', 0)");
        assert.equal(await hasKey("new"), false);
        follower.commit("CREATE INDEX by_k ON a (k)");
        const [hints, query] = [new LiveHints(follower.machine), new SqlQuery(JOIN)];
        hints.setKeys(query, await trace(follower, JOIN));
        follower.commit("UPDATE b SET c = zeroblob(9000)");
        await follower.installSnapshot();
        assert.deepEqual([...readHints(hints)], [query]);
        follower.commit("UPDATE b SET c = 'short'");
        assert.deepEqual([...readHints(hints)], [query]);
      }),
  );

  it(
    "follow a schema change on a connection that stays open, as on the leader",
    withChild(async (child) => {
      const traced = async () => {
        const { results } = await child.run(["SELECT a, b FROM t", CLOSE], { isTrace: true });
        return summary(results[0]);
      };
      await child.run(["ALTER TABLE t ADD b", "INSERT INTO t VALUES ('one', 'two')", CLOSE]);
      assert.equal(await traced(), "one");
      await child.run(["CREATE INDEX by_b ON t (b)", CLOSE]);
      assert.equal(await traced(), "one,two");
    }),
  );

  it(
    "keep the stated keys if the copy fails or scans",
    { timeout: 60_000 },
    () =>
      new LoneFollower().use(async (follower) => {
        follower.commit(`CREATE TABLE t (id INTEGER PRIMARY KEY, v);
        ${numbers(30_000)} INSERT INTO t SELECT i, i FROM n`);
        for (const sql of ["SELECT id FROM t WHERE rowid = 7", "SELECT id FROM t WHERE v = 7"]) {
          assert.deepEqual(await trace(follower, JSON.stringify({ sql })), [keyOfText("7")]);
        }
        // Without a limit, this copy would not end.
        const endless = "SELECT count(*) FROM t a, t b, t c WHERE a.id + b.id + c.id > 0";
        await trace(follower, JSON.stringify({ sql: endless }));
        // The interrupted copy must not keep its snapshot.
        follower.commit("DELETE FROM t");
        assert.equal(await follower.answer("SELECT count(*) FROM t"), "0");
      }),
  );

  it("ignore a key of very many queries, and stop with the last key", () =>
    new LoneFollower().use((follower) => {
      const { machine } = follower;
      follower.commit("CREATE TABLE t (v)");
      const hints = new LiveHints(machine);
      const queries = Array.from({ length: 201 }, (_, at) => new SqlQuery(`${at}`));
      for (const query of queries) hints.setKeys(query, [keyOfText("open")]);
      follower.commit("INSERT INTO t VALUES ('open')");
      assert.equal(readHints(hints).size, 0);
      hints.setKeys(queries.pop()!, []);
      follower.commit("INSERT INTO t VALUES ('open')");
      assert.equal(readHints(hints).size, 200);
      for (const query of queries) hints.setKeys(query, []);
      assert.deepEqual([machine.onPagePatched, machine.changeListeners.size], [null, 0]);
      return Promise.resolve();
    }));
});
