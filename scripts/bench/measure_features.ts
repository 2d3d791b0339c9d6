/**
 * Times single features of the compiled binary. Each feature is a _cell_, which gets new clusters
 * of three nodes. The _sides_ of a cell do the same job, and alternate in each round.
 *
 * Usage: npm run bench:features -- [--cells REGEX] [--rounds 3] [--scale 1] [--seconds 0.5]
 *   [--warm-up 1] [--binary dist/raft] [--list]
 *
 *   --cells    selects cells by name (default: all except those of typed/ and page/)
 *   --scale    multiplies the size of each cell, such as its number of rows or keys
 *   --seconds  how long a side repeats its job in each round; it runs the job at least once
 *   --warm-up  the same for one earlier round, which is not counted
 *   --list     lists the cells with their sizes, and exits
 *
 * The times are medians for one job. CPU time includes the client and all nodes. A ratio is the
 * median of the rounds' ratios to the side of etcd or sqlite3, so lower is better. The cells of
 * typed/ and page/ have no such side: compare two values of --scale instead.
 *
 * Needs Linux, and `etcd`, `etcdctl` and `sqlite3` on the PATH.
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { readOptions, readPositive, readWholeNumber, refuse } from "../command_line.ts";
import type { Cell } from "./features/cell.ts";
import { commandCells } from "./features/command_cells.ts";
import { keyCells } from "./features/key_cells.ts";
import { pageCells } from "./features/page_cells.ts";
import { compareSides, printHeader } from "./features/rounds.ts";
import { sqlCells } from "./features/sql_cells.ts";
import { Testbed } from "./features/testbed.ts";
import { typedCells } from "./features/typed_cells.ts";
import { describeMachine } from "./machine.ts";
import { binaryPath } from "./repository.ts";
import { useScratchFolder } from "./scratch_folder.ts";

const values = readOptions(import.meta.url, {
  "cells": { type: "string", default: "^(?!typed/|page/)" },
  "rounds": { type: "string", default: "3" },
  "scale": { type: "string", default: "1" },
  "seconds": { type: "string", default: "0.5" },
  "warm-up": { type: "string", default: "1" },
  "binary": { type: "string", default: binaryPath },
  "list": { type: "boolean", default: false },
});
const scale = readPositive(values, "scale");
const schedule = {
  rounds: readWholeNumber(values, "rounds"),
  seconds: readPositive(values, "seconds"),
  warmUpSeconds: readPositive(values, "warm-up"),
};
const allCells = [...commandCells, ...keyCells, ...sqlCells, ...typedCells, ...pageCells];

function selectCells(): Cell[] {
  let pattern: RegExp;
  try {
    pattern = new RegExp(values.cells);
  } catch {
    refuse(`--cells: expected a regular expression, not "${values.cells}"`);
  }
  const cells = allCells.filter(({ name }) => pattern.test(name));
  if (cells.length === 0) refuse(`--cells: no cell matches "${values.cells}"`);
  return cells;
}

function sizeOf({ size, sizeMax = Infinity }: Cell): number {
  return Math.min(Math.ceil(size * scale), sizeMax);
}

if (values.list) {
  for (const cell of allCells) console.log(cell.name.padEnd(24), cell.summary(sizeOf(cell)));
  process.exit(0);
}

const cells = selectCells();
const binary = resolve(values.binary);
if (!existsSync(binary)) refuse(`--binary: expected a file from npm run build, not "${binary}"`);
const folder = useScratchFolder();
console.log(JSON.stringify(describeMachine()));
printHeader();
for (const cell of cells) {
  const size = sizeOf(cell);
  const testbed = new Testbed(join(folder, "cell"), binary);
  try {
    await compareSides(`${cell.name} ${size}`, await cell.setUp(testbed, size), schedule);
  } catch (error) {
    // The other cells are still worth their time.
    console.error(`${cell.name} has failed:`, error);
    process.exitCode = 1;
  } finally {
    await testbed.dispose();
  }
}
// Clients that failed to connect may keep the event loop alive.
process.exit();
