import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { loadSqlite, prepareNative } from "../../../../src/adapters/process/node_sqlite.ts";
import { bindArguments } from "../../../../src/stores/sql/sqlite/bind_arguments.ts";
import { decodeTask, encodeTask, FrameReader } from "../../../../src/stores/sql/sqlite/frames.ts";
import { decodeRequests } from "../../../../src/stores/sql/sqlite/requests.ts";
import {
  classifyStatement,
  parseStatement,
  splitStatements,
} from "../../../../src/stores/sql/text/statement.ts";
import { findStatement, withoutLiterals } from "../../../../src/stores/sql/text/tokenizer.ts";
import {
  canWrap,
  unwrapRow,
  unwrapRows,
  wrapQuery,
  wrapReturning,
} from "../../../../src/stores/sql/sqlite/wrapped_query.ts";
import { fc } from "../../../kit/fast_check.ts";
import { valuesOf } from "../../../kit/slice.ts";
import { skip } from "./child_kit.ts";

const runs = valuesOf({ whole: 2_000, slice: 100 });
const oneOf = (choices: string) => fc.constantFrom(...choices.split("|"));
const joined = (...parts: fc.Arbitrary<string>[]) => fc.tuple(...parts).map((all) => all.join(""));
const gap = oneOf(" | | |\n|\f|\ufeff| \ufeff| \v|/*;'*/|/*/*/|--;\"\n|");
const noise = fc.string({
  unit: oneOf(";|'|\"|`|[|]|(|)|--|/*|*/|\n| |é|\\|::|$a|?"),
  maxLength: 3,
});
const open = () => new (loadSqlite()!.DatabaseSync)(":memory:", {});

function attempt<Result>(action: () => Result): Result | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

