export * from "../src/server/sql/mod.ts";
