/**
 * The tables of the guestbook. After a change, install drizzle-kit and generate a migration:
 *
 *   npx drizzle-kit generate --dialect turso --schema schema.ts --out migrations
 */
import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";

export const messages = sqliteTable("messages", {
  position: integer().primaryKey(),
  /** The browser chooses this key, so that a repeated request adds no second row. */
  key: text().notNull().unique(),
  body: text().notNull(),
});

/** The job adds one report in each period. */
export const reports = sqliteTable("reports", {
  scheduledAt: integer({ mode: "timestamp_ms" }).primaryKey(),
  messageCount: integer().notNull(),
  instance: integer().notNull(),
  token: integer().notNull(),
});

/** The highest token of each lock. A trigger in the second migration rejects a lower one. */
export const fences = sqliteTable("fences", {
  name: text().primaryKey(),
  token: integer().notNull(),
});
