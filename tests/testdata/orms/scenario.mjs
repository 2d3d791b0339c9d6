/** Runs one scenario through the ORM that the argument names. See tests/e2e/sql_orms_test.ts. */
import assert from "node:assert/strict";
import process from "node:process";

const orm = await import(`./${process.argv[2]}.mjs`);
const author = { id: 1, name: "Austen" };
const book = { id: 7, name: "Emma", authorId: 1 };
// Both tables have the columns "id" and "name".
const joined = [[1, "Austen", 7, "Emma"]];

await orm.migrate(1);
await orm.insertBoth(author, book);
assert.deepEqual(await orm.join(), joined);

await orm.migrate(2);
assert.deepEqual(await orm.join(), joined, "rebuilding the parent table keeps the child rows");

await assert.rejects(
  orm.insertBoth({ id: 2, name: "Eliot" }, { id: 8, name: "Romola", authorId: 99 }),
  (error) => /foreign key/i.test(`${error} ${error.cause}`),
);
