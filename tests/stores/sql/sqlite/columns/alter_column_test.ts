import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Child, CLOSE, skip, summary, withChild } from "../child_kit.ts";

const INTACT = ["PRAGMA integrity_check", "ok"] as const;
const CONTRADICTS = "SQLITE_CONSTRAINT";
const script = (sql: string): [object] => [{ type: "sequence", sql }];
const alter = (definition: string, table = "m"): string =>
  `ALTER TABLE ${table} ALTER COLUMN ${definition.split(" ")[0]} TO ${definition}`;

function test(title: string, body: Parameters<typeof withChild>[0]): void {
  it(title, { skip }, withChild(body));
}

async function schemaOf(child: Child): Promise<string> {
  return summary((await child.run(["SELECT sql FROM sqlite_schema"], { stream: 9 })).results[0]);
}

describe("ALTER COLUMN … TO", () => {
  test(
    "changes a definition for all connections, and keeps values and counters",
    async (child, { start }) => {
      const other = start();
      await child.expect([
        ["CREATE TABLE m (id INTEGER PRIMARY KEY, /* a, ( */ `a b` TEXT, CHECK (id > 0))"],
        ["INSERT INTO m VALUES (1, 'x'), (2, 'y')"],
        ["ALTER TABLE m ADD COLUMN late INT DEFAULT 5"],
        ["CREATE TRIGGER log AFTER UPDATE ON m BEGIN INSERT INTO t VALUES (random()); END"],
        ["CREATE VIEW broken AS SELECT * FROM absent"],
      ]);
      await other.expect([["INSERT INTO m (id) VALUES (3) RETURNING late", "5"]]);
      await child.expect([
        ["DELETE FROM m WHERE id = 3"],
        [{ type: "describe", sql: alter("late INT DEFAULT 6") }],
        [alter("late INT NOT NULL DEFAULT 6 CHECK (m.late < 9)", "main.M")],
        [`ALTER TABLE "m" ALTER COLUMN "a b" TO "a b" TEXT REFERENCES t (a) -- comment`],
        ["SELECT changes(), total_changes()", "1,1"],
        ["SELECT count(*) FROM t", "0"],
        ["UPDATE sqlite_schema SET sql = sql", "SQLITE_ERROR"],
        ["PRAGMA writable_schema", "0"],
      ], { stream: 1 });
      await other.expect([
        ["INSERT INTO m (id) VALUES (3) RETURNING late", "6"],
        ["SELECT * FROM m", "1,x,5;2,y,5;3,,6"],
        ["INSERT INTO m VALUES (4, NULL, NULL)", CONTRADICTS],
        ["INSERT INTO m VALUES (4, NULL, 9)", CONTRADICTS],
        ["INSERT INTO m VALUES (4, 'absent', 1)", CONTRADICTS],
        INTACT,
      ]);

      // After the rollback, the other process gives its own change the same schema version.
      const insert = "INSERT INTO m (id) VALUES (NULL) RETURNING late";
      const { results } = await child.run([
        "CREATE TEMP TABLE m2 (a DEFAULT 1)",
        alter("a DEFAULT 2", "m2"),
        "INSERT INTO m2 DEFAULT VALUES RETURNING a",
        "BEGIN",
        alter("late INT DEFAULT 6 CHECK (late < 7)"),
        "SAVEPOINT s",
        alter("late INT DEFAULT 7"),
        insert,
        "ROLLBACK TO s",
        insert,
        "ROLLBACK",
      ], { stream: 2 });
      assert.deepEqual(results.map(summary).filter(Boolean), ["2", "7", "6"]);
      await other.expect([[alter("late INT DEFAULT 6 CHECK (late > 0)")]], { stream: 1 });
      await child.expect([["INSERT INTO m (late) VALUES (8)"], INTACT], { stream: 2 });
      await child.expect([[alter("late TEXT"), "SQLITE_READONLY"]], { stream: 3, writes: "deny" });
    },
  );

  test("keeps a value that only an index has stored", async (child) => {
    for (const options of ["", "WITHOUT ROWID"]) {
      await child.expect([
        [`CREATE TABLE m (id TEXT PRIMARY KEY, wide TEXT) ${options}`],
        ["INSERT INTO m VALUES ('a', 'b')"],
        ["ALTER TABLE m ADD COLUMN late DEFAULT 5"],
        ["CREATE INDEX by_late ON m (late)"],
        [alter("late DEFAULT 6")],
        ["SELECT * FROM m", "a,b,5"],
        INTACT,
        ["DROP TABLE m"],
      ], { stream: options.length });
    }
  });

  test("refuses a type that would leave a row in a partial index wrongly", async (child) => {
    await child.expect([
      ["CREATE TABLE m (a INT, b INT, c INT)"],
      ["INSERT INTO m VALUES (1, 2, 3)"],
      ["CREATE INDEX by_b ON m (b) WHERE a = '1' AND c NOTNULL"],
      [alter("a BLOB"), CONTRADICTS],
      [alter("c BLOB")],
      ["DELETE FROM m WHERE b = 2"],
      ["SELECT b FROM m INDEXED BY by_b WHERE a = '1' AND c NOTNULL", ""],
    ]);
  });

  test("makes integers real, if no value is rounded", async (child) => {
    for (const options of ["", "STRICT, WITHOUT ROWID"]) {
      await child.expect([
        ["BEGIN"],
        [`CREATE TABLE m (id INT PRIMARY KEY, a INT UNIQUE, odd INT, top INT) ${options}`],
        ["INSERT INTO m VALUES (1, 5, (1 << 53) + 1, ~(1 << 63)), (2, 1 << 60, 0, 0)"],
        ["CREATE INDEX by_double ON m (a * 2)"],
        ["CREATE INDEX by_half ON m (id) WHERE a / 2 = 2"],
        [alter("odd REAL"), CONTRADICTS],
        [alter("top REAL"), CONTRADICTS],
        [alter("a REAL UNIQUE")],
        ["SELECT id, typeof(a) FROM m WHERE a IN (5, 1 << 60)", "1,real;2,real"],
        ["SELECT typeof(a * 2) FROM m WHERE a * 2 = 10", "real"],
        ["SELECT id FROM m INDEXED BY by_half WHERE a / 2 = 2", ""],
        INTACT,
      ]);
    }
  });

  test("gives older rows the default of each added column that becomes required", async (child) => {
    for (const options of ["", "STRICT, WITHOUT ROWID"]) {
      await child.expect([
        ["BEGIN"],
        [`CREATE TABLE m (id INT PRIMARY KEY) ${options}`],
        ["INSERT INTO m VALUES (1)"],
        ["ALTER TABLE m ADD a INT"],
        ["ALTER TABLE m ADD b INT DEFAULT NULL"],
        ["ALTER TABLE m ADD g INT AS (a + 1)"],
        ["INSERT INTO m VALUES (2, 0, 0)"],
        ["CREATE UNIQUE INDEX by_a ON m (a)"],
        ["CREATE INDEX by_g ON m (g)"],
        ["CREATE INDEX unset ON m (id) WHERE b IS NOT 7"],
        [alter("b REAL")],
        [alter("a INT NOT NULL DEFAULT true")],
        [alter("b REAL NOT NULL DEFAULT 7")],
        ["SELECT id FROM m INDEXED BY unset WHERE b IS NOT 7", "2"],
        INTACT,
        [alter("a INT NOT NULL DEFAULT 9")],
        ["SELECT * FROM m ORDER BY id", "1,1,7,2;2,0,0,1"],
        INTACT,
      ]);
    }
  });

  test("advises statements that work, and reports them for the log", async (child) => {
    const setUp = script(`DROP TABLE IF EXISTS part; DROP TABLE IF EXISTS m; DELETE FROM t;
      CREATE TABLE m (id INTEGER PRIMARY KEY AUTOINCREMENT, i INT, r REAL, s TEXT, n, -- comment
        e INT, base INT, g AS (base + 1), v F32_BLOB(1), CHECK (m.id > 0));
      INSERT INTO m (id, i, r, s, e) VALUES (3, 1, 2, 'private', 1), (5, 2, 3, '4', 2), (9, 0, 0, 0, 0);
      DELETE FROM m WHERE id = 9;
      ALTER TABLE m ADD late; ALTER TABLE m ADD code;
      CREATE UNIQUE INDEX by_code ON m (code); CREATE INDEX by_e ON m (e = '1');
      CREATE INDEX by_v ON m (libsql_vector_idx(v));
      CREATE TRIGGER log AFTER INSERT ON m BEGIN INSERT INTO t VALUES (new.id); END;
      CREATE VIEW IF NOT EXISTS ids AS SELECT id FROM m ORDER BY id;
      CREATE TABLE part (id REFERENCES m ON DELETE CASCADE); INSERT INTO part VALUES (3)`);
    const definitions = [
      ...["i TEXT", "r INT", "s REAL", "e BLOB", "i INT UNIQUE", "s TEXT COLLATE NOCASE", "g"],
      ...["n AS (1)", "base TEXT", "v F32_BLOB(2)", "n NOT NULL", "n NOT NULL DEFAULT 'a'"],
      ...["i INT CHECK (i > 1)", "code NOT NULL DEFAULT 1", "late NOT NULL DEFAULT (random())"],
      ...["late NOT NULL DEFAULT 1 CHECK (late > 1)", "late NOT NULL DEFAULT 1 REFERENCES m"],
    ];
    const migration = ["PRAGMA foreign_keys = OFF; BEGIN;", "; COMMIT"];
    const cases = [...definitions.map((text) => [text, "", ""]), ["i TEXT", ...migration]];
    for (const [definition, begin, end] of cases as [string, string, string][]) {
      await child.expect([setUp]);
      const { results, migrationError } = await child.run([
        ...script(begin + alter(definition)),
        CLOSE,
      ]);
      assert.equal(migrationError, results[0].error?.message ?? `a refusal of ${definition}`);
      assert.doesNotMatch(migrationError!, /private/);
      const advised = migrationError!.split(/statements?: /)[1]!.replace("<value>", "id");
      const isRebuilt = advised.includes("CREATE TABLE");
      await child.expect([
        script(begin + (isRebuilt ? advised : `${advised}; ${alter(definition)}`) + end),
        ["SELECT * FROM ids UNION ALL SELECT * FROM part UNION ALL SELECT * FROM t", "3;5;3"],
        ["SELECT * FROM sqlite_sequence", "m,9"],
        ["SELECT count(*) FROM sqlite_schema WHERE name IN ('by_code', 'by_e', 'log')", "3"],
        INTACT,
      ]);
      assert.ok((await schemaOf(child)).includes(` ${definition},`), definition);
    }
  });

  test("changes no value that a full-text index has", async (child) => {
    const required = "a TEXT NOT NULL DEFAULT 'no title'";
    const cases = [
      { added: "a TEXT", to: required, fts: "a, content = 'M'", isRefused: true },
      { added: "a TEXT", to: required, fts: "a, content = ''", isRefused: true },
      { added: "a INT DEFAULT 5", to: "a REAL", fts: "a, content = m", isRefused: true },
      { added: "a REAL DEFAULT 5", to: "a INT", fts: "a, content = m", isRefused: true },
      { added: "a INT", to: "a REAL", fts: "a, content = m" },
      { added: "a INT DEFAULT 5", to: "a REAL", fts: "a UNINDEXED, content = m" },
      { added: "a TEXT", to: "a TEXT NOT NULL DEFAULT ''", fts: "a, content = m" },
    ];
    const remove = "INSERT INTO words (words, rowid, a) VALUES ('delete', old.id, old.a)";
    for (const { added, to, fts, isRefused = false } of cases) {
      const setUp = script(`BEGIN; CREATE TABLE m (id INTEGER PRIMARY KEY);
        INSERT INTO m VALUES (1), (2); ALTER TABLE m ADD ${added};
        CREATE VIRTUAL TABLE words USING fts5(${fts}); INSERT INTO words (rowid, a) SELECT * FROM m;
        CREATE TRIGGER deleted AFTER DELETE ON m BEGIN ${remove}; END;
        CREATE TRIGGER updated AFTER UPDATE ON m BEGIN ${remove};
          INSERT INTO words (rowid, a) VALUES (new.id, new.a); END`);
      const { migrationError } = await child.run([...setUp, alter(to)]);
      await child.expect([
        script(migrationError?.split(/statements?: /)[1] ?? ""),
        [alter(to)],
        ["INSERT INTO words (words, rank) VALUES ('integrity-check', 1)"],
        ["DELETE FROM m"],
      ]);
      assert.equal(migrationError !== undefined, isRefused, `${to} with ${fts}`);
    }
  });

  test("rewrites no rows if they all have the column", async (child) => {
    await child.expect([
      ["CREATE TABLE m (a, b)"],
      ["INSERT INTO m VALUES (zeroblob(3000), 1), (zeroblob(3000), 2), (zeroblob(3000), 3)"],
    ]);
    const { transactionPages } = await child.expect([[alter("b INT DEFAULT 2")]], { stream: 1 });
    assert.equal(transactionPages, 1);
  });

  test("refuses what would change or contradict a row, and other kinds of change", async (child) => {
    await child.expect([
      [`CREATE TABLE m (id INTEGER PRIMARY KEY AUTOINCREMENT, i INT, r REAL, s TEXT, n, u UNIQUE,
        c COLLATE NOCASE, base INT, g AS (base = '1'), e INT)`],
      ["CREATE INDEX by_e ON m (e = '1')"],
      ["INSERT INTO m (i, r, s, e) VALUES (1, 2, '3', 1)"],
      ["CREATE VIRTUAL TABLE words USING fts5 (a)"],
      ["CREATE VIEW v AS SELECT 1 AS a"],
    ]);
    const schema = await schemaOf(child);
    const contradictions = ["i TEXT", "r INT", "r BLOB", "s INT", "s REAL", "e BLOB"];
    const invalid = [
      ...["id INTEGER PRIMARY KEY", "id INT PRIMARY KEY", "id INTEGER", "u", "n UNIQUE", "c"],
      ...["n COLLATE NOCASE", "g", "n AS (1)", "base TEXT", "absent INT", "n CHECK (absent)"],
      ...["n, extra", "n, CHECK (1)", "n) --", "n CHECK (1", "n DEFAULT 'open", "n DEFAULT (i)"],
    ];
    await child.expect([
      ["PRAGMA ignore_check_constraints = ON"],
      ["BEGIN"],
      ["INSERT INTO t VALUES (1)"],
      ...[...contradictions, "n NOT NULL DEFAULT 1", "i INT CHECK (i > 1)"]
        .map((definition) => [alter(definition), CONTRADICTS] as const),
      ...invalid.map((definition) => [alter(definition), "SQLITE_ERROR"] as const),
      ["ALTER TABLE m ALTER COLUMN n TO renamed", "SQLITE_ERROR"],
      [alter("a INT", "v"), "SQLITE_ERROR"],
      [alter("a INT", "absent"), "SQLITE_ERROR"],
      [alter("a INT", "words"), "SQLITE_AUTH"],
      [alter("c0 TEXT", "words_content"), "SQLITE_AUTH"],
      [alter("seq INT", "sqlite_sequence"), "SQLITE_AUTH"],
      [alter("sql BLOB", "sqlite_master"), "SQLITE_AUTH"],
      ["UPDATE sqlite_schema SET sql = sql", "SQLITE_ERROR"],
      ["COMMIT"],
      ["PRAGMA ignore_check_constraints", "1"],
      ["SELECT a FROM t", "1"],
      INTACT,
    ], { stream: 1 });
    assert.equal(await schemaOf(child), schema);
    await child.expect([
      [alter("i BLOB")],
      // An empty type in quotes has the numeric affinity, unlike a missing type.
      [alter('e ""')],
      [alter("s BLOB")],
      [alter("r DOUBLE")],
      [alter("u TEXT UNIQUE")],
      ["ALTER TABLE m ALTER COLUMN i SET NOT NULL"],
      ["SELECT quote(i), quote(r), quote(s) FROM m", "1,2.0,'3'"],
      INTACT,
    ], { stream: 2 });
  });
});
