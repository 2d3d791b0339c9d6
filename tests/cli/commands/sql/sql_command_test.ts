/** `raft sql` and its subcommands, against a node with real SQLite processes. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import { fileURLToPath } from "node:url";
import { detectRuntime } from "../../../../mod.ts";
import { FileError, type Runtime } from "../../../../src/base/runtime/runtime.ts";
import type { LineEditorOptions } from "../../../../src/base/runtime/process.ts";
import { prepareNative, sqliteQuirks } from "../../../../src/adapters/process/node_sqlite.ts";
import { SystemUserFiles } from "../../../../src/cli/host/system_user_files.ts";
import { ExitCode } from "../../../../src/cli/errors/exit_codes.ts";
import "../../../kit/current_sqlite.ts";
import { S3Mock } from "../../../server/backup/s3_mock.ts";
import { type Bench, newHost, open, test } from "./sql_bench.ts";

describe("raft sql", () => {
  test("prints exact values and repeated column names", async (bench) => {
    const select = "SELECT 9223372036854775807 a, 1 a, x'00ff' b, NULL c, 2.0 d, 1e999 e";
    assert.deepEqual(JSON.parse(await bench.sql(select, "--json")), {
      columns: ["a", "a", "b", "c", "d", "e"],
      rows: [[
        "9223372036854775807",
        1,
        { value: "AP8=", encoding: "base64" },
        null,
        2,
        "Infinity",
      ]],
      changes: 0,
    });
    assert.equal(await bench.sql(select), "9223372036854775807|1|x'00ff'||2.0|Infinity\n");
    assert.equal(await bench.sql(`DELETE FROM t; ${select}`, "--field", "rows.0.1"), "1\n");
    assert.equal(await bench.sql(".tables\n.schema t"), "t\nCREATE TABLE t (a UNIQUE);\n");
  });

  test("never truncates text at a NUL", async (bench) => {
    const value = "'a' || char(0) || 'b'";
    const returned = await bench.sql(
      `INSERT INTO t VALUES (${value}) RETURNING *, a x, 2.0, "a"`,
      "--csv",
    );
    assert.equal(returned, "a,x,2.0,a\na\0b,a\0b,2.0,a\0b\n");
    for (const sql of ["SELECT 1 UNION SELECT a FROM t", `VALUES (1), (${value})`]) {
      const { exit, output } = await bench.run(["sql", sql]);
      const expected = sqliteQuirks().truncatesText ? [ExitCode.usage, ""] : [0, "1\na\0b\n"];
      assert.deepEqual([exit, output], expected, sql);
    }
  });

  test("lists a running statement safely, and kills it", async (bench) => {
    const statement = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) " +
      "INSERT INTO t SELECT '\x1b[2J' FROM n WHERE i = 0";
    const arrived = bench.calls.next("RECURSIVE");
    const client = bench.run(["sql", statement]);
    await arrived;
    const { items: [item], total } = JSON.parse(await bench.sql("ps", "--json"));
    const fields = ["id", "client", "address", "state", "lock", "ageMs", "statement", "node"];
    assert.deepEqual([Object.keys(item), item.statement, total], [fields, statement, 1]);
    for (const format of ["text", "table"]) {
      assert.ok(!(await bench.sql("ps", "-o", format)).includes("\x1b"), format);
    }
    const terminal = newHost();
    terminal.standardOutput.isTerminal = true;
    const { output } = await bench.run(["sql", "ps", "--field", "items.0.statement"], terminal);
    assert.equal(output, `${statement.replace("\x1b", "\\x1b")}\n`);
    assert.equal(await bench.sql("ps", "--field", "items.0.statement"), `${statement}\n`);
    assert.deepEqual(JSON.parse(await bench.sql("kill", item.id, "--json")), { id: item.id });
    const { exit, errors } = await client;
    assert.deepEqual([exit, errors.includes("KILLED")], [ExitCode.refused, true]);
    assert.deepEqual(await bench.failure("kill", item.id), [ExitCode.notFound]);
    assert.equal((await bench.run(["work", "ls"])).exit, ExitCode.usage);
  });

  test("batches inserts, and stops at the line of the first error", async (bench) => {
    const inserts = Array.from(
      { length: 500 },
      (_, a) => `INSERT OR ROLLBACK INTO t VALUES (${a});`,
    );
    const script = join(bench.folder, "script.sql");
    fs.writeFileSync(script, ["BEGIN;", ...inserts, ...inserts, "COMMIT;"].join("\n"));
    assert.deepEqual(await bench.failure("--file", script), [4, 502]);
    assert.ok(bench.callCount < 10);
    assert.deepEqual(await bench.failure(`\nSELEC 1; ${inserts[0]}`), [2, 2]);
    assert.deepEqual(await bench.failure(`BEGIN; ${inserts[0]}`), [2]);
    assert.deepEqual(await bench.failure(`SAVEPOINT s; ${inserts[0]}\n.quit`), [2]);
    assert.equal(await bench.sql("SELECT * FROM t"), "");
  });

  test("batches queries, and stops at the first error", async (bench) => {
    const numbers = Array.from({ length: 200 }, (_, at) => at);
    const queries = numbers.map((a) => `SELECT abs(-${a} - 1);`);
    const expected = numbers.map((a) => `${a + 1}\n`).join("");
    const overflow = "SELECT abs(-9223372036854775807 - 1);";
    for (const bad of [overflow, "SELECT abs(?1);"]) {
      bench.callCount = 0;
      const script = [...queries, bad, ...queries, "INSERT INTO t VALUES (1)"].join("\n");
      const { exit, output, errors } = await bench.run(["sql", script]);
      assert.deepEqual([exit, output], [ExitCode.usage, expected]);
      assert.match(errors, /line 201:/);
      assert.ok(bench.callCount < 50, `${bench.callCount} requests`);
    }
    assert.equal(await bench.sql("SELECT count(*) FROM t"), "0\n");
  });

  test("batches reads and changes within a transaction", async (bench) => {
    const steps = Array.from(
      { length: 100 },
      (_, a) =>
        `INSERT INTO t VALUES (-1); UPDATE t SET a = ${a} WHERE a = -1; SELECT max(a) FROM t;`,
    );
    const bad = steps[0]!;
    assert.deepEqual(await bench.failure(["BEGIN;", ...steps, bad, "COMMIT"].join("\n")), [4, 102]);
    assert.ok(bench.callCount < 100, `${bench.callCount} requests`);
    const output = await bench.sql(["BEGIN;", ...steps, "COMMIT"].join("\n"));
    assert.equal(output, steps.map((_, a) => `${a}\n`).join(""));
  });

  test("never batches a statement that commits", async (bench) => {
    bench.lostWord = "VALUES (2)";
    const inserts = [1, 2, 3].map((a) => `INSERT INTO t VALUES (${a});`);
    assert.deepEqual(await bench.failure(inserts.join("\n"), "--autocommit"), [
      ExitCode.unknownOutcome,
      2,
    ]);
    assert.equal(await bench.sql("SELECT a FROM t"), "1\n2\n");
    bench.lostWord = "RELEASE s2";
    const saved = [1, 2, 3].map((at) =>
      `SAVEPOINT s${at}; INSERT INTO t VALUES (1${at}); RELEASE s${at};`
    );
    assert.deepEqual(await bench.failure(saved.join("\n"), "--autocommit"), [
      ExitCode.unknownOutcome,
      2,
    ]);
    assert.equal(await bench.sql("SELECT a FROM t WHERE a > 10"), "11\n12\n");
  });

  test("pauses a batch after a slow statement, and continues with the next", async (bench) => {
    const count = (limit: number): string =>
      `WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT ${limit}) SELECT max(i) FROM c;`;
    bench.callCount = 0;
    assert.equal(await bench.sql([1, 2_000_000, 3, 4].map(count).join("")), "1\n2000000\n3\n4\n");
    // The first statement, the slow one, the other two, and the end of the stream.
    assert.ok(bench.callCount >= 4, `${bench.callCount} requests`);
  });

  test("names all lines of a batch that has no response", async (bench) => {
    const queries = ["a", "b", "LOST", "c"].map((text) => `SELECT '${text}';`);
    const { errors } = await bench.run(["sql", ["BEGIN;", ...queries, "COMMIT"].join("\n")]);
    assert.match(errors, /line 3 to line 5:/);
  });

  test("gives each query of a batch the whole limit on size", async (bench) => {
    const lengths = [1, 200_000, 15 * 1024 * 1024 - 100_000, 1];
    const queries = lengths.map((length) => `SELECT printf('%.*c', ${length}, 'x');`);
    const output = await bench.sql(`BEGIN; ${queries.join("")} COMMIT`);
    assert.deepEqual(output.trimEnd().split("\n").map((line) => line.length), lengths);
  });

  test("prints the stored row of a write whose reply was lost", async (bench) => {
    bench.answersQuestions = true;
    const row = await bench.sql("INSERT INTO t VALUES ('LOST' || random()) RETURNING *");
    assert.match(row, /^LOST-?\d+\n$/);
    assert.equal(await bench.sql("SELECT * FROM t"), row);
  });

  test("exits with a retryable code only if nothing was committed", async (bench) => {
    const lost = "INSERT INTO t VALUES ('LOST'); INSERT INTO t VALUES (2);";
    assert.deepEqual(await bench.failure(`BEGIN;\n${lost} COMMIT`), [6, 2]);
    assert.deepEqual(
      await bench.failure(`INSERT INTO t VALUES (1); BEGIN;\n${lost}`, "--autocommit"),
      [7, 2],
    );
    assert.deepEqual(await bench.failure(lost, "--autocommit"), [7, 1]);
    assert.equal(await bench.sql("SELECT * FROM t"), "1\nLOST\n");
  });

  test("reports that nothing was applied only if no earlier statement has written", async (bench) => {
    const expected = {
      "INSERT INTO t VALUES (1)": "unknown",
      "PRAGMA user_version = 2": "unknown",
      "PRAGMA foreign_keys = OFF": "no",
      "WITH c AS (SELECT 1) SELECT * FROM c": "no",
      "BEGIN; DELETE FROM t; ROLLBACK": "no",
    };
    for (const [first, applied] of Object.entries(expected)) {
      const { errors } = await bench.run([
        "sql",
        `${first}; INSERT INTO t VALUES (1)`,
        "--json",
        "--autocommit",
      ]);
      assert.equal(JSON.parse(errors).error.applied, applied, first);
    }
  });

  test("does not deny the rows that a statement keeps after FAIL", async (bench) => {
    const assertApplied = async (sql: string, applied: string): Promise<void> => {
      const { exit, errors } = await bench.run(["sql", sql, "--json"]);
      assert.deepEqual([exit, JSON.parse(errors).error.applied], [4, applied], sql);
    };
    await bench.sql("CREATE TABLE jobs (fail DEFAULT 'on conflict fail')");
    await assertApplied("INSERT INTO t VALUES ('or fail'), ('or fail')", "no");
    await assertApplied("BEGIN; INSERT OR FAIL INTO t VALUES (1), (1); COMMIT", "no");
    await assertApplied("INSERT OR FAIL INTO t VALUES (2), (2)", "unknown");
    assert.equal(await bench.sql("SELECT * FROM t"), "2\n");
    const trigger = "CREATE TRIGGER stop AFTER INSERT ON u BEGIN SELECT RAISE(FAIL, 'no'); END";
    for (const definition of ["(a UNIQUE ON CONFLICT FAIL)", `(a); ${trigger}`]) {
      await bench.sql(`CREATE TABLE u ${definition}`);
      await assertApplied("INSERT INTO u VALUES (1), (1)", "unknown");
      assert.equal(await bench.sql("SELECT * FROM u; DROP TABLE u"), "1\n");
    }
  });

  test("counts as a write in raft shell only if it has written", async (bench) => {
    for (const [first, exit] of [["SELECT 1", 6], ["DELETE FROM t", 7]] as const) {
      const host = newHost();
      const lost = "BEGIN; INSERT INTO t VALUES ('LOST'); INSERT INTO t VALUES (2); COMMIT";
      host.standardInput.bytes = new TextEncoder().encode(`sql "${first}"\nsql "${lost}"`);
      assert.equal((await bench.run(["shell"], host)).exit, exit, first);
    }
  });

  test("stops a statement after Ctrl-C, and reports what was committed", async (bench) => {
    const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) " +
      "DELETE FROM t WHERE (SELECT count(*) FROM n)";
    for (const isInShell of [false, true]) {
      const [host, stop] = [newHost(), new AbortController()];
      const script = `REPLACE INTO t VALUES (1);\n${endless}`;
      const ran = bench.run(
        ["sql", script, "--autocommit"],
        host,
        isInShell ? { signal: stop.signal } : {},
      );
      await bench.calls.next("RECURSIVE");
      if (isInShell) stop.abort();
      else host.signal("SIGINT");
      const { exit, errors } = await ran;
      assert.equal(exit, 130);
      assert.match(errors, /line 2: .* not committed\n.* line 1, are committed/);
    }
    assert.equal(await bench.sql("INSERT INTO t VALUES (2); SELECT * FROM t"), "1\n2\n");
  });

  test("escapes an error that arrives just after Ctrl-C", async (bench) => {
    const host = newHost();
    const ran = bench.run(["sql", 'SELECT * FROM "missing\x1b[2J"'], host);
    await bench.calls.next("missing");
    host.signal("SIGINT");
    const { exit, errors } = await ran;
    assert.deepEqual([exit, errors.includes("\x1b")], [130, false]);
  });

  test("rolls back after Ctrl-C while it waits for input", async (bench) => {
    const host = newHost();
    host.standardInput.chunks = async function* () {
      yield new TextEncoder().encode("BEGIN; INSERT INTO t VALUES (1);\n");
      host.signal("SIGINT");
      await new Promise(() => {});
    };
    const { exit, errors } = await bench.run(["sql", "--autocommit"], host);
    assert.deepEqual([exit, /rolled back/.test(errors)], [130, true]);
    assert.equal(await bench.sql("INSERT INTO t VALUES (2); SELECT * FROM t"), "2\n");
  });

  test("prompts for more lines, and discards pasted lines after an error", async (bench) => {
    const typed = await bench.type(
      "BEGIN;",
      "INSERT INTO t",
      "VALUES (1);",
      "SELEC;\nCOMMIT;",
      "SELECT * FROM t;",
    );
    assert.deepEqual(typed, {
      prompts: ["sql>", "sql*>", "...*>", "sql*>", "sql*>", "sql*>"],
      output: "1\n",
    });
    assert.equal(await bench.sql("SELECT * FROM t"), "");
  });

  test("refuses to drop a table that a foreign key protects, unless foreign keys are off", async (bench) => {
    await bench.sql(`CREATE TABLE p (a PRIMARY KEY); CREATE TABLE c (a REFERENCES p);
      INSERT INTO p VALUES (1); INSERT INTO c VALUES (1)`);
    for (const sql of ["/* old */ drop table p", "; DROP TABLE p; -- old"]) {
      assert.deepEqual(await bench.failure(sql), [ExitCode.condition, 1], sql);
    }
    const typed = await bench.type("PRAGMA foreign_keys = ;", "DROP TABLE p;", "SELECT a FROM p;");
    assert.equal(typed.output, "1\n");
    await bench.sql('pragma main."FOREIGN_KEYS"(0); DROP TABLE p');
    assert.equal(await bench.sql("SELECT a FROM c"), "1\n");
  });

  test("suggests the pragma only if a foreign key refuses a drop", async (bench) => {
    await bench.sql(`CREATE TABLE p (a PRIMARY KEY); CREATE TABLE c (a REFERENCES p);
      INSERT INTO p VALUES (1); INSERT INTO c VALUES (1)`);
    for (const sql of ["DROP TABLE p", "BEGIN; DROP TABLE p", "DELETE FROM p"]) {
      const { error } = JSON.parse(
        (await bench.run(["sql", sql, "-o", "json", "--autocommit"])).errors,
      );
      assert.equal(error.exit, ExitCode.condition);
      assert.match(error.message, /SQLITE_CONSTRAINT\w*: FOREIGN KEY constraint failed$/);
      assert.equal(/PRAGMA foreign_keys = OFF/.test(error.fix.join()), sql.includes("DROP"), sql);
    }
  });

  test("rebuilds a table without running the ON DELETE actions of its children", async (bench) => {
    await bench.sql(`CREATE TABLE p (a PRIMARY KEY); INSERT INTO p VALUES (1);
      CREATE TABLE c (a REFERENCES p ON DELETE CASCADE, b REFERENCES p ON DELETE SET NULL);
      CREATE TABLE guard (a REFERENCES p ON DELETE RESTRICT);
      INSERT INTO c VALUES (1, 1); INSERT INTO guard VALUES (NULL)`);
    const rebuild = `CREATE TABLE n (a PRIMARY KEY); INSERT INTO n SELECT a FROM p;
      DROP TABLE p; ALTER TABLE n RENAME TO p;`;
    assert.equal(await bench.sql(`${rebuild} ${rebuild} SELECT * FROM c, p`), "1|1|1\n");
    for (const before of ["BEGIN", "PRAGMA foreign_keys = ON"]) {
      assert.deepEqual(await bench.failure(`${before}; DROP TABLE p`, "--autocommit"), [
        ExitCode.condition,
        1,
      ]);
    }
    assert.equal(await bench.sql("SELECT * FROM c, p"), "1|1|1\n");
  });

  test("binds parameters as values in every statement", async (bench) => {
    const text = "@x'); DROP TABLE t; --=\n";
    const script = "INSERT INTO t VALUES (:a), (@b); SELECT a, ':c' FROM t WHERE a = $a";
    assert.equal(await bench.sql(script, "--param", `a=${text}`, "--param", "b="), `${text}|:c\n`);
    const values = ["1=9223372036854775807", "2=1.5", "3=null", "4=true"];
    const flags = [...values.flatMap((value) => ["--param-json", value]), "--param", "5=007"];
    const typed = await bench.sql("SELECT ?, ?, quote(?), ?, quote(?)", ...flags);
    assert.equal(typed, "9223372036854775807|1.5|NULL|1|'007'\n");
    const large = "SELECT zeroblob(4000000), :a FROM (VALUES (1), (2), (3), (4))";
    assert.equal((await bench.sql(large, "--param", "a=z")).match(/\|z\n/g)!.length, 4);
    const refused = [[], ["--param", "a"], ["--param", "a=1", "--param-json", "a=1"]];
    refused.push(["--param-json", "a=x"], ["--param-json", "a=9223372036854775809"]);
    for (const words of refused) {
      assert.equal((await bench.failure("SELECT :a", ...words))[0], ExitCode.usage, words.join());
    }
  });

  test("refuses statements at the prompt after a disconnect has discarded the session's state", async (bench) => {
    const lost = "SELECT 'LOST';";
    for (
      const state of [
        "BEGIN;",
        "PRAGMA foreign_keys = OFF;",
        "CREATE TEMP TABLE t (a);",
        "SAVEPOINT LOST;",
      ]
    ) {
      const { output } = await bench.type(state, lost, "SELECT 1;", ".reconnect", "SELECT 2;");
      assert.equal(output, "2\n", state);
    }
    assert.equal((await bench.type(lost, "SELECT 1;")).output, "1\n");
  });
});

