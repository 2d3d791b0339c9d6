import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { PrismaLibSQL } from "@prisma/adapter-libsql";
import { runTool } from "./run_tool.mjs";

await runTool(["prisma", "generate"]);
const { PrismaClient } = await import("@prisma/client");
const db = new PrismaClient({ adapter: new PrismaLibSQL({ url: process.env.DATABASE_URL }) });

export async function migrate(version) {
  const schema = readFileSync("schema.prisma", "utf8");
  writeFileSync("next.prisma", version === 1 ? schema : schema.replace("String?", "String"));
  await runTool(["prisma", "db", "push", "--skip-generate", "--schema", "next.prisma"]);
}

export function insertBoth(author, book) {
  return db.$transaction(async (tx) => {
    await tx.authors.create({ data: author });
    await tx.books.create({ data: book });
  });
}

export async function join() {
  // Prisma joins the tables to sort by a relation.
  const orderBy = { author: { name: "asc" } };
  const rows = await db.books.findMany({ include: { author: true }, orderBy });
  return rows.map(({ author, id, name }) => [author.id, author.name, id, name]);
}
