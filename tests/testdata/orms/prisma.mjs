/**
 * Follows the manual's recipe for Prisma. `prisma migrate dev` needs a native engine that is not on
 * npm, so the migrations come from the WebAssembly build of the same engine version.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { PrismaLibSql } from "@prisma/adapter-libsql";
import { bindMigrationAwareSqlAdapterFactory } from "@prisma/driver-adapter-utils";
import { SchemaEngine } from "@prisma/schema-engine-wasm";
import { runTool } from "./run_tool.mjs";

const FOLDER = "prisma/migrations";

await runTool(["prisma", "generate"]);
const { PrismaClient } = await import("@prisma/client");
const db = new PrismaClient({ adapter: new PrismaLibSql({ url: process.env.DATABASE_URL }) });

const schema = readFileSync("schema.prisma", "utf8");
const versions = [
  { tag: "empty" },
  ...[schema, schema.replace("String?", "String")].map((content) => ({
    tag: "schemaDatamodel",
    files: [{ path: "schema.prisma", content }],
  })),
];

async function generateMigration(version) {
  const adapter = bindMigrationAwareSqlAdapterFactory(new PrismaLibSql({ url: ":memory:" }));
  const datamodels = [["schema.prisma", schema]];
  using engine = await SchemaEngine.new({ datamodels }, () => {}, adapter);
  const { stdout } = await engine.diff({
    from: versions[version - 1],
    to: versions[version],
    script: true,
    exitCode: null,
    filters: { externalTables: [], externalEnums: [] },
  });
  return stdout;
}

/** Returns the names of the migrations that the command has applied. */
function deploy() {
  const [program, ...args] = JSON.parse(process.env.TEST_RAFT_COMMAND);
  const output = execFileSync(program, [...args, "sql", "migrate", FOLDER, "-o", "json"]);
  return JSON.parse(output).applied;
}

export async function migrate(version) {
  const name = `2027010${version}120000_version_${version}`;
  const sql = await generateMigration(version);
  if (version === 2) assert.match(sql, /DROP TABLE "authors"/);
  mkdirSync(`${FOLDER}/${name}`, { recursive: true });
  writeFileSync(`${FOLDER}/migration_lock.toml`, 'provider = "sqlite"\n');
  writeFileSync(`${FOLDER}/${name}/migration.sql`, sql);
  assert.deepEqual(deploy(), [name]);
  assert.deepEqual(deploy(), [], "a second deployment applies nothing");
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