describe("the output of raft sql", () => {
  /** 160 of these rows exceed the response limit. */
  const WIDE = "printf('%.*c', 100000, 'x')";
  const numbers = (limit = 160) =>
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${limit})`;
  const FILL = `${numbers()} INSERT INTO t SELECT i FROM n`;
  const LARGE = `SELECT a, ${WIDE} b FROM t`;
  const shortened = (text: string) => text.replace(/x{100}x*/g, (run) => `<${run.length}>`);

  test("quotes CSV, and escapes formulas but no numbers", async (bench) => {
    const select = `SELECT '=1' "@a", ' +x' b, -1 c, '-1.50' d, NULL e, '' f, 'a,"' || char(10) g`;
    const expected = `'@a,b,c,d,e,f,g\n'=1,' +x,-1,-1.50,,"","a,""\n"\n`;
    assert.equal(await bench.sql("--csv", select), expected);
    const exact = expected.replace("' +x", '" +x"').replaceAll("'", "");
    assert.equal(await bench.sql("--csv", "--exact", select), exact);
    assert.deepEqual(await bench.failure("--csv", "--json", select), [ExitCode.usage]);
  });

  test("warns once if it has escaped text in a result", async (bench) => {
    const warnings = async (...words: string[]) =>
      (await bench.run(["sql", "--csv", ...words])).errors.match(/--exact/g)?.length ?? 0;
    assert.equal(await warnings("VALUES ('@a'), ('+1 555')"), 1);
    assert.equal(await warnings("VALUES ('@a')", "--exact"), 0);
    assert.equal(await warnings("VALUES ('-1.50'), (-1), ('a')"), 0);
  });

  test("imports its exact CSV without a change", async (bench) => {
    const file = join(bench.folder, "my rows.csv");
    const columns = "(i INTEGER, r REAL, s TEXT, b BLOB)";
    await bench.sql(`CREATE TABLE u ${columns}; CREATE TABLE v ${columns}; INSERT INTO u VALUES
      (9223372036854775807, 1e999, '=1;', x'00ff'), (-1, 0.1 + 0.2, '', x''), (NULL, 2, NULL, 'x''00'''),
      (0, 1e21, ' "é' || char(13, 10), NULL)`);
    fs.writeFileSync(file, await bench.sql("--csv", "--exact", "SELECT * FROM u"));
    await bench.type(
      "BEGIN;",
      `.import '${file}' v`,
      "ROLLBACK;",
      `.import --csv --skip 1 "${file}" v`,
    );
    assert.equal(
      await bench.sql("SELECT * FROM v", "--json"),
      await bench.sql("SELECT * FROM u", "--json"),
    );
    const { exit } = await bench.run([
      "sql",
      `.import '${file}' v\nBEGIN; SELECT 'LOST'; COMMIT`,
      "--autocommit",
    ]);
    assert.equal(exit, ExitCode.unknownOutcome, "the script must not be repeated");
  });

  test("names the command that has the flag which .import advises", async (bench) => {
    const file = join(bench.folder, "rows.tsv");
    const cases = [
      ['id\tcode\n1\t"if (done)\n\treturn"\n2\tplain\n', ExitCode.badData, true],
      ["id\tcode\n1\ta\n\t\n2\tb\n", ExitCode.ok, true],
      ["id\tcode\n1\ta\n", ExitCode.ok, false],
    ] as const;
    for (const [text, expectedExit, namesFlag] of cases) {
      fs.writeFileSync(file, text);
      const { exit, errors } = await bench.run(["sql", `.import '${file}' snippets`]);
      const namesCommand = /raft sql import \S+rows\.tsv\S* --table snippets/.test(errors);
      assert.deepEqual([exit, namesCommand], [expectedExit, namesFlag], errors);
    }
  });

  test("streams a large result in every format", async (bench) => {
    await bench.sql(FILL);
    const print = async (...flags: string[]) => shortened(await bench.sql(LARGE, ...flags));
    const rows = Array.from({ length: 160 }, (_, at) => [at + 1, "<100000>"]);
    assert.equal(await print(), rows.map((row) => `${row.join("|")}\n`).join(""));
    assert.equal(await print("--csv"), `a,b\n${rows.join("\n")}\n`);
    assert.deepEqual(JSON.parse(await print("--json")), { columns: ["a", "b"], rows, changes: 0 });
    assert.deepEqual(JSON.parse(await print("--field", "rows")), rows);
    assert.equal(await print("--field", "rows.159.0"), "160\n");
    assert.equal((await print("-o", "table")).match(/│ \d+ +│ <100000> │/g)?.length, 160);
  });

  test("gives a large query the pragmas, counters and writes of its stream", async (bench) => {
    const script = `CREATE TEMP TABLE other (a); PRAGMA case_sensitive_like = ON; ${FILL};
      SELECT 'a' LIKE 'A', changes(), last_insert_rowid(), ${WIDE} FROM t`;
    const output = await bench.sql(script, "--consistency", "stale", "--autocommit");
    assert.equal(shortened(output), "0|160|160|<100000>\n".repeat(160));
  });

  test("keeps the error if an export would give another result", async (bench) => {
    await bench.sql(FILL);
    const scripts = [
      `DELETE FROM t RETURNING ${WIDE}`,
      `WITH c AS (SELECT 1) DELETE FROM t RETURNING ${WIDE}`,
      `BEGIN; ${LARGE}; COMMIT`,
      `CREATE TEMP TABLE "T" AS SELECT -a a FROM t; ${LARGE}`,
      `${LARGE}, pragma_foreign_keys`,
      `CREATE VIEW v AS SELECT * FROM pragma_journal_mode; CREATE VIEW w AS SELECT * FROM V;
        ${LARGE}, w`,
    ];
    for (const script of scripts) {
      const { exit, output, errors } = await bench.run(["sql", script]);
      assert.deepEqual([exit, output.length], [ExitCode.refused, 0], script);
      assert.match(errors, /RESPONSE_TOO_LARGE.*fix:/s);
    }
    assert.equal(await bench.sql("SELECT count(*) FROM t"), "160\n");
  });

  test("leaves no file after a closed pipe, Ctrl-C or an error", async (bench) => {
    await bench.sql(FILL);
    const failsLate = `SELECT ${WIDE}, json(iif(a < 160, 1, '{')) FROM t`;
    for (const [event, expected] of [["pipe", 0], ["signal", 130], ["error", 10]] as const) {
      const host = newHost();
      const directory = fs.mkdtempSync(`${bench.folder}/`);
      host.files.makeTemporaryDirectory = () => Promise.resolve(directory);
      host.standardOutput.write = () => {
        assert.deepEqual(fs.readdirSync(directory), []);
        host.standardOutput.readerIsGone = event === "pipe";
        if (event !== "signal") return Promise.resolve();
        host.signal("SIGINT");
        return new Promise(() => {});
      };
      const { exit, errors } = await bench.run(["sql", failsLate], host);
      assert.deepEqual([exit, fs.existsSync(directory)], [expected, false], errors);
    }
  });

  test("has the output commands of sqlite3, at the prompt and in scripts", async (bench) => {
    await bench.sql("CREATE INDEX by_a ON t (a)");
    const select = "SELECT 1 a, 2 bb;";
    const lines = [
      ".headers on",
      select,
      ".mode csv",
      ".indexes t",
      ".headers off",
      select,
      ".mode line",
      select,
    ];
    const expected = "a|bb\n1|2\nby_a\nsqlite_autoindex_t_1\n1,2\n a = 1\nbb = 2\n\n";
    assert.equal((await bench.type(...lines)).output, expected);
    assert.equal(await bench.sql(lines.join("\n")), expected);
    assert.match((await bench.run(["sql", `.timer on\n${select}`])).errors, /\d\.\d{3} s/);
    for (const bad of [".mode xml", ".headers", ".timer maybe", ".import file", ".read"]) {
      assert.equal((await bench.run(["sql", bad])).exit, ExitCode.usage, bad);
    }
  });

  test("reads nested files, and stops at their first error", async (bench) => {
    const [outer, inner] = [join(bench.folder, "outer"), join(bench.folder, "inner")];
    fs.writeFileSync(inner, "\ufeffINSERT INTO t VALUES (1)", "utf16le");
    fs.writeFileSync(outer, `.read ${inner}\nSELECT a FROM t;\n.quit\nSELECT 9;`);
    assert.equal(await bench.sql(`BEGIN;\n.read ${outer}\nROLLBACK`), "1\n");
    assert.equal(
      (await bench.type(`.read ${outer}`, `.read ${outer}`, "SELECT 2;")).output,
      "1\n2\n",
    );
    assert.match((await bench.run(["sql", `.read ${outer}`])).errors, /line 1 of \S*inner:/);
    fs.writeFileSync(inner, "\nSELECT 'é';", "latin1");
    assert.match((await bench.run(["sql", `.read ${outer}`])).errors, /line 2 of \S*inner:/);
    fs.writeFileSync(inner, `.read ${outer}`);
    assert.deepEqual(await bench.failure(`.read ${outer}`), [ExitCode.usage]);
  });

  test("completes tables, columns and commands", async (bench) => {
    await bench.sql(
      `CREATE TABLE notes (name, "no more", "n\x1b"); CREATE VIEW broken AS SELECT * FROM gone`,
    );
    const expected = {
      "SELECT * FROM N": ["notes"],
      "SELECT n": ['"no more"', "name", "notes"],
      'SELECT "no m': ['"no more"'],
      "SELECT t.": ["a"],
      ".i": ["import", "indexes"],
    };
    const found: Record<string, readonly string[]> = {};
    const host = newHost();
    host.standardInput.isTerminal = true;
    host.openLineEditor = async (editor: LineEditorOptions) => {
      for (const line of Object.keys(expected)) {
        found[line] = (await editor.complete(line)).candidates;
      }
      return { close: () => {}, prompt: editor.onClose };
    };
    await bench.run(["sql"], host);
    assert.deepEqual(found, expected);
  });
});

