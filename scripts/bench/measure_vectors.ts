/**
 * Compares vector_top_k on one node with the exact scan of the npm package libsql. Both find the ten
 * nearest of the same random vectors, by their cosine distance.
 *
 * Usage: bun scripts/bench/measure_vectors.ts [--binary dist/raft] [--vectors 10000]
 *   [--dimensions 1536] [--rounds 5]
 *
 * Each time is the median of the alternating queries that follow one warm-up query. The script
 * installs libsql with npm.
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { SqlCluster } from "../../tests/e2e/kit/sql_cluster.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";
import { median } from "./figures.ts";
import { describeMachine } from "./machine.ts";
import { printRow } from "./print_row.ts";
import { useScratchFolder } from "./scratch_folder.ts";
import { installPrograms } from "./sql/install_programs.ts";

const ROWS_PER_INSERT = 50;

const values = readOptions(import.meta.url, {
  binary: { type: "string", default: "dist/raft" },
  vectors: { type: "string", default: "10000" },
  dimensions: { type: "string", default: "1536" },
  rounds: { type: "string", default: "5" },
});
const count = readWholeNumber(values, "vectors");
const dimensions = readWholeNumber(values, "dimensions");
const rounds = readWholeNumber(values, "rounds");

/** Returns a blob literal. */
function randomVector(): string {
  const { buffer } = new Float32Array(dimensions).map(() => Math.random() - 0.5);
  return `x'${Buffer.from(buffer).toString("hex")}'`;
}

async function measure(search: () => Promise<unknown[][]>): Promise<{ ms: number; ids: number[] }> {
  const startMs = performance.now();
  const rows = await search();
  return { ms: performance.now() - startMs, ids: rows.map(([id]) => Number(id)) };
}

const folder = useScratchFolder();
console.log(JSON.stringify(describeMachine()));
await installPrograms(folder);
const Database = createRequire(join(folder, "package.json"))("libsql");
const libsql = new Database(join(folder, "libsql.db"));
const cluster = await SqlCluster.create({ nodeCount: 1 }, [resolve(values.binary)]);

async function executeOnBoth(sql: string): Promise<void> {
  libsql.exec(sql);
  await cluster.execute(sql);
}

try {
  await cluster.start();
  await executeOnBoth(`CREATE TABLE notes (embedding F32_BLOB(${dimensions}))`);
  // libsql gets no index, because its index is approximate.
  await cluster.execute("CREATE INDEX nearest ON notes (libsql_vector_idx(embedding))");
  for (let left = count; left > 0; left -= ROWS_PER_INSERT) {
    const vectors = Array.from({ length: Math.min(left, ROWS_PER_INSERT) }, randomVector);
    await executeOnBoth(`INSERT INTO notes VALUES (${vectors.join("), (")})`);
  }
  const ownMs: number[] = [];
  const libsqlMs: number[] = [];
  for (let round = 0; round <= rounds; round += 1) {
    const vector = randomVector();
    const topK = `SELECT id FROM vector_top_k('nearest', ${vector}, 10)`;
    const scan =
      `SELECT rowid FROM notes ORDER BY vector_distance_cos(embedding, ${vector}) LIMIT 10`;
    const own = await measure(() => cluster.execute(topK));
    const other = await measure(() => libsql.prepare(scan).raw().all());
    // Rounding can swap two vectors whose distances are nearly equal.
    const missing = other.ids.filter((id) => !own.ids.includes(id));
    assert(missing.length <= 1, `The results differ: ${own.ids} and ${other.ids}`);
    ownMs.push(own.ms);
    libsqlMs.push(other.ms);
  }
  printRow("", "raft, ms", "libsql, ms");
  printRow(`${count} vectors`, median(ownMs.slice(1)), median(libsqlMs.slice(1)));
} finally {
  await cluster.base.dispose();
}
