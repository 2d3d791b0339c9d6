// Compares random ALTER COLUMN statements and vector queries with the real libSQL engine. Each
// accepted difference is in docs/reference/sql.md. Usage: node compare_dialect.mjs SEED ROUNDS
import assert from "node:assert/strict";
import process from "node:process";
import { createClient } from "@libsql/client";

const [firstSeed, rounds] = process.argv.slice(2).map(Number);
const raft = createClient({ url: process.env.DATABASE_URL });
const libsql = createClient({ url: ":memory:" });
const counts = { altered: 0, contradicted: 0, changedKey: 0, searches: 0 };
let state;

function random(limit) {
  state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
  return Math.floor(state / 2 ** 32 * limit);
}
const pick = (list) => list[random(list.length)];
const sometimes = (text) => random(4) === 0 ? text : "";

/** Returns the rows, or the error. */
function run(client, sql, args = []) {
  return client.execute({ sql, args })
    .then(({ rows }) => rows.map((row) => Array.from(row)), (error) => error);
}
const failed = (result) => result instanceof Error;

/** Runs a statement on both engines. Either both fail, or both return the same rows. */
async function compare(sql, args) {
  const [own, expected] = [await run(raft, sql, args), await run(libsql, sql, args)];
  if (failed(own) && failed(expected)) return own;
  assert.deepEqual(own, expected, `${sql}: ${own}, but libSQL has ${expected}`);
  return own;
}

async function requireIntact(sql) {
  assert.deepEqual(await run(raft, "PRAGMA integrity_check"), [["ok"]], sql);
}

const TYPES = ["", "INTEGER", "TEXT", "REAL", "BLOB", "NUMERIC", "VARCHAR(9)", "F32_BLOB(1)"];
const VALUES = ["NULL", "1", "-7", "2.0", "2.5", "'3'", "' 4.0 '", "'a b'", "''", "x'01'"];

function randomColumn(name) {
  const type = pick(TYPES);
  const rules = sometimes(" NOT NULL") + sometimes(` DEFAULT ${pick(VALUES)}`) +
    sometimes(` CHECK (${name} ${pick(["<>", ">"])} ${pick(VALUES)})`);
  return { type, rules };
}

async function compareAlterColumn() {
  const [a, b, late] = ["a", "b", "late"].map(randomColumn);
  const columns = { a, b, late };
  const keys = { a: "", b: sometimes(" COLLATE NOCASE"), late: "" };
  const define = (name) => `${name} ${columns[name].type}${columns[name].rules}${keys[name]}`;
  const insert = (names) =>
    compare(`INSERT INTO t (id, ${names}) VALUES (${random(1e6)}, ${names.map(() => pick(VALUES))})`);
  const read = (table) => `SELECT id, quote(a), quote(b), quote(late) FROM ${table} ORDER BY id`;
  await compare("DROP TABLE IF EXISTS t");
  await compare(
    `CREATE TABLE t (id INTEGER PRIMARY KEY, ${define("a")}, ${define("b")})` +
      sometimes(" WITHOUT ROWID"),
  );
  await compare("CREATE INDEX by_a ON t (a, b)");
  await insert(["a", "b"]);
  // A default that the type would convert is read differently by different versions of SQLite.
  late.rules = ` DEFAULT ${pick(["NULL", "'a b'", "x'01'"])}`;
  await compare(`ALTER TABLE t ADD COLUMN ${define("late")}`);
  if (random(2) === 0) await compare("CREATE INDEX by_late ON t (late)");
  // Both engines would replace a missing NULL with a required default: see `compareRequired`.
  if (late.rules === " DEFAULT NULL") await run(raft, "UPDATE t SET late = late");
  // Without this, libSQL would give the old rows each new default.
  await run(libsql, "UPDATE t SET late = late");

  for (let step = 0; step < 6; step += 1) {
    const name = pick(Object.keys(columns));
    const old = columns[name];
    columns[name] = randomColumn(name);
    const newKey = random(8) === 0 ? pick([" UNIQUE", " COLLATE RTRIM"]) : "";
    const sql = `ALTER TABLE t ALTER COLUMN ${name} TO ${define(name)}${newKey}` +
      sometimes(" REFERENCES t (id) ON DELETE SET NULL");
    const rows = await run(raft, read("t"));

    // The rows fit if libSQL can copy them unchanged into a table with the new definition.
    await run(libsql, `CREATE TABLE copy (id, ${Object.keys(columns).map(define)})`);
    await run(libsql, "INSERT INTO copy SELECT * FROM t");
    // An integer may become a real of the same value.
    const realAt = columns[name].type === "REAL" ? Object.keys(columns).indexOf(name) + 1 : -1;
    const newRows = rows.map((row) =>
      row.map((text, at) => at === realAt ? text.replace(/^-?\d+$/, "$&.0") : text)
    );
    const isCopied = JSON.stringify(await run(libsql, read("copy"))) === JSON.stringify(newRows);
    await run(libsql, "DROP TABLE copy");
    const findWhole = `SELECT 1 FROM t WHERE typeof(${name}) = 'real' AND ${name} = round(${name})`;
    const losesReal = old.type === "REAL" && /BLOB|^$/.test(columns[name].type) &&
      (await run(libsql, findWhole)).length > 0;

    const result = await run(raft, sql);
    if (newKey !== "") {
      assert.equal(result.code, "SQLITE_ERROR", sql);
      counts.changedKey += 1;
    } else if (!isCopied || losesReal) {
      assert.equal(result.code, "SQLITE_CONSTRAINT", `${sql} on ${rows}`);
      counts.contradicted += 1;
    } else {
      assert.deepEqual([result, await run(libsql, sql)], [[], []], `${sql} on ${rows}: ${result}`);
      counts.altered += 1;
    }
    if (failed(result)) columns[name] = old;
    assert.deepEqual(await run(raft, read("t")), failed(result) ? rows : newRows, sql);
    await requireIntact(sql);
    await compare("SELECT * FROM pragma_table_xinfo('t')");
    await compare("SELECT * FROM pragma_foreign_key_list('t')");
    await insert(pick([["a"], ["b", "late"], ["a", "b", "late"]]));
    await compare(read("t"));
  }
}