describe("raft sql import --table", () => {
  test("stores the same values if the node lacks the extensions of Hrana", async (bench) => {
    const file = join(bench.folder, "values.csv");
    fs.writeFileSync(file, `i,r,s,b\n9007199254740993,0.1,"7",x'00ff'\n,2.0,"",\n`);
    for (const table of ["plain", "hrana"]) {
      bench.hasExtensions = table === "plain";
      await bench.sql("import", file, "--table", table);
      const stored = await bench.sql(`SELECT quote(i), quote(r), quote(s), quote(b) FROM ${table}`);
      assert.equal(stored, "9007199254740993|0.1|7|X'00FF'\nNULL|2.0|NULL|NULL\n");
    }
  });

  function load(bench: Bench, csv: string, ...words: string[]) {
    const host = newHost();
    host.standardInput.chunks = async function* () {
      yield new TextEncoder().encode(csv);
    };
    return bench.run(["sql", "import", "-", "--table", ...words], host);
  }
  const manyRows = Array.from({ length: 4_100 }, (_, id) => `${id}\n`).join("");

  test("prefers the types in which values print back unchanged", async (bench) => {
    const rows = "9223372036854775807,2.0,2,01,1e3,9223372036854775808,x'00'\n" +
      "-1,1.2345678901234568e-300,0.5,1,1.5,1,\n";
    const { output } = await load(bench, `a,b,c,d,e,f,g\n${rows}`, "u", "--json");
    assert.deepEqual(JSON.parse(output), { file: "-", table: "u", rows: 2, created: true });
    assert.equal(await bench.sql("SELECT * FROM u"), rows.replaceAll(",", "|"));
    const types = await bench.sql("SELECT group_concat(type) FROM pragma_table_info('u')");
    assert.equal(types, "INTEGER,REAL,NUMERIC,TEXT,TEXT,TEXT,BLOB\n");
  });

  test("detects plain decimals, and ambiguous numbers only with --detect-types", async (bench) => {
    const columns = [
      ["REAL", "9.99", "10.50"],
      ["REAL", "9.5", "120.00"],
      ["REAL", "2", "1.0"],
      ["REAL", "12.500", "1.250"],
      ["REAL", "1.20E+05", "1.000000000000000056e-01"],
      ["NUMERIC", "9007199254740993", "1.0"],
      ["INTEGER", "1", "2"],
      ["TEXT", "1.1", "1.10"],
      ["TEXT", "3.10", "2.7"],
      ["TEXT", "1.9", "1.50"],
      ["REAL", "9.5", "10.50"],
      ["TEXT", "75001", "01234"],
      ["TEXT", "1.50", "0.12345678901234567890123"],
      ["TEXT", "1.50", "1e-999"],
      ["TEXT", "1", "+15550100"],
      ["REAL", "12e3", "1E+05"],
      ["REAL", "3.10", "3.11"],
    ];
    const [types, ...rows] = [0, 1, 2].map((at) => columns.map((column) => column[at]).join(","));
    const csv = [columns.map((_, at) => `c${at}`).join(","), ...rows].join("\n");
    const typesOf = (table: string): Promise<string> =>
      bench.sql(`SELECT group_concat(type) FROM pragma_table_info('${table}')`);
    assert.equal((await load(bench, csv, "u")).errors.match(/--detect-types/g)?.length, 2);
    assert.equal(await typesOf("u"), `${types!.replace(/REAL,REAL$/, "TEXT,TEXT")}\n`);
    assert.doesNotMatch((await load(bench, csv, "v", "--detect-types")).errors, /--detect-types/);
    assert.equal(await typesOf("v"), `${types}\n`);
    await load(bench, "a;b\n12.500;12.500\n800;9.99", "w");
    assert.equal(await typesOf("w"), "TEXT,REAL\n");
    await load(bench, "a,b,c,d,e\n1.20,1.29,1.29,1.50,0.30\n1.21,1.30,2.30,1.75,0.29", "x");
    assert.equal(await typesOf("x"), "TEXT,TEXT,REAL,REAL,REAL\n");
    assert.equal(await bench.sql("SELECT max(c0), max(c5) FROM v"), "10.5|9007199254740993\n");
  });

  test("stores a quoted empty field as NULL in a column that it made numeric", async (bench) => {
    await load(bench, '"a","b","c"\n"10","x",""\n"","",""', "u");
    const rows = await bench.sql("SELECT quote(a), quote(b), quote(c) FROM u");
    assert.equal(rows, "10|'x'|''\nNULL|''|''\n");
  });

  test("stores empty text only if a text column outside any key refuses NULL", async (bench) => {
    await bench.sql(`CREATE TABLE u (a TEXT NOT NULL ON CONFLICT FAIL, B CHAR(9) NOT NULL, c TEXT,
      d TEXT NOT NULL ON CONFLICT REPLACE DEFAULT 'd', e TEXT NOT NULL ON CONFLICT IGNORE)`);
    const { errors } = await load(bench, "a,b,c,d,e\n1,1,1,1,1\n,2,,,2\n3,,3,3,3\n4,4,4,4,", "U");
    assert.deepEqual(errors.match(/line \d/g), ["line 3", "line 4"]);
    const rows = await bench.sql("--csv", "SELECT * FROM u");
    assert.equal(rows, 'a,B,c,d,e\n1,1,1,1,1\n"",2,,d,2\n3,"",3,3,3\n');
    await bench.sql("INSERT INTO t VALUES ('')");
    const refusing = [
      "(a, b INTEGER NOT NULL)",
      "(a, b TEXT PRIMARY KEY) WITHOUT ROWID",
      "(a, b TEXT NOT NULL, UNIQUE (a, b))",
      "(a, b TEXT NOT NULL REFERENCES t (a))",
      "(a, b TEXT NOT NULL); CREATE UNIQUE INDEX i ON v (lower(b))",
    ];
    for (const definition of refusing) {
      await bench.sql(`DROP TABLE IF EXISTS v; CREATE TABLE v ${definition}`);
      const refused = await load(bench, "a,b\n1,", "v");
      assert.match(refused.errors, /line 2: SQLITE_CONSTRAINT/, definition);
    }
  });

  test("skips the columns that --columns leaves unnamed, unless they become column1", async (bench) => {
    assert.match((await load(bench, ",a\n0,1", "t")).errors, /--skip 1 --columns/);
    await load(bench, "0,1", "t", "--columns", ",a");
    await load(bench, "0,0,2,0", "t", "--columns", ",,a,");
    assert.equal(await bench.sql("SELECT a FROM t"), "1\n2\n");
    await load(bench, "x,1", "u", "--columns", ",a");
    await load(bench, "y,2", "u", "--columns", ",a");
    await load(bench, ",a\nz,3", "u");
    assert.equal(await bench.sql("SELECT column1, a FROM u"), "x|1\ny|2\nz|3\n");
    for (const table of ["t", "v"]) {
      const { exit, errors } = await load(bench, "a,\nx,y", table);
      assert.deepEqual([exit, errors.match(/line \d/g)], [ExitCode.badData, ["line 2"]]);
    }
  });

  test("adds a suffix to repeated names only in a new table", async (bench) => {
    assert.match((await load(bench, "a,A,a_2,a\n1,2,3,4", "u")).errors, /line 1:/);
    assert.equal(await bench.sql("--csv", "SELECT * FROM u"), "a,A_3,a_2,a_4\n1,2,3,4\n");
    assert.equal((await load(bench, "a,A\n1,2", "t")).exit, ExitCode.badData);
  });

  test("releases the write lock after a row that exceeds a request", async (bench) => {
    const { errors } = await load(bench, `a\n1\n${"\x01".repeat(2_700_000)}`, "t");
    assert.equal(JSON.parse(await bench.sql("ps", "--json")).total, 0);
    assert.match(errors, /line 3: REQUEST_TOO_LARGE/);
  });

  test("limits the number of columns, and counts delimiters in the size of a row", async (bench) => {
    assert.equal((await load(bench, `a${",".repeat(40_000)}`, "u")).exit, ExitCode.badData);
    const row = " ".repeat(8_300_000) + ",".repeat(300_000);
    const { exit, errors } = await load(bench, `a,b\n${row}\n`, "u");
    assert.deepEqual([exit, errors.match(/line \d/g)], [ExitCode.badData, ["line 2"]]);
  });

  test("matches existing columns by name, and loses digits only if allowed", async (bench) => {
    await bench.sql("CREATE TABLE u (a INTEGER, b REAL, c DEFAULT 7)");
    for (const row of ["01,1", "89014103211118510720,1", "1,9007199254740993", "1,1e400"]) {
      const { exit, errors } = await load(
        bench,
        `a,b\n${manyRows.replaceAll("\n", ",1\n")}${row}`,
        "u",
      );
      assert.deepEqual([exit, errors.match(/line \d+/g)], [ExitCode.badData, ["line 4102"]], row);
    }
    const csv = "B,a\n1.50,1\n2,01\n9007199254740993,3";
    const { errors } = await load(bench, csv, "U", "--allow-digit-loss");
    assert.deepEqual(errors.match(/line \d+/g), ["line 3", "line 4"]);
    assert.equal(await bench.sql("SELECT * FROM u"), "1|1.5|7\n1|2.0|7\n3|9007199254740992.0|7\n");
  });

  test("asks whether an apostrophe escapes a formula, and can undo the export", async (bench) => {
    await bench.sql("INSERT INTO t VALUES ('+1 555'), ('''=a'), ('''b'), ('''-1'), (char(9))");
    const csv = await bench.sql("--csv", 'SELECT a AS "@a" FROM t');
    const { exit, errors } = await load(bench, csv, "u");
    assert.deepEqual([exit, /--apostrophes/.test(errors)], [ExitCode.badData, true]);
    await load(bench, csv, "u", "--apostrophes", "remove");
    assert.equal(await bench.sql('SELECT "@a" FROM u'), await bench.sql("SELECT a FROM t"));
    await load(bench, "a\n'=a", "v", "--apostrophes", "keep");
    assert.equal(await bench.sql("SELECT a FROM v"), "'=a\n");
  });

  test("pads short rows only with the flag that its error names", async (bench) => {
    const csv = "a,b,c\n1,2,3\n\na\n4,5";
    assert.match((await load(bench, csv, "u")).errors, /line 4:[^]*--pad-short-rows/);
    assert.equal((await load(bench, "a,b\n1,2,3", "u", "--pad-short-rows")).exit, ExitCode.badData);
    await load(bench, csv, "u", "--pad-short-rows");
    assert.equal(await bench.sql("SELECT a, b, quote(c) FROM u"), "1|2|3\na||NULL\n4|5|NULL\n");
  });

  test("loads nothing after a bad row, a violated constraint or a lost reply", async (bench) => {
    await bench.sql("CREATE TABLE u (a UNIQUE ON CONFLICT ROLLBACK)");
    assert.match(
      (await load(bench, `a\n${manyRows}7\n`, "t")).errors,
      /line 4102: SQLITE_CONSTRAINT/,
    );
    assert.equal((await load(bench, `a\n${manyRows}7\n`, "u")).exit, ExitCode.condition);
    assert.equal((await load(bench, `a\n${manyRows}LOST\n`, "v")).exit, ExitCode.noQuorum);
    assert.equal((await load(bench, `a\n${manyRows}1,2\n`, "v")).exit, ExitCode.badData);
    assert.equal((await load(bench, "1\n2", "v")).exit, ExitCode.badData);
    assert.equal((await load(bench, "b\n1", "t")).exit, ExitCode.badData);
    assert.equal((await load(bench, "a\n1", "t", "--force")).exit, ExitCode.usage);
    assert.equal(await bench.sql("SELECT a FROM t; SELECT a FROM u;\n.tables"), "t\nu\n");
  });

  test("reports an unknown outcome if the reply to COMMIT is lost", async (bench) => {
    bench.lostWord = "COMMIT";
    assert.equal((await load(bench, "a\n1", "u")).exit, ExitCode.unknownOutcome);
    assert.equal(await bench.sql("SELECT a FROM u"), "1\n");
  });

  test("refuses a first row that has a number other than a year", async (bench) => {
    assert.equal((await load(bench, "Jo,30\nSam,41", "u")).exit, ExitCode.badData);
    assert.equal(await bench.sql("SELECT count(*) FROM sqlite_schema WHERE name = 'u'"), "0\n");
  });

  test("warns about numeric names, and about PostgreSQL values that stay text", async (bench) => {
    const years = await load(bench, "country,2023,2024\nDE,1,2", "v");
    assert.deepEqual([years.exit, years.errors.match(/line \d/g)], [0, ["line 1"]]);
    await bench.sql("CREATE TABLE u (a BOOLEAN, b BLOB)");
    const { errors } = await load(bench, "a,b\n1,\\N\nt,\n1,\\x00", "u");
    assert.deepEqual(errors.match(/line \d/g), ["line 2", "line 3", "line 4"]);
  });

  test("accepts a reference to a row in a later batch", async (bench) => {
    await bench.sql("CREATE TABLE u (a INTEGER PRIMARY KEY, b DEFAULT 4099 REFERENCES u)");
    assert.equal((await load(bench, "a\n1", "u")).exit, ExitCode.condition);
    assert.equal((await load(bench, `a\n${manyRows}`, "u")).exit, 0);
  });
});

