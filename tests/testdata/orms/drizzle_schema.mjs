import process from "node:process";
import { sql } from "drizzle-orm";
import { check, integer, sqliteTable, text } from "drizzle-orm/sqlite-core";

// SQLite cannot add a constraint to a table, so version 2 makes drizzle-kit rebuild it.
export const authors = sqliteTable(
  "authors",
  { id: integer().primaryKey(), name: process.env.VERSION === "2" ? text().default("") : text() },
  () => process.env.VERSION === "2" ? [check("has_name", sql`name IS NOT NULL`)] : [],
);

export const books = sqliteTable("books", {
  id: integer().primaryKey(),
  name: text(),
  authorId: integer().references(() => authors.id, { onDelete: "cascade" }),
});
