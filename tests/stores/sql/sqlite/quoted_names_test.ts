import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fc } from "../../../kit/fast_check.ts";
import { valuesOf } from "../../../kit/slice.ts";
import { type Child, CLOSE, type Json, skip, summary, withChild } from "./child_kit.ts";

const FAILS = "SQLITE_ERROR";
const SCHEMA = `CREATE TABLE m (id INTEGER PRIMARY KEY, n, name, "a b", "İ\`""");
  INSERT INTO m VALUES (1, 10, 'x', 1, 2), (2, 20, 'bob', NULL, 3);
  CREATE TABLE copy (id, x); CREATE TABLE empty (id);
  CREATE TABLE old (a CHECK (a <> "bad"), e F32_BLOB(1));
  CREATE INDEX by_e ON old (libsql_vector_idx(e)) WHERE a = "x";
  CREATE VIEW stored AS SELECT "x" FROM "m";
  CREATE TRIGGER log AFTER INSERT ON old BEGIN INSERT INTO t VALUES ("x"); END`;
const script = (sql: string): object => ({ type: "sequence", sql });

/** The statements, by the settings that refuse them. The table `m` has no column `x`. */
const REFUSED_BY = {
  "guard, refuse": [
    `delete from "m" where "x" is not null`,
    `delete from main."m" where not ("deleted at" is null)`,
    `delete from "m" where "n" between 1 and 2 or ("n" > 0 and "x" <> true)`,
    `delete from "m" where "x" > current_timestamp`,
    `delete from "m" where "x" > unixepoch() and n`,
    `delete from "m" where "x" <> 'a' || 'b' or n`,
    `delete from "m" where "x" collate nocase <> cast(1 as text)`,
    `delete from "m" where "2fa_secret" is not null`,
    `delete from "m" where "$id" is not null`,
    `select "x" as "x" from "m"`,
    `with "c" ("x") as (select "x" from "m") select * from "c"`,
    `delete from "m" where "x" <> x'00'`,
    `delete from "m" where "x" <> m."n"`,
    `delete from "m" where "x" is distinct from 1`,
    `delete from "m" where "x" not in (select n from m)`,
    `delete from "m" where "id" not in (select "x" from "m")`,
    `delete from "m" where ("id", "x") > (0, 0)`,
    `delete from "m" where lower("x") like '%'`,
    `update "m" set "n" = "x" + 1`,
    `update or ignore "m" set "n" = 2 * "x"`,
    `update "m" set "n" = "x" | 1`,
    `update "m" set "n" = case when 0 then 1 when "x" is null then 2 end`,
    `insert into "m" ("n") values (1), (2), (3) returning "id", "x"`,
    `select "id", "x" from "m"`,
    `select distinct "x" from "m"`,
    `select sum("x") as "total" from "m"`,
    `select cast("x" as text), 1 from "m"`,
    `select coalesce(json_group_array(json_array("id", "x")), '[]') from "m"`,
    `select "x" ->> 'a' from "m" where 0`,
    `select 1 from "m" order by "id" desc, "x"`,
    `select 1 from "m" group by "x"`,
    `select 1 from "m" join "t" on "x" = 1`,
    `select "x" from "copy" union select "x" from "m"`,
    `with "c" as (select "x" from "m") select * from "c"`,
    `create index "i" on "m" ("n", "x")`,
    `create unique index "i" on "m" ("n") where "x" is null`,
    `create table "new" as select "x" from "m"`,
    'INSERT INTO `copy`("id", "x") SELECT "id", "x" FROM `m`',
    `insert into "copy" ("id") select "id" from "m" where "x" is null`,
    `insert into "copy" ("id", "x") select count(*), "x" from "empty"`,
  ],
  "refuse": [
    `select "x" from m`,
    `select "x" from m where n is distinct from "y"`,
    `select 1 from "m" where "name" = "x" or "name" in ("x", "y")`,
    `select 1 from "m" where "name" between "a" and "x"`,
    `select 1 from "m" where "bob" = name and "bob" is not m.name`,
    `select 1 from "m" where "bob" in (name, n) or lower("Bob") like lower(name)`,
    `select 1 from "m" where "bob" = trim(name) and "Bob" collate nocase = name`,
    `select 1 from "m" where "bobby" like '%' || name || '%'`,
    `select case "bob" when name then "n" * "1e3" end from "m"`,
    `with c (kind, n) as (select "root", n from "m") select * from c`,
    `select 1 from "m" where "2024-01-01" < "name"`,
    `select 1 from "m" where exists (select "x" from "m")`,
    `select "x" as kind, "x" || name, coalesce("n", "x"), date("now") > 0 from "m"`,
    `select case "name" when "x" then "y" else "z" end from "m"`,
    `select 'a' from "m" union select "m" from "m"`,
    `insert into "m" ("name") values ("x"), ("say ""hi""")`,
    `insert into "copy" ("x") select "y" from "m"`,
    `insert into "copy" select * from (select "a", "b")`,
    `update "m" set "n" = "x"`,
    `create table "new" ("a" check ("a" <> "x"))`,
  ],
  "no setting": [
    `insert into "copy" ("id", "x") select "id", "x" from "empty"`,
    `select * from "stored"`,
    `insert into "old" ("a") values (1)`,
    `alter table "old" rename column "a" to "b"`,
    `select "id" from vector_top_k('by_e', '[1]', 1)`,
    `select "max(""id"")", [max("id")] from (select max("id") from "m")`,
    `select "changes()" from (select changes() from "m")`,
    'select `n`"alias", "rowid", \'`\' || max("id") from "m" order by "alias"',
    `create view "v" as select "x" from "m"`,
    `pragma table_info("m")`,
  ],
};

