/** A script of `raft sql` is one transaction. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import { ExitCode } from "../../../../../src/cli/errors/exit_codes.ts";
import { type Bench, newHost, test } from "../sql_bench.ts";

const FAMILY = `CREATE TABLE p (a PRIMARY KEY); INSERT INTO p VALUES (1), (2);
    CREATE TABLE c (a REFERENCES p ON DELETE CASCADE); INSERT INTO c VALUES (1), (2);`;
const COPY = "CREATE TABLE n (a PRIMARY KEY); INSERT INTO n SELECT a FROM p;";
const SWAP = "DROP TABLE p; ALTER TABLE n RENAME TO p;";
const KEYS_OFF = "PRAGMA foreign_keys=OFF;";

async function errorOf(bench: Bench, words: string[], host = newHost()) {
  return JSON.parse((await bench.run(["sql", ...words, "--json"], host)).errors).error;
}

function namesAlternatives({ fix }: { fix: string[] }): boolean {
  return ["--autocommit", "raft sql import"].every((name) => fix.join().includes(name));
}

describe("a script of raft sql", () => {
  test("changes nothing if it fails, from any source", async (bench) => {
    const script = "INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (2); COMMIT;\nSELEC;";
    const file = join(bench.folder, "script.sql");
    fs.writeFileSync(file, script);
    const piped = newHost();
    piped.standardInput.bytes = new TextEncoder().encode(script);
    for (const words of [[script], ["--file", file], [`.read ${file}`], []]) {
      const { exit, applied } = await errorOf(bench, words, words.length === 0 ? piped : newHost());
      assert.deepEqual([exit, applied], [ExitCode.usage, "no"], words.join());
    }
    const typed = await bench.type(`SELECT 0; .read ${file}`, "SELECT count(*) FROM t;");
    assert.deepEqual(typed, { prompts: ["sql>", "sql>", "sql>"], output: "0\n0\n" });
    await bench.failure("--file", file, "--autocommit");
    assert.equal(await bench.sql("SELECT a FROM t"), "1\n2\n");
  });

  test("undoes only its own part with ROLLBACK, and prints one result per statement", async (bench) => {
    const statements = [
      "INSERT INTO t VALUES (1)",
      ...["BEGIN", "INSERT INTO t VALUES (2)", "ROLLBACK"],
      ...["SAVEPOINT a", "INSERT INTO t VALUES (3)", "RELEASE a"],
      ...["SAVEPOINT a", "INSERT INTO t VALUES (4)", "SAVEPOINT a", "ROLLBACK"],
      "VACUUM",
    ];
    const output = await bench.sql(statements.join(";"), "--json");
    assert.equal(output.trimEnd().split("\n").length, statements.length);
    assert.equal(await bench.sql("SELECT a FROM t"), "1\n3\n");
  });

  test("runs nothing if a transaction has no end or no beginning, or is read-only", async (bench) => {
    for (
      const rest of [
        "BEGIN",
        "SAVEPOINT a",
        "COMMIT",
        "ROLLBACK",
        "BEGIN READONLY; COMMIT",
        "BEGIN; BEGIN; COMMIT",
      ]
    ) {
      bench.callCount = 0;
      const { exit } = await errorOf(bench, [`INSERT INTO t VALUES (1); ${rest}`]);
      assert.deepEqual([exit, bench.callCount], [ExitCode.usage, 0], rest);
    }
    assert.equal(await bench.sql("BEGIN READONLY; SELECT 1; COMMIT"), "1\n");
  });

  test("runs nothing if its end is not text, or a file that it reads is missing", async (bench) => {
    const file = join(bench.folder, "script.sql");
    for (const end of ["-- \xe9", ".read missing.sql"]) {
      fs.writeFileSync(file, `INSERT INTO t VALUES (1);\n${end}`, "latin1");
      bench.callCount = 0;
      assert.deepEqual([(await errorOf(bench, ["--file", file])).applied, bench.callCount], [
        "no",
        0,
      ]);
    }
  });

  test("changes nothing if a dot command after its only write fails", async (bench) => {
    await bench.failure("INSERT INTO t VALUES (1);\n.output report.txt");
    assert.equal(await bench.sql("SELECT a FROM t"), "");
  });

  test("lets the prompt continue after it has lost its connection", async (bench) => {
    const file = join(bench.folder, "script.sql");
    fs.writeFileSync(file, "INSERT INTO t VALUES ('LOST'); DELETE FROM t WHERE a = 1;");
    assert.equal((await bench.type(`.read ${file}`, "SELECT count(*) FROM t;")).output, "0\n");
  });

  test("fails before its commit if a VACUUM is invalid", async (bench) => {
    for (const vacuum of ["VACUUM FULL", "BEGIN; VACUUM; COMMIT"]) {
      const script = `INSERT INTO t VALUES (1);\n${vacuum}`;
      assert.deepEqual(await bench.failure(script), [ExitCode.usage, 2]);
    }
    assert.equal(await bench.sql("SELECT a FROM t"), "");
  });

  test("has an unknown outcome only if the response to its commit is lost", async (bench) => {
    const script = "BEGIN; INSERT INTO t VALUES (1); COMMIT; DELETE FROM t WHERE a = 2";
    for (const word of ["BEGIN IMMEDIATE", "INSERT", "RELEASE", "DELETE"]) {
      bench.lostWord = word;
      assert.equal((await bench.failure(script))[0], ExitCode.noQuorum, word);
    }
    bench.lostWord = '"COMMIT"';
    assert.equal((await bench.failure(script))[0], ExitCode.unknownOutcome);
    assert.equal(await bench.sql("SELECT a FROM t"), "1\n");
  });

  function hostWithOpenPipe(start: string, onRead = () => {}) {
    const host = newHost();
    host.standardInput.chunks = async function* () {
      yield new TextEncoder().encode(start);
      onRead();
      await new Promise(() => {});
    };
    return host;
  }

  test("does not start while its pipe is open, unless it has quit", async (bench) => {
    const insert = "INSERT INTO t VALUES (1);\n";
    const late = await errorOf(bench, ["--timeout", "1s"], hostWithOpenPipe(insert));
    assert.deepEqual([late.exit, namesAlternatives(late)], [ExitCode.refused, true]);
    const host = hostWithOpenPipe(insert, () => host.signal("SIGINT"));
    assert.equal((await bench.run(["sql"], host)).exit, 130);
    assert.equal((await bench.run(["sql"], hostWithOpenPipe(`${insert}.quit\nSELEC;`))).exit, 0);
    assert.equal(await bench.sql("SELECT a FROM t"), "1\n");
  });

  test("names the alternatives if it or one of its results is too large", async (bench) => {
    const host = newHost();
    const insert = new TextEncoder().encode(`INSERT INTO t VALUES ('${"x".repeat(60_000)}');`);
    host.standardInput.chunks = async function* () {
      while (true) yield insert;
    };
    const largeResult = "INSERT INTO t VALUES (1); SELECT zeroblob(9000000), zeroblob(9000000)";
    for (const error of [await errorOf(bench, [], host), await errorOf(bench, [largeResult])]) {
      assert.deepEqual([error.exit, namesAlternatives(error)], [ExitCode.refused, true]);
    }
    assert.equal(await bench.sql("SELECT count(*) FROM t"), "0\n");
  });

  test("cannot leave its transaction through .reconnect", async (bench) => {
    const file = join(bench.folder, "script.sql");
    fs.writeFileSync(file, "INSERT INTO t VALUES (1);\n.reconnect\nINSERT INTO t VALUES (2);");
    assert.equal((await bench.type(`.read ${file}`, "SELECT count(*) FROM t;")).output, "0\n");
  });

  test("imports rows that reference later rows", async (bench) => {
    const file = join(bench.folder, "staff.csv");
    const rows = Array.from({ length: 40_000 }, (_, id) => `${id},39999\n`);
    fs.writeFileSync(file, `id,boss\n${rows.join("")}`);
    const create = "CREATE TABLE staff (id INTEGER PRIMARY KEY, boss INTEGER REFERENCES staff);";
    await bench.sql(`${create} CREATE INDEX by_boss ON staff (boss);\n.import ${file} staff`);
    assert.equal(await bench.sql("SELECT count(*) FROM staff"), "40000\n");
  });

  test("enables auto_vacuum in an empty database", async (bench) => {
    await bench.sql("DROP TABLE t; VACUUM");
    await bench.sql("PRAGMA auto_vacuum = INCREMENTAL; CREATE TABLE t (a)");
    assert.equal(await bench.sql("PRAGMA auto_vacuum"), "2\n");
  });
});

describe("the foreign keys of a script", () => {
  test("rebuilds a table in one transaction, wherever the script has its pragmas", async (bench) => {
    await bench.sql(FAMILY);
    const file = join(bench.folder, "migration.sql");
    const rebuilds = [
      `CREATE INDEX i ON c (a); PRAGMA defer_foreign_keys=ON; ${KEYS_OFF} ${COPY} ${SWAP}`,
      `${COPY} ${KEYS_OFF} ${SWAP} PRAGMA foreign_keys=ON; ${COPY} ${SWAP}`,
      `${COPY} ${SWAP}`,
      `CREATE TEMP TABLE n AS SELECT * FROM p; DROP TABLE p; CREATE TABLE p (a PRIMARY KEY);`,
      `CREATE TEMP TABLE n (a); INSERT INTO n SELECT a FROM p; DROP TABLE p;
        CREATE TABLE p (a PRIMARY KEY); INSERT INTO p SELECT a FROM n; DROP TABLE n;`,
      `CREATE TEMP TABLE n AS SELECT * FROM p; DELETE FROM p;
        INSERT INTO p SELECT a FROM n WHERE a = 1; INSERT INTO p SELECT a FROM n WHERE a = 2;`,
      `${KEYS_OFF} ALTER TABLE p RENAME TO o; CREATE TABLE p (a); INSERT INTO p SELECT a FROM o;`,
      "ALTER TABLE t ADD b; ALTER TABLE t ADD c; UPDATE t SET c = b; ALTER TABLE t DROP b;",
    ];
    const dump = "SELECT * FROM sqlite_schema; SELECT * FROM p, c";
    const before = await bench.sql(dump);
    // Only a transaction can undo the earlier statements after the last one has failed.
    for (const rebuild of rebuilds) {
      fs.writeFileSync(file, `${rebuild} CREATE INDEX fails ON absent (a)`);
      const { exit, errors } = await bench.run(["sql", "--file", file, "--json"]);
      assert.deepEqual([exit, JSON.parse(errors).error.applied], [2, "no"], rebuild);
      assert.equal(await bench.sql(dump), before, rebuild);
      const typed = await bench.type(`.read ${file}`, `${dump}; PRAGMA foreign_keys;`);
      assert.equal(typed.output, `${before}1\n`, rebuild);
    }
    for (const rebuild of rebuilds.slice(0, 3)) {
      assert.equal(await bench.sql(`${rebuild} VACUUM; SELECT a FROM c`), "1\n2\n", rebuild);
    }
    assert.equal((await bench.sql(`${COPY} ${SWAP}`, "--json")).match(/\n/g)!.length, 4);
  });

  test("keeps the script's foreign keys during and after a rebuild", async (bench) => {
    await bench.sql(FAMILY);
    const losesParent = `${COPY} DELETE FROM n WHERE a = 1; ${SWAP}`;
    assert.equal((await bench.failure(losesParent))[0], ExitCode.condition);
    const cascades = "PRAGMA foreign_keys=ON; DELETE FROM p WHERE a = 2; SELECT a FROM c";
    assert.deepEqual(await bench.failure(`${KEYS_OFF} ${COPY} ${SWAP}\n${cascades}`), [4, 2]);
    assert.equal(await bench.sql(`${KEYS_OFF} ${losesParent} PRAGMA foreign_keys`), "0\n");
  });

  test("runs the actions of foreign keys while a script uses a staging table", async (bench) => {
    await bench.sql(FAMILY);
    const script = `CREATE TABLE s AS SELECT 1 a; INSERT INTO t SELECT a FROM s;
      DELETE FROM p WHERE a IN s; DROP TABLE s; SELECT a FROM c`;
    assert.equal(await bench.sql(script), "2\n");
    const load =
      "CREATE TABLE s AS SELECT a FROM c; BEGIN; REPLACE INTO t SELECT a FROM s; COMMIT;";
    assert.equal(await bench.sql(`${load} DROP TABLE s; ${load} SELECT a FROM t`), "1\n2\n");
  });

  test("lets a script copy a table, and drop it before its children", async (bench) => {
    await bench.sql(FAMILY);
    assert.equal(await bench.sql(`${COPY} DROP TABLE p; DROP TABLE c; SELECT a FROM n`), "1\n2\n");
  });

  test("rebuilds a table to give a foreign key its missing parent key", async (bench) => {
    await bench.sql(
      "CREATE TABLE p (a); INSERT INTO p VALUES (1); CREATE TABLE c (a REFERENCES p)",
    );
    assert.equal(await bench.sql(`${COPY} ${SWAP} INSERT INTO c VALUES (1) RETURNING a`), "1\n");
  });

  test("keeps a rebuild atomic across the script's own transactions", async (bench) => {
    await bench.sql(FAMILY);
    for (const start of [`${COPY} VACUUM;`, `BEGIN; ${COPY} COMMIT; ${KEYS_OFF}`]) {
      assert.deepEqual(await bench.failure(`${start} ${SWAP}\nSELEC`), [ExitCode.usage, 2]);
      assert.equal(await bench.sql(`${start} ${SWAP} SELECT a FROM c`), "1\n2\n");
    }
  });

  test("skips neither a backup nor a cascade", async (bench) => {
    await bench.sql(FAMILY);
    assert.equal((await bench.failure("VACUUM INTO 'copy.db'; DELETE FROM p")).at(-1), 1);
    const file = join(bench.folder, "delete.sql");
    fs.writeFileSync(file, "PRAGMA foreign_keys=ON; DELETE FROM p");
    const typed = await bench.type(KEYS_OFF, `.read ${file}`, "SELECT count(*) FROM p;");
    assert.equal(typed.output, "2\n");
  });

  const KEYS_OFF_AND_ON = `${KEYS_OFF} PRAGMA foreign_keys=ON;`;

  test("refuses a write that can reach a REPLACE of a parent row", async (bench) => {
    await bench.sql(`CREATE TABLE p (id INTEGER PRIMARY KEY, name UNIQUE);
      CREATE TABLE q (id INTEGER PRIMARY KEY ON CONFLICT REPLACE);
      CREATE TABLE c (p REFERENCES p ON DELETE CASCADE, q REFERENCES q ON DELETE SET NULL);
      INSERT INTO p VALUES (1, 'a'), (2, 'b'); INSERT INTO q VALUES (1); INSERT INTO c VALUES (1, 1);
      CREATE TABLE plain (a); CREATE TABLE replacing (a); CREATE VIEW v AS SELECT 1 a;
      CREATE TRIGGER x AFTER INSERT ON plain BEGIN INSERT INTO p VALUES (new.a, new.a); END;
      CREATE TRIGGER y AFTER INSERT ON replacing BEGIN REPLACE INTO "P" VALUES (1, 'z'); END;
      CREATE TRIGGER z INSTEAD OF DELETE ON v BEGIN INSERT INTO replacing VALUES (1); END`);
    const csv = join(bench.folder, "q.csv");
    fs.writeFileSync(csv, "id\n1\n");
    const refused = [
      "REPLACE INTO main.p VALUES (1, 'z')",
      "UPDATE OR REPLACE p SET id = 1, name = 'z' WHERE id = 2",
      "INSERT INTO q VALUES (1)",
      "INSERT OR REPLACE INTO plain VALUES (1)",
      "INSERT INTO replacing VALUES (1)",
      "DELETE FROM v",
      `.import ${csv} q`,
    ];
    for (const sql of refused) {
      assert.deepEqual(await bench.failure(`${KEYS_OFF_AND_ON}\n${sql}`), [4, 2], sql);
    }
    await bench.sql(
      `${KEYS_OFF_AND_ON} INSERT INTO plain VALUES (3); REPLACE INTO t SELECT id FROM p;
      UPDATE p SET name = replace(name, 'a', 'x'); DELETE FROM q WHERE id = 5`,
    );
  });

  test("misses no action after a rollback, or in temporary tables", async (bench) => {
    await bench.sql(FAMILY);
    const starts = [
      "BEGIN; INSERT INTO t VALUES (1); ROLLBACK;",
      FAMILY.replaceAll("CREATE", "CREATE TEMP"),
    ];
    for (const start of starts) {
      const script = `${KEYS_OFF_AND_ON} ${start} DELETE FROM p; INSERT INTO p VALUES (1), (2)`;
      assert.equal((await bench.failure(script))[0], ExitCode.condition, start);
    }
  });

  test("names the pragma if SQLite cannot check a foreign key", async (bench) => {
    await bench.sql(`${FAMILY} CREATE TABLE q (a); CREATE TABLE d (a REFERENCES q (a))`);
    assert.match((await errorOf(bench, [`${COPY} ${SWAP}`])).fix.join(), /foreign_keys = OFF/);
    await bench.sql(`${KEYS_OFF} ${COPY} ${SWAP}`);
  });

  test("reports a deferred violation although the script ends the deferral", async (bench) => {
    await bench.sql(FAMILY);
    const defer = "PRAGMA defer_foreign_keys";
    const script = `${defer} = ON; INSERT INTO c VALUES (9); ${defer} = OFF`;
    assert.deepEqual(await bench.failure(script), [ExitCode.condition]);
  });

  test("leaves the prompt with the script's last setting, and without guards", async (bench) => {
    await bench.sql(FAMILY);
    const file = join(bench.folder, "script.sql");
    const show =
      "SELECT foreign_keys, (SELECT count(*) FROM temp.sqlite_schema) FROM pragma_foreign_keys;";
    for (const [start, setting] of [[KEYS_OFF, 0], [KEYS_OFF_AND_ON, 1]]) {
      fs.writeFileSync(file, `${start} DELETE FROM t;`);
      assert.equal((await bench.type(`.read ${file}`, show)).output, `${setting}|0\n`);
    }
  });
});
