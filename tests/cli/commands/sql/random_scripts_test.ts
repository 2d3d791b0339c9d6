/**
 * Compares random scripts with local SQLite. A script that SQLite accepts must give the same rows
 * and output, or fail and change nothing. It may fail only if it has turned foreign keys off, or if
 * SQLite has committed a violation. SQLite forgets those at `PRAGMA defer_foreign_keys = false`.
 */
import assert from "node:assert/strict";
import { describe } from "node:test";
import { orElse } from "../../../../src/base/or_else.ts";
import { queryNative } from "../../../../src/adapters/process/node_sqlite.ts";
import { ExitCode } from "../../../../src/cli/errors/exit_codes.ts";
import { fc } from "../../../kit/fast_check.ts";
import { valuesOf } from "../../../kit/slice.ts";
import { type Bench, open, test } from "./sql_bench.ts";

const TABLES = ["parent", "child", "grandchild", "inbox", "audit"];
const SELECT_ALL = [
  ...TABLES.map((table) => `SELECT '${table}', * FROM ${table} ORDER BY 2, 3`),
  "SELECT name FROM sqlite_schema ORDER BY 1",
];

/** Replaces each interpolated arbitrary with one of its values. */
function sql(parts: TemplateStringsArray, ...values: fc.Arbitrary<unknown>[]) {
  return fc.tuple(...values).map((chosen) => String.raw(parts, ...chosen));
}

const id = fc.integer({ min: 1, max: 4 });
const table = fc.constantFrom("parent", "parent", "child", "grandchild", "inbox");
const conflict = fc.constantFrom("", "", "OR REPLACE", "OR IGNORE");
const action = fc.constantFrom("CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT", "NO ACTION");
const reference = sql`ON DELETE ${action} ON UPDATE ${action} ${
  fc.constantFrom("", "DEFERRABLE INITIALLY DEFERRED")
}`;
const onConflict = fc.constantFrom("", "", "ON CONFLICT REPLACE");
const parentColumns = sql`(id INTEGER PRIMARY KEY ${onConflict}, link UNIQUE ${onConflict})`;
const savepoint = fc.constantFrom("a", "A", "b");

const write = fc.oneof(
  sql`INSERT ${conflict} INTO ${table} VALUES (${id}, ${id})`,
  sql`INSERT INTO ${table} VALUES (${id}, ${id}) ON CONFLICT DO UPDATE SET id = ${id}`,
  sql`UPDATE ${conflict} ${table} SET ${fc.constantFrom("id", "link")} = ${id} WHERE id = ${id}`,
  sql`DELETE FROM ${table} WHERE id = ${id}`,
);
const trigger = sql`CREATE TRIGGER IF NOT EXISTS trigger_${id} ${fc.constantFrom("BEFORE", "AFTER")}
  ${fc.constantFrom("INSERT", "UPDATE", "DELETE")} ON ${table}
  BEGIN INSERT INTO audit SELECT count(*), total(link) FROM child; ${write}; END`;

const schema = fc.tuple(
  sql`CREATE TABLE parent ${parentColumns};
    CREATE TABLE child (id INTEGER PRIMARY KEY ${onConflict},
      link DEFAULT 1 REFERENCES parent ${fc.constantFrom("", "(link)")} ${reference});
    CREATE TABLE grandchild (id INTEGER PRIMARY KEY,
      link REFERENCES ${fc.constantFrom("child", "grandchild")} ${reference});
    CREATE TABLE inbox (id INTEGER PRIMARY KEY, link);
    CREATE TABLE audit (count, total);
    INSERT INTO parent VALUES (1, 1), (2, 2), (3, 3);
    INSERT INTO child VALUES (1, 1), (2, 2);
    INSERT INTO grandchild VALUES (1, 1), (2, 1)`,
  fc.array(trigger, { maxLength: 2 }),
).map((parts) => parts.flat().join(";\n"));

const REBUILD_END = "INSERT INTO copy SELECT * FROM parent; DROP TABLE parent; " +
  "PRAGMA legacy_alter_table = ON; ALTER TABLE copy RENAME TO parent";