/** Returns the statement's result, and then the schema and the rows. Rolls back. */
async function effectsOf(child: Child, sql: string): Promise<Json[]> {
  const reads = ["sqlite_schema", "m", "copy"].map((table) => `SELECT * FROM ${table}`);
  return (await child.run(["BEGIN", sql, ...reads, CLOSE])).results.slice(1);
}

/** Each `$` stands for an expression. */
function filled(templates: string[], part: fc.Arbitrary<string>): fc.Arbitrary<string> {
  return fc.tuple(fc.constantFrom(...templates), part, part, part)
    .map(([template, ...parts]) => template.replaceAll("$", () => parts.pop()!));
}

const leaf = fc.constantFrom(
  ...['"id"', '"N"', '"name"', '"a b"', '"İ`"""', '"m"."n"', "n", "`n`", "[n]", "1", `'"n"\`'`],
);
const OPERATIONS = [
  ...[
    "$",
    "($)",
    "$+$",
    "$/$",
    "$*$",
    "- $",
    "$ || $",
    "$ = $",
    "not $",
    "$ is null",
    "$ in ($, $)",
  ],
  ...["$ between $ and $", "$ or $", "coalesce($, $)", "cast($ as text)", "json_array($, $)"],
  ...["case when $ then $ end", '(select max($) from "m")', '$ /* "c" */', "$ + changes()"],
];
const statements = filled([
  'select $, $ as "r" from "m" where $',
  'select * from (select $, $ from "m" order by $)',
  'select max($), count(*) from "m" group by $ having $',
  'with "c" as (select $ from "m" union select $ from "m") select * from "c"',
  'update "m" set "n" = $ where $ returning $',
  'delete from "m" where $ returning $, $',
  'insert into "copy" ("id", "x") select $, $ from "m"',
  'create index "i" on "m" ($, $) where $',
  'create table "new" as select $, $ from "m"',
  'create view "v" as select $ from "m"',
], filled(OPERATIONS, fc.oneof(leaf, filled(OPERATIONS, leaf))));

type Children = Record<"allow" | "guard" | "refuse", Child>;

function test(title: string, body: (children: Children) => Promise<void>): void {
  const run = withChild(async (byDefault, { start }) => {
    const allow = start("allow");
    await allow.expect([[script(SCHEMA)]]);
    await body({ allow, guard: start("guard"), refuse: byDefault });
  });
  it(title, { skip, timeout: 120_000 }, run);
}

describe("a word in double quotes", () => {
  test("is a string only where the setting allows that", async (children) => {
    const [, ...unchanged] = await effectsOf(children.allow, "SELECT 1");
    for (const [settings, list] of Object.entries(REFUSED_BY)) {
      for (const sql of list) {
        const allowed = await effectsOf(children.allow, sql);
        assert.equal(allowed[0].error, undefined, sql);
        for (const setting of ["guard", "refuse"] as const) {
          const effects = await effectsOf(children[setting], sql);
          const label = `${setting}: ${sql}`;
          if (!settings.includes(setting)) assert.deepEqual(effects, allowed, label);
          else assert.deepEqual([summary(effects.shift()), effects], [FAILS, unchanged], label);
        }
      }
    }
  });

  test("has the same effect under each setting if its column exists", async (children) => {
    const property = fc.property(statements, async (sql) => {
      const allowed = await effectsOf(children.allow, sql);
      assert.deepEqual(await effectsOf(children.guard, sql), allowed);
      assert.deepEqual(await effectsOf(children.refuse, sql), allowed);
    });
    await fc.assert(property, valuesOf({ whole: 500, slice: 50 }));
  });

  test("fails in a cached statement or a script after DROP COLUMN", async (children) => {
    const { allow, guard, refuse } = children;
    const [read, write] = [`select max("n") from "m"`, `delete from "m" where "n" > 99`];
    await guard.expect([[read, "20"], [write]]);
    await allow.expect([["ALTER TABLE m DROP COLUMN n"]]);
    const reply = await guard.expect([[read, FAILS], [write, FAILS], [script(write), FAILS]]);
    assert.match(reply.results[1].error.message, /column: n\b.*migration.*single quotes/);
    assert.equal(reply.migrationError, undefined);
    const copy = await guard.expect([[`insert into "copy" ("x") select "x" from "m"`, FAILS]]);
    assert.equal(copy.migrationError, copy.results[0].error.message);
    await refuse.expect([["VACUUM"], [`select 1 as "open`, FAILS], [
      "SELECT count(*) FROM m",
      "2",
    ]]);
  });
});
