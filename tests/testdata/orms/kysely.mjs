import process from "node:process";
import { LibsqlDialect } from "@libsql/kysely-libsql";
import { Kysely, sql } from "kysely";
import { Migrator } from "kysely/migration";

const db = new Kysely({ dialect: new LibsqlDialect({ url: process.env.DATABASE_URL }) });

const createTable = ({ schema }, name) =>
  schema.createTable(name).addColumn("id", "integer", (column) => column.primaryKey());

async function create(db) {
  await createTable(db, "authors").addColumn("name", "text").execute();
  await createTable(db, "books").addColumn("name", "text")
    .addColumn("authorId", "integer", (c) => c.references("authors.id").onDelete("cascade"))
    .execute();
}

async function rebuild(db) {
  await sql`PRAGMA foreign_keys = OFF`.execute(db);
  await createTable(db, "new_authors").addColumn("name", "text", (c) => c.notNull()).execute();
  await sql`INSERT INTO new_authors SELECT * FROM authors`.execute(db);
  await db.schema.dropTable("authors").execute();
  await db.schema.alterTable("new_authors").renameTo("authors").execute();
  await sql`PRAGMA foreign_keys = ON`.execute(db);
}

export async function migrate(version) {
  const provider = { getMigrations: () => ({ 1: { up: create }, 2: { up: rebuild } }) };
  const { error } = await new Migrator({ db, provider }).migrateTo(`${version}`);
  if (error) throw error;
}

export function insertBoth(author, book) {
  return db.transaction().execute(async (tx) => {
    await tx.insertInto("authors").values(author).execute();
    await tx.insertInto("books").values(book).execute();
  });
}

export async function join() {
  const rows = await db.selectFrom("authors").innerJoin("books", "authorId", "authors.id")
    .select(["authors.id", "authors.name", "books.id", "books.name"]).execute();
  return rows.map((row) => Array.from(row));
}