describe("the SQL parser", () => {
  it("removes literals and comments for the log", () => {
    const cases = [
      ["SELECT 'it''s', x'AB', 0x1F, 1.5e3, -7 FROM \"t1\"", 'SELECT ?, ?, ?, ?, -? FROM "t1"'],
      ["/* ada's */ UPDATE t2\n  SET a=?1, b=:b -- 42", "UPDATE t2 SET a=?1, b=:b"],
      ["SELECT 'never ends", "SELECT ?"],
      [
        'UPDATE "t" SET a = "ada" WHERE "t"."b" IN ("bob")',
        'UPDATE "t" SET a = ? WHERE "t"."b" IN (?)',
      ],
      ['INSERT INTO "t" VALUES ("ada", 1.e7, .5)', 'INSERT INTO "t" VALUES (?, ?, ?)'],
      [
        'SELECT a AS "b", has "ada" IS DISTINCT/**/FROM "bob"',
        'SELECT a AS "b", has ? IS DISTINCT FROM ?',
      ],
      [`SELECT '${"a".repeat(200)}', b`, "SELECT ?, b"],
    ] as const;
    for (const [sql, expected] of cases) assert.equal(withoutLiterals(sql, 100), expected);
    assert.ok(withoutLiterals("1,".repeat(1_000), 100).length < 110);
  });

  it("ends a statement without a semicolon at its last token", () => {
    for (const rest of ["", " ", "\ufeff", "-- ;", "/* ; */"]) {
      const sql = `SELECT ';'${rest}`;
      const expected = { start: 0, end: 10, next: sql.length, hasSemicolon: false };
      assert.deepEqual(findStatement(sql, 0), expected);
    }
  });

  it("ends a statement where SQLite does", { skip }, async () => {
    const database = open();
    database.exec("CREATE TABLE t (a)");
    const term = fc.tuple(oneOf("'_'|1 \"_\"|1[_]|1`_`|$a(_)|1/*_*/|1--_\n|1 end|1_"), noise)
      .map(([form, text]) => form.replace("_", () => text));
    const head = oneOf(
      "||CREATE TRIGGER g INSERT ON t BEGIN |explain query plan create temporary trigger g DELETE ON t BEGIN ",
    );
    const texts = joined(
      gap,
      head,
      oneOf("SELECT "),
      term,
      gap,
      oneOf(";"),
      gap,
      oneOf("END;|SELECT 1;end;"),
      noise,
    );
    await fc.assert(
      fc.property(texts, (sql) => {
        const prepared = attempt(() => database.prepare(sql)) as { sourceSQL: string } | undefined;
        fc.pre(prepared !== undefined);
        assert.equal(sql.slice(0, findStatement(sql, 0)!.next), prepared.sourceSQL);
      }),
      runs,
    );
  });

  it(
    "never passes SQLite a pragma that changes a fixed setting, however it is spelled",
    { skip },
    async () => {
      const database = open();
      const settings = () =>
        ["wal_autocheckpoint", "hard_heap_limit", "synchronous"].map((name) =>
          database.prepare(`PRAGMA ${name}`).all()
        );
      const before = settings();
      const texts = joined(
        oneOf("||;|EXPLAIN |explain query plan |SELECT $a(');|PRAGMA table_info(''');"),
        gap,
        oneOf("PRAGMA|pragma"),
        gap,
        oneOf("|main.|'main' . |table_info."),
        oneOf("wal_autocheckpoint|[SYNCHRONOUS]|'synchronous'|`hard_heap_limit`"),
        gap,
        oneOf("=2000000001|(2000000001)|=='2000000001'"),
        fc.oneof(gap, noise),
      );
      await fc.assert(
        fc.property(texts, (text) => {
          for (const sql of splitStatements(text)) {
            attempt(() => database.prepare(classifyStatement(sql).sql).all());
          }
          assert.deepEqual(settings(), before);
        }),
        runs,
      );
    },
  );

  it("binds each argument to the parameter at its position", { skip }, async () => {
    const database = open();
    await fc.assert(
      fc.property(
        fc.array(oneOf("?|?1|?01|?2|?5|:a|@a|$a::b|:é|$b(;)|:1"), { minLength: 1 }),
        (names) => {
          const statement = parseStatement(`SELECT ${names}`);
          const args = statement.parameters.map((_, index) => BigInt(index + 1));
          const bound = bindArguments(statement, { args, namedArgs: [], wantsRows: true });
          const positions = prepareNative(database, `EXPLAIN ${statement.sql}`).all()
            .filter(([, opcode]) => opcode === "Variable").map(([, , position]) => position);
          assert.deepEqual(prepareNative(database, statement.sql).all(...bound), [positions]);
        },
      ),
      runs,
    );
  });
});

describe("wrapReturning", () => {
  it("returns the same values, and all of a text with a NUL", { skip }, () => {
    const database = open();
    database.exec(`CREATE TABLE t (i INTEGER, r REAL, "s s" TEXT, b);
      INSERT INTO t VALUES (3, 1, '1', x'00'), ('x', NULL, 'A', 2.0)`);
    const wrappedRows = (sql: string): unknown[] => {
      const names = prepareNative(database, sql).columns().map(({ name }) => name);
      return prepareNative(database, wrapReturning(sql, names)).all().map(unwrapRow);
    };
    const list = `rowid, *, t.r AS a, json_array(i, r) j, *, (SELECT max(i) FROM t) /* , */`;
    const sql = `UPDATE t SET i = coalesce(i, 'returning') RETURNING ${list}`;
    assert.deepEqual(wrappedRows(sql), prepareNative(database, sql).all());
    assert.deepEqual(wrappedRows(`INSERT INTO t (b) VALUES (char(0, 97)) RETURNING b`), [["\0a"]]);
  });
});

