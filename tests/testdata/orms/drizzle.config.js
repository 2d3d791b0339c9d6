import process from "node:process";

export default {
  dialect: "turso",
  schema: "drizzle_schema.mjs",
  out: "drizzle_migrations",
  dbCredentials: { url: process.env.DATABASE_URL },
};