async function compareRequired() {
  await compare("DROP TABLE t");
  await compare("CREATE TABLE t AS SELECT 1 AS id");
  for (const name of ["a", "b"]) await compare(`ALTER TABLE t ADD COLUMN ${name} ${pick(TYPES)}`);
  for (const name of ["a", "b"]) {
    const rules = pick(["INTEGER DEFAULT true", "TEXT DEFAULT ''", "REAL DEFAULT -2.5"]);
    await compare(`ALTER TABLE t ALTER COLUMN ${name} TO ${name} ${rules} NOT NULL`);
    await compare("SELECT quote(a), quote(b) FROM t");
    await requireIntact(rules);
  }
}

async function compareVectors() {
  const size = 2 + random(8);
  const vector = (length = size) =>
    JSON.stringify(Array.from({ length }, () => (random(2e6) - 1e6) / 10 ** (4 + random(2))));
  const [metric, distance] = pick([["cosine", "vector_distance_cos"], ["l2", "vector_distance_l2"]]);
  await compare("DROP TABLE IF EXISTS v");
  await compare(`CREATE TABLE v (e F32_BLOB(${size}))`);
  await compare(`CREATE INDEX by_e ON v (libsql_vector_idx(e, 'metric=${metric}'))`);
  const rows = Array.from({ length: 12 }, () => `(${pick(["vector", "vector32", ""])}('${vector()}'))`);
  await compare(`INSERT INTO v VALUES (NULL), ${rows}`);
  const { message } = await compare("INSERT INTO v VALUES (vector(?))", [vector(size + 1)]);
  assert.ok(message.includes(`dimensions are different: ${size + 1} != ${size}`), message);
  await compare("SELECT hex(vector(e)), vector_extract(e) FROM v WHERE e NOTNULL");
  const number = `${random(2e3) - 1e3}.${random(1e4)}e${random(60) - 30}`;
  const odd = pick(["[]", " [ +1, .5, 5. ] ", "[1,]", "[nan]", "1", "[1]x", "[1e40]", null, 1]);
  for (const value of [`[${number}]`, odd]) await compare("SELECT vector_extract(?)", [value]);

  for (let step = 0; step < 3; step += 1) {
    const [query, count] = [vector(), 1 + random(14)];
    const measure = `SELECT ${distance}(e, ?) FROM v WHERE e NOTNULL`;
    const [own, expected] = [await run(raft, measure, [query]), await run(libsql, measure, [query])];
    expected.forEach(([value], at) => {
      assert.ok(Math.abs(own[at][0] - value) <= 1e-6 * Math.max(1, value), `${own[at]}, ${value}`);
    });
    // libSQL's index is approximate, so its exact scan is the reference.
    const scan = `SELECT rowid FROM v WHERE e NOTNULL ORDER BY ${distance}(e, ?) LIMIT ?`;
    const search = `SELECT * FROM vector_top_k('by_e', ${pick(["?", "vector(?)"])}, ?)`;
    assert.deepEqual(await run(raft, search, [query, count]), await run(libsql, scan, [query, count]));
    await requireIntact(search);
    counts.searches += 1;
  }
}

for (let seed = firstSeed; seed < firstSeed + rounds; seed += 1) {
  state = Math.imul(seed, 2654435761);
  try {
    await compareAlterColumn();
    await compareRequired();
    await compareVectors();
  } catch (cause) {
    throw new Error(`Seed ${seed} has failed`, { cause });
  }
}
console.log(JSON.stringify(counts));
