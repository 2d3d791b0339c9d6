import process from "node:process";

export default {
  dialect: "sqlite",
  schema: "drizzle_schema.mjs",
  out: "drizzle_migrations",
  dbCredentials: { url: process.env.DATABASE_URL },
};
