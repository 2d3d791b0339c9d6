import process from "node:process";
import { PrismaLibSQL } from "@prisma/adapter-libsql";
import { defineConfig } from "prisma/config";

// Prisma 6 can migrate through the adapter, and then downloads no native engine.
export default defineConfig({
  experimental: { adapter: true },
  engine: "js",
  schema: "schema.prisma",
  adapter: async () => new PrismaLibSQL({ url: process.env.DATABASE_URL }),
});
