import process from "node:process";
import { eq } from "drizzle-orm";
import { drizzle } from "drizzle-orm/libsql";
import { authors, books } from "./drizzle_schema.mjs";
import { runTool } from "./run_tool.mjs";

const db = drizzle(process.env.DATABASE_URL);

export async function migrate(version) {
  await runTool(["drizzle-kit", "generate"], { VERSION: version });
  await runTool(["drizzle-kit", "migrate"]);
}

export function insertBoth(author, book) {
  return db.transaction(async (tx) => {
    await tx.insert(authors).values(author);
    // A nested transaction is a savepoint.
    await tx.transaction((nested) => nested.insert(books).values(book));
  });
}

export async function join() {
  const rows = await db.select().from(authors).innerJoin(books, eq(books.authorId, authors.id));
  return rows.map((row) => [row.authors.id, row.authors.name, row.books.id, row.books.name]);
}