/** A failed write-back of the file `name`, which only a descriptor from its creation reports. */
async function runtimeWithFailingSync(name: string): Promise<Runtime> {
  const runtime = await detectRuntime();
  const { files } = runtime;
  const open: typeof files.open = async (path, mode) => {
    const file = await files.open(path, mode);
    if (mode === "create" && path.endsWith(`/${name}`)) {
      file.sync = (done) => done(new FileError("EIO", path, "the test failed the sync"));
    }
    return file;
  };
  return { ...runtime, files: { open, size: (path) => files.size(path) } as typeof files };
}

describe("raft sql import", () => {
  test("imports nothing if the sync of a temporary copy fails", async (bench) => {
    const [script, file] = [join(bench.folder, "script.sql"), join(bench.folder, "small.db")];
    fs.writeFileSync(script, "CREATE TABLE u (a)");
    const database = open(file);
    database.exec("PRAGMA page_size = 1024; CREATE TABLE u (a)");
    database.close();
    fs.writeFileSync(`${file}-wal`, "");
    const cases = { built: script, input: file, "input-wal": file, converted: file };
    for (const [copy, source] of Object.entries(cases)) {
      const world = { runtime: await runtimeWithFailingSync(copy) };
      const { errors } = await bench.run(["sql", "import", source, "--force"], newHost(), world);
      assert.match(errors, /the test failed the sync[^]*TMPDIR/, copy);
      assert.equal(await bench.sql("SELECT name FROM sqlite_schema WHERE type = 'table'"), "t\n");
    }
  });

  test("accepts a script from a terminal, but no database", async (bench) => {
    const file = join(bench.folder, "export.db");
    await bench.sql("export", file);
    const exits = [];
    for (const bytes of [fs.readFileSync(file), new TextEncoder().encode("CREATE TABLE u (a)")]) {
      const host = newHost();
      host.standardInput.isTerminal = true;
      host.standardInput.chunks = async function* () {
        yield bytes;
      };
      exits.push((await bench.run(["sql", "import", "-", "--force", "--yes"], host)).exit);
    }
    assert.deepEqual(exits, [ExitCode.usage, ExitCode.ok]);
  });

  test("advises --force only for a script that creates an existing table", async (bench) => {
    const advice = async (text: string) => {
      const script = join(bench.folder, "script.sql");
      fs.writeFileSync(script, `.dbconfig defensive off\n${text}`);
      return (await bench.run(["sql", "import", script])).errors.match(/--file|--force/g);
    };
    assert.deepEqual(await advice("INSERT INTO t VALUES (1)"), ["--file"]);
    assert.deepEqual(await advice("CREATE TABLE IF NOT EXISTS t (a); CREATE TABLE u (a)"), [
      "--file",
    ]);
    assert.deepEqual(await advice("CREATE TABLE t (a)"), ["--force"]);
  });

  test("warns about each function that the schema lacks, and has uuid4", async (bench) => {
    const script = join(bench.folder, "script.sql");
    fs.writeFileSync(
      script,
      `CREATE TABLE u (id VARCHAR(36) DEFAULT (uuid4()), hash DEFAULT (hex(md5('text()'))));
      CREATE VIEW v (a) AS WITH c(b) AS (SELECT reverse(sha1(id)) FROM u) SELECT padl(b, 9) FROM c;
      CREATE VIEW series AS SELECT * FROM generate_series(1, 2);
      CREATE VIEW broken AS SELECT * FROM absent;
      CREATE TRIGGER one AFTER UPDATE OF hash ON u BEGIN SELECT levenshtein(1, 2); END;
      CREATE TRIGGER two INSTEAD OF DELETE ON v WHEN MD5(1) BEGIN SELECT "sha256"(1); END;`,
    );
    const { exit, errors } = await bench.run(["sql", "import", script, "--force"]);
    const missing = [
      "generate_series",
      "levenshtein",
      "md5",
      "padl",
      "reverse",
      "sha1",
      "sha256",
    ];
    assert.deepEqual([exit, errors.match(/\w+(?=\(\))/g)?.sort((a, b) => a.localeCompare(b))], [
      0,
      missing,
    ], errors);
    const ids = await bench.sql("INSERT INTO u (hash) VALUES (1), (2) RETURNING id");
    assert.equal(new Set(ids.match(/^\w{8}-\w{4}-4\w{3}-[89ab]\w{3}-\w{12}$/gm)).size, 2);
  });

  test("includes the WAL, keeps rowids, and leaves the source unchanged", async (bench) => {
    for (const pageBytes of [512, 4096, 65536]) {
      const path = join(bench.folder, `${pageBytes}.db`);
      const source = open(path);
      source.exec(`PRAGMA page_size = ${pageBytes}; PRAGMA journal_mode = WAL;
        PRAGMA wal_autocheckpoint = 0; CREATE TABLE u (b);
        INSERT INTO u (rowid, b) VALUES (${pageBytes}, zeroblob(1100000))`);
      const contents = () => ["", "-wal", "-shm"].map((suffix) => fs.readFileSync(path + suffix));
      const before = contents();
      const link = `${path}.link`;
      fs.symlinkSync(path, link);
      assert.deepEqual(await bench.failure("import", link), [10]);
      const document = JSON.parse(await bench.sql("import", link, "--force", "--json"));
      assert.deepEqual(document, {
        file: link,
        bytes: 4096 * Number(await bench.sql("PRAGMA page_count")),
      });
      assert.deepEqual(contents(), before);
      source.close();
      assert.equal(await bench.sql("SELECT rowid, length(b) FROM u"), `${pageBytes}|1100000\n`);
    }
  });

  test("warns despite --quiet if a piped database may have a WAL", async (bench) => {
    for (const mode of ["WAL", "DELETE"]) {
      const path = join(bench.folder, mode);
      const source = open(path);
      source.exec(`PRAGMA journal_mode = ${mode}; CREATE TABLE u (b)`);
      source.close();
      for (const file of ["-", path]) {
        const host = newHost();
        host.standardInput.bytes = fs.readFileSync(path);
        const { exit, errors } = await bench.run(["sql", "import", file, "--force", "-q"], host);
        assert.deepEqual([exit, errors !== ""], [0, mode === "WAL" && file === "-"]);
      }
    }
  });

  test("loads the dumps of sqlite3 and Python, with virtual tables and counters", async (bench) => {
    for (const name of ["sqlite3_3_40", "sqlite3_3_53", "python_3_11", "python_3_13"]) {
      const dump = new URL(`../../../testdata/sql_dumps/${name}.sql`, import.meta.url);
      await bench.sql("import", fileURLToPath(dump), "--force");
      const output = await bench.sql(`INSERT INTO a_posts VALUES (50, 1, 'new fox');
        INSERT INTO users (name) VALUES ('next'); SELECT id, name FROM users;
        SELECT group_concat(rowid) FROM f('world'); SELECT group_concat(rowid) FROM ext('fox');
        SELECT rowid FROM cl('ghost'); SELECT docid FROM f4 WHERE f4 MATCH 'four';
        SELECT id FROM r WHERE x0 > 0; PRAGMA integrity_check`);
      assert.equal(output, "1|Zoë; x'y\n8|next\n5,11\n4,40,50\n77\n8\n6\nok\n", name);
    }
  });

  test("lets a script write to a virtual table that its dump has created", async (bench) => {
    const dump = new URL("../../../testdata/sql_dumps/sqlite3_3_40.sql", import.meta.url);
    const script = join(bench.folder, "script.sql");
    fs.writeFileSync(script, `${fs.readFileSync(dump, "utf8")}INSERT INTO "f" VALUES('added')`);
    await bench.sql("import", script, "--force");
    assert.equal(await bench.sql("SELECT body FROM f('added')"), "added\n");
  });

  test("loads a D1 dump from standard input, with a statement larger than a request", async (bench) => {
    const host = newHost();
    host.standardInput.chunks = async function* () {
      yield new TextEncoder().encode(`PRAGMA defer_foreign_keys=TRUE;
        CREATE TABLE c (p REFERENCES p ON DELETE CASCADE); INSERT INTO "c" VALUES(1);
        CREATE TABLE p (id INTEGER PRIMARY KEY, b);
        INSERT INTO "p" VALUES(1,X'${"00".repeat(8 * 2 ** 20)}');
        DELETE FROM sqlite_sequence;`);
    };
    const { exit, errors } = await bench.run(["sql", "import", "-", "--force"], host);
    assert.equal(exit, 0, errors);
    assert.equal(await bench.sql("SELECT p, length(b) FROM c, p"), "1|8388608\n");
  });

  test("loads a dump that has the AUTOINCREMENT counters before their tables", async (bench) => {
    const script = join(bench.folder, "script.sql");
    fs.writeFileSync(
      script,
      `BEGIN; DELETE FROM "sqlite_sequence"; INSERT INTO "sqlite_sequence" VALUES('todos',7);
      CREATE TABLE todos (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO todos VALUES(1); COMMIT;`,
    );
    await bench.sql("import", script, "--force");
    assert.equal(await bench.sql("INSERT INTO todos VALUES (NULL) RETURNING id"), "8\n");
    assert.equal(await bench.sql(".tables"), "todos\n");
  });

  test("loads a libSQL dump without the shadow tables of its vector index", async (bench) => {
    const script = join(bench.folder, "dump.sql");
    const dump = (vector: string) =>
      `CREATE TABLE m (embedding F32_BLOB(1)); INSERT INTO m VALUES (${vector});
      CREATE TABLE libsql_vector_meta_shadow (name TEXT PRIMARY KEY, metadata BLOB) WITHOUT ROWID;
      INSERT INTO libsql_vector_meta_shadow VALUES ('i', x'01');
      CREATE TABLE i_shadow (index_key INTEGER, data BLOB, PRIMARY KEY (index_key));
      CREATE INDEX i ON m (libsql_vector_idx(embedding));
      ALTER TABLE m ALTER COLUMN embedding TO embedding F32_BLOB(1) NOT NULL;`;
    fs.writeFileSync(script, dump("vector('[1, 2]')"));
    const { exit, errors } = await bench.run(["sql", "import", script, "--force"]);
    assert.deepEqual([exit, errors.includes("m.embedding")], [ExitCode.badData, true]);
    fs.writeFileSync(script, dump("x'0000803f'"));
    await bench.sql("import", script, "--force");
    const query = "SELECT name, id FROM sqlite_schema, vector_top_k('i', '[1]', 1) ORDER BY 1";
    assert.deepEqual(JSON.parse(await bench.sql(query, "--json")).rows, [["i", 1], ["m", 1]]);
  });

  test("runs no ON DELETE action if a script drops a table", async (bench) => {
    const script = join(bench.folder, "script.sql");
    const start =
      `PRAGMA foreign_keys = ON; CREATE TABLE p (a PRIMARY KEY); INSERT INTO p VALUES (1);
      CREATE TABLE c (a REFERENCES p ON DELETE CASCADE); INSERT INTO c VALUES (1);`;
    fs.writeFileSync(script, `${start}\nBEGIN; DROP TABLE p; COMMIT`);
    assert.deepEqual(await bench.failure("import", script, "--force"), [ExitCode.badData, 3]);
    fs.writeFileSync(script, `${start} DROP TABLE p`);
    await bench.sql("import", script, "--force");
    assert.equal(await bench.sql("SELECT a FROM c"), "1\n");
  });

  test("loads nothing from a script that fails, is incomplete or names a file", async (bench) => {
    const [script, other] = [join(bench.folder, "script.sql"), join(bench.folder, "other")];
    const failure = (text: string) => {
      fs.writeFileSync(script, text);
      return bench.failure("import", script, "--force");
    };
    const failing = [
      "INSERT INTO missing VALUES (1)",
      'INSERT INTO "missing" VALUES(1)',
      "INSERT INTO u SELECT seq FROM sqlite_sequence",
      "CREATE TABLE 'u' (a)",
      "CREATE VIRTUAL TABLE f USING fts5(a); CREATE TABLE f_content (a)",
      "INSERT INTO u VALUES ('truncated",
      `/* first */ attach '${other}' AS other`,
      `VACUUM main INTO '${other}'`,
      `PRAGMA temp_store_directory = '${bench.folder}'`,
      `EXPLAIN PRAGMA temp_store_directory = '${bench.folder}'`,
      `INSERT INTO u VALUES (load_extension('${other}'))`,
      "INSERT INTO u VALUES (fts3_tokenizer('simple'))",
      "SELECT fts3_tokenizer('simple')",
      `.output ${other}`,
    ];
    for (const sql of failing) {
      assert.deepEqual(await failure(`CREATE TABLE u (a);\n${sql}`), [ExitCode.badData, 2], sql);
    }
    const incomplete = [
      "CREATE TABLE u (a); BEGIN; INSERT INTO u VALUES (1);",
      "BEGIN; CREATE TABLE u (a); ROLLBACK; -- due to errors",
      "CREATE TEMP TABLE u (a); CREATE VIEW v AS SELECT 1; ANALYZE",
      "CREATE TABLE u (a); PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = 'CREATE'",
    ];
    for (const sql of incomplete) assert.deepEqual(await failure(sql), [ExitCode.badData], sql);
    assert.ok(!fs.existsSync(other));
    assert.equal(await bench.sql(".tables"), "t\n");
  });

  test("rejects a file that is damaged or that changes", async (bench) => {
    const path = join(bench.folder, "bad.db");
    const source = open(path);
    source.exec("CREATE TABLE u AS SELECT randomblob(20000)");
    source.close();
    const intact = new Uint8Array(fs.readFileSync(path));
    for (const bad of ["", "SELECT 1;", intact.slice(0, -1), intact.slice().fill(7, 8192, 8196)]) {
      fs.writeFileSync(path, bad);
      assert.deepEqual(await bench.failure("import", path, "--force"), [9]);
    }
    fs.writeFileSync(path, intact);
    const host = newHost();
    host.files.chunks = (read: string) => {
      fs.writeFileSync(`${path}-wal`, "");
      return new SystemUserFiles().chunks(read);
    };
    assert.equal((await bench.run(["sql", "import", path, "--force"], host)).exit, 10);
    assert.equal(await bench.sql(".tables"), "t\n");
  });
});