const step = fc.oneof(
  { weight: 10, arbitrary: write },
  // A check at the end cannot see a missed action if the id is used again.
  {
    weight: 3,
    arbitrary: id.map((id) =>
      `SAVEPOINT reuse; DELETE FROM parent WHERE id = ${id};
        INSERT INTO parent VALUES (${id}, ${id}); RELEASE reuse`
    ),
  },
  {
    weight: 3,
    arbitrary: fc.constantFrom("BEGIN", "BEGIN IMMEDIATE", "COMMIT", "END", "ROLLBACK"),
  },
  {
    weight: 3,
    arbitrary: sql`${fc.constantFrom("SAVEPOINT", "RELEASE", "ROLLBACK TO")} ${savepoint}`,
  },
  { weight: 2, arbitrary: sql`PRAGMA foreign_keys = ${fc.constantFrom("ON", "1", "OFF")}` },
  sql`PRAGMA ${fc.constantFrom("defer_foreign_keys", "recursive_triggers")} = ${fc.boolean()}`,
  sql`SELECT count(*), total(link) || '' FROM ${table}`,
  sql`CREATE TABLE copy ${parentColumns}; ${fc.constant(REBUILD_END)}`,
  fc.oneof(trigger, sql`DROP TRIGGER trigger_${id}`, fc.constant("VACUUM")),
);

/** Runs the steps, and returns their output and all rows. Returns null if a step fails. */
function runLocally(setUp: string, steps: readonly string[]) {
  const database = open(":memory:");
  const select = (query: string): string =>
    queryNative(database, query).map((row) => `${row.map((cell) => cell ?? "").join("|")}\n`).join(
      "",
    );
  const run = () => {
    database.exec(`PRAGMA foreign_keys = ON; ${setUp}`);
    let output = "";
    for (const step of steps) {
      // With foreign keys on, SQLite's DROP TABLE runs ON DELETE actions. Ours never does.
      if (step.includes("DROP TABLE") && select("PRAGMA foreign_keys") === "1\n") return null;
      if (step.startsWith("SELECT")) output += select(step);
      else database.exec(step);
    }
    const rows = SELECT_ALL.map(select).join("");
    const violatesKeys = select("PRAGMA foreign_key_check") !== "";
    return { output, rows, violatesKeys, isInTransaction: database.isTransaction };
  };
  const result = orElse(run, null);
  database.close();
  return result;
}

/** Keeps the steps that SQLite accepts, and ends an open transaction. */
function acceptedSteps(setUp: string, candidates: readonly string[]): string[] {
  const steps: string[] = [];
  for (const step of [...candidates, "COMMIT", "ROLLBACK"]) {
    if (runLocally(setUp, [...steps, step]) !== null) steps.push(step);
  }
  return steps;
}

async function selectAll(bench: Bench): Promise<string> {
  return (await bench.sql(SELECT_ALL.join(";"))).replaceAll(/\.0$/gm, "");
}

describe("random scripts", () => {
  test("give SQLite's result, or fail and change nothing", async (bench) => {
    const drops = ["t", ...TABLES].map((name) => `DROP TABLE IF EXISTS ${name};`).join("");
    let successesWithKeysOff = 0;
    const steps = fc.array(step, { minLength: 4, maxLength: 16, size: "max" });
    const start = fc.constantFrom([], ["PRAGMA foreign_keys = OFF", "PRAGMA foreign_keys = ON"]);
    const property = fc.asyncProperty(schema, start, steps, async (setUp, start, candidates) => {
      const steps = acceptedSteps(setUp, [...start, ...candidates]);
      const expected = runLocally(setUp, steps)!;
      await bench.sql(`PRAGMA foreign_keys = OFF; ${drops} ${setUp}`);
      const script = `${steps.join(";\n")};`;
      const { exit, output, errors } = await bench.run(["sql", script]);
      const turnsKeysOff = script.includes("foreign_keys = OFF");
      const rows = await selectAll(bench);
      const context = `${setUp};\n\n${script}\n${errors}`;
      if (exit === 0) {
        if (turnsKeysOff) successesWithKeysOff += 1;
        const local = [expected.output, expected.rows.replaceAll(/\.0$/gm, "")];
        assert.deepEqual([output, rows], local, context);
      } else {
        const mayFail = turnsKeysOff || expected.violatesKeys;
        assert.deepEqual([exit, mayFail], [ExitCode.condition, true], context);
        assert.equal(rows, runLocally(setUp, [])!.rows, context);
      }
    });
    await fc.assert(property, valuesOf({ whole: 300, slice: 60 }));
    assert.ok(successesWithKeysOff > 0);
  });
});
