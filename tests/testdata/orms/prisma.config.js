import process from "node:process";
import { PrismaLibSQL } from "@prisma/adapter-libsql";
import { defineConfig } from "prisma/config";

// `prisma db push` never cancels a timeout of one minute, which would delay its exit.
const { setTimeout } = globalThis;
globalThis.setTimeout = (callback, delayMs, ...args) => {
  const timer = setTimeout(callback, delayMs, ...args);
  return delayMs === 60_000 ? timer.unref() : timer;
};

// Prisma 6 can migrate through the adapter, and then downloads no native engine.
export default defineConfig({
  experimental: { adapter: true },
  engine: "js",
  schema: "schema.prisma",
  adapter: async () => new PrismaLibSQL({ url: process.env.DATABASE_URL }),
});
