/**
 * Cells that read the views of the web page. Each side is one view.
 *
 * @module
 */
import { type Cell, numberedKey, type Side, sidesOf, SMALL_VALUE_BYTES } from "./cell.ts";
import { EtcdCalls } from "./etcd_calls.ts";
import { createUsers, SQL_NODE } from "./sql_cells.ts";
import type { RaftTarget } from "./testbed.ts";
import { startTyped } from "./typed_cells.ts";

const PAGE_ROWS = 100;

function viewSides({ cluster, readPage }: RaftTarget, paths: Record<string, string>): Side[] {
  const jobs = Object.entries(paths).map(([name, path]) => [name, () => readPage(path)]);
  return sidesOf(cluster, Object.fromEntries(jobs));
}

const keyViews: Cell = {
  name: "page/keys",
  size: 1_000,
  summary: (size) => `the views of a store with ${size} keys`,
  async setUp(testbed, size) {
    const target = await testbed.startRaft({ hasPage: true });
    await new EtcdCalls(testbed, target).fill("b/", size, SMALL_VALUE_BYTES);
    return viewSides(target, {
      overview: "/live",
      load: "/live/load",
      root: "/live/keys",
      level: "/live/keys?prefix=b/",
      key: `/live/key?key=${numberedKey("b/", 0)}`,
      locks: "/live/locks",
    });
  },
};

const sqlViews: Cell = {
  name: "page/sql",
  size: 1_000,
  summary: (size) => `the views of a database with ${size} rows`,
  async setUp(testbed, size) {
    const target = await testbed.startRaft({ ...SQL_NODE, hasPage: true });
    await target.command("sql", createUsers(size));
    const rows = `/live/sql/rows?sql=${encodeURIComponent("SELECT * FROM users")}`;
    return viewSides(target, {
      "overview": "/live",
      "tables": "/live/sql/tables",
      "first-rows": rows,
      "last-rows": `${rows}&skip=${Math.max(0, size - PAGE_ROWS)}`,
      "statements": "/live/sql/statements",
    });
  },
};

const typedViews: Cell = {
  name: "page/typed",
  size: 1_000,
  summary: (size) => `the views of typed state with ${size} items and as many timers`,
  async setUp(testbed, size) {
    const target = await startTyped(testbed, { items: size, timers: size, hasPage: true });
    return viewSides(target, {
      "overview": "/live",
      "state": "/live/state",
      "first-work": "/live/work",
      "last-work": `/live/work?skip=${Math.max(0, size - PAGE_ROWS)}`,
    });
  },
};

export const pageCells: readonly Cell[] = [keyViews, sqlViews, typedViews];