describe("wrapQuery", () => {
  it("changes neither the values nor their order", { skip }, async () => {
    const database = open();
    database.exec(`CREATE TABLE t (i INTEGER, r REAL, s TEXT COLLATE NOCASE, b);
      INSERT INTO t VALUES (3, 1, '1', x'00'), (1, 2.5, 'a', '2'), ('x', NULL, 'A', 2), (1, 3, '', 2.0);
      CREATE VIEW v AS SELECT * FROM t UNION ALL SELECT r, i, b, s FROM t`);
    const column = oneOf(
      "i|r|s|b|7|'8'|9.0|max(r)|(SELECT r)|json_array(i)|CAST(s AS REAL)|count(*) OVER (ORDER BY r)",
    );
    const select = joined(
      oneOf("SELECT |SELECT DISTINCT "),
      column,
      oneOf(","),
      column,
      oneOf(" FROM t| FROM v| FROM t GROUP BY i"),
    );
    const second = fc.oneof(oneOf(""), joined(oneOf(" UNION ALL | UNION | EXCEPT "), select));
    const queries = joined(select, second, oneOf("| ORDER BY 2 DESC, 1| ORDER BY 1, 2 LIMIT 3"));
    await fc.assert(
      fc.property(queries.filter(canWrap), (sql) => {
        const rows = [...unwrapRows(prepareNative(database, wrapQuery(sql, 2)), [])];
        assert.deepEqual(rows, prepareNative(database, sql).all());
      }),
      runs,
    );
    let calls = 0;
    database.function("next", () => calls += 1);
    assert.deepEqual(
      [...unwrapRows(prepareNative(database, wrapQuery("SELECT next() FROM t", 1)), [])].flat(),
      [1, 2, 3, 4],
    );
  });
});

describe("decodeRequests", () => {
  it("treats a null in packed_args like an absent field", () => {
    const decode = (fields: object) => {
      const stmt = { sql: "SELECT ?", args: [{ type: "text", value: "a" }], ...fields };
      const json = JSON.stringify({ requests: [{ type: "execute", stmt }] });
      return decodeRequests(new TextEncoder().encode(json));
    };
    assert.deepEqual(decode({ "packed_args": null }), decode({}));
  });

  it("either accepts a randomly mutated pipeline or rejects it with a reason", async () => {
    const args = [{ type: "integer", value: "1" }, { type: "blob", base64: "AA" }];
    const stmt = {
      sql: "",
      args,
      "named_args": [{ name: "a", value: { type: "float", value: 1 } }],
    };
    const condition = { type: "and", conds: [{ type: "not", cond: { type: "ok", step: 0 } }] };
    const steps = [{ stmt }, { stmt: { "sql_id": 1 }, condition }];
    const requests = [{ type: "batch", batch: { steps } }, {
      type: "store_sql",
      "sql_id": 1,
      sql: "",
    }];
    await fc.assert(
      fc.property(fc.nat(40), fc.jsonValue({ maxDepth: 1 }), (position, damage) => {
        const json = JSON.stringify({ requests }, (_, value) => position-- === 0 ? damage : value);
        try {
          decodeRequests(new TextEncoder().encode(json));
        } catch (error) {
          assert.ok(error instanceof SyntaxError && position < 0, String(error));
        }
      }),
      runs,
    );
  });
});

describe("FrameReader", () => {
  it("finds the frames in chunks of any size, even if the caller reuses their buffers", async () => {
    await fc.assert(
      fc.property(fc.array(fc.uint8Array()), fc.integer({ min: 1, max: 70 }), (bodies, size) => {
        const tasks = bodies.map((
          body,
          stream,
        ) => ({
          type: "run",
          writes: "ask",
          reads: "in_transaction",
          tasksAhead: 3,
          pagesMax: 70_000,
          statisticsVersion: 5,
          firstDataVersion: 4e9,
          isTrace: size % 2 === 0,
          yieldsEarly: size % 3 === 0,
          session: "0,1,0,0,0",
          storedSql: '[[1,"SELECT ž"]]',
          stream,
          body,
        } as const));
        const bytes = joinBytes(tasks.map(encodeTask));
        const found: unknown[] = [];
        const reader = new FrameReader((frame) => found.push(decodeTask(frame.slice())));
        for (let at = 0; at < bytes.length; at += size) {
          reader.push(bytes.subarray(at, at + size), false);
        }
        assert.deepEqual(found.splice(0), tasks);
        for (let at = 0; at < bytes.length; at += size) {
          reader.push(bytes.subarray(at, at + size));
          bytes.fill(255, at, at + size);
        }
        assert.deepEqual(found, tasks);
      }),
      runs,
    );
  });
});
