import { defineConfig } from "prisma/config";

// The commands of Prisma 7 use no adapter, so they only know a local database.
export default defineConfig({ schema: "schema.prisma", datasource: { url: "file:./dev.db" } });