describe("raft sql export", () => {
  test("writes the same file from the cluster, a snapshot and a backup", async (bench) => {
    const [file, snapshot] = [join(bench.folder, "out.db"), join(bench.folder, "snapshot")];
    await bench.sql("INSERT INTO t VALUES (7)");
    const { index, ...document } = JSON.parse(await bench.sql("export", file, "--json"));
    assert.deepEqual([typeof index, document], ["number", {
      file,
      bytes: 3 * 4096,
      from: "node 1",
    }]);
    const database = open(file);
    assert.deepEqual(prepareNative(database, "SELECT a FROM t").all(), [[7n]]);
    database.close();
    const expected = fs.readFileSync(file);
    await bench.run(["snapshot", "save", snapshot]);
    const s3 = new S3Mock();
    const bucket = ["s3://bucket/sql", "--s3-endpoint", await s3.start(), "--s3-region", "test"];
    const backups = [[fs.mkdtempSync(`${bench.folder}/`)], bucket];
    try {
      for (const place of backups) await bench.run(["backup", "run", ...place]);
      await bench.sql("DELETE FROM t");
      for (const from of [[snapshot], ...backups]) {
        await bench.sql("export", file, "--overwrite", "--from", ...from);
        assert.deepEqual(fs.readFileSync(file), expected);
      }
    } finally {
      await s3.close();
    }
    assert.deepEqual(await bench.failure("export", file), [10]);
    fs.writeFileSync(snapshot, fs.readFileSync(snapshot).fill(7, 9000, 9001));
    assert.deepEqual(await bench.failure("export", file, "--overwrite", "--from", snapshot), [9]);
    fs.writeFileSync(`${file}-wal`, "frames");
    assert.deepEqual(await bench.failure("export", file, "--overwrite"), [10]);
    assert.deepEqual(fs.readFileSync(file), expected);
    assert.deepEqual(fs.readdirSync(bench.folder).filter((name) => /partial/.test(name)), []);
  });
});
