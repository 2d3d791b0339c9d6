import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import process from "node:process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { parseStatement } from "../../../../src/stores/sql/text/statement.ts";
import { CLOSE, execute, type Json, skip, summary, withChild } from "./child_kit.ts";

/** Enough parameters for the store to replace their names. */
const MANY = 1_000;

function names(count: number, prefix = ":p"): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at + 1}`);
}

function integer(value: number): object {
  return { type: "integer", value: `${value}` };
}

/** Each parameter gets the number of its position. */
function withPositions(sql: string): object {
  return execute(sql, { args: parseStatement(sql).parameters.map((_, at) => integer(at + 1)) });
}

function countNames(path: string, requests: object[]): { nameCount: number; results: Json[] } {
  const script = fileURLToPath(new URL("count_names_main.ts", import.meta.url));
  const flags = "Deno" in globalThis ? ["run", "--allow-all"] : [];
  return JSON.parse(execFileSync(process.execPath, [...flags, script, path], {
    input: JSON.stringify({ requests }),
    env: { ...process.env, SCRIPT_PARENT: `${process.pid}` },
    encoding: "utf8",
  }));
}

describe("a statement with many named parameters", () => {
  it(
    "leaves SQLite only the repeated names to search",
    { skip },
    withChild(async (_, { path }) => {
      const requests = [":p", "@p", "$p", "?"].flatMap((prefix) => {
        const list = names(MANY, prefix);
        const namedArgs = list.map((name, at) => ({ name, value: integer(at + 1) })).reverse();
        const rows = list.map((name) => `(${name})`);
        const select = `SELECT sum(a), ${list[0]} FROM t WHERE a IN (${list})`;
        return [
          execute(`REPLACE INTO t VALUES ${rows}`, { "named_args": namedArgs }),
          execute(select, { "named_args": namedArgs }),
          { type: "describe", sql: select },
        ];
      });
      const { nameCount, results } = countNames(path, requests);
      assert.equal(nameCount, 1);
      assert.deepEqual(results.map(summary), Array(4).fill(["", "500500,1", ""]).flat());
      assert.deepEqual(results[2].response.result.params, names(MANY).map((name) => ({ name })));
    }, { checksPages: false }),
  );

  it(
    "has the same results, column names and errors as one with few",
    { skip },
    withChild(async (_, { start }) => {
      const heads = [
        "SELECT :a, :a + @b /* b */, ?, $c AS c, :é, $d::e, :g",
        "SELECT * FROM (SELECT :a, :A) NATURAL JOIN (SELECT :b)",
        'SELECT ":a" AS a FROM (SELECT :a)',
        "SELECT * FROM (SELECT 1 AS ':a', :a)",
        "SELECT * FROM (SELECT :a) JOIN named USING (':a')",
        "SELECT v FROM named NATURAL JOIN (SELECT :a)",
        "SELECT * FROM (SELECT 1 + :a UNION SELECT 0 ORDER BY 1 + :a)",
        "SELECT changes() + :a",
        "SELECT ?1, ?2, ?1, ?3",
        "SELECT ?, ?1",
        "SELECT :a, ?1",
        "SELECT ?2, ?1, ?7",
        "CREATE TABLE u AS SELECT :a",
        "SELECT :a :b",
        "SELECT #1",
        "SELECT :",
        "SELECT missing",
      ];
      const resultsWith = async (count: number): Promise<Json[]> => {
        const filter = `WHERE 15 IN (${names(count)})`;
        const { results } = await start("allow").run([
          "BEGIN",
          `CREATE TABLE named AS SELECT 1 AS ":a", 'one' AS v UNION SELECT 2, 'two'`,
          ...heads.map((head) => withPositions(`${head} ${filter}`)),
          withPositions(`INSERT INTO t SELECT :a ${filter} RETURNING a, :b IS NULL`),
          "SELECT * FROM u",
          execute(`SELECT :a, :b ${filter}`, { args: [integer(1)] }),
          CLOSE,
        ]);
        return results;
      };
      assert.deepEqual(await resultsWith(MANY), await resultsWith(20));
    }),
  );
});
