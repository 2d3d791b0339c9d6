/** Runs the SQLite storage example against the installed package. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { cpSync, existsSync } from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { sliceOf } from "../kit/slice.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { createProject, runners } from "./kit/installed_package.ts";
import { OwnProcess } from "./kit/own_process.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const project = await createProject();
cpSync(join(root, "examples/sqlite_storage"), project.path, { recursive: true });

const [deno] = runners.Deno;
const [bun] = runners.Bun;
const suites = [
  { name: "Node", command: ["node", "--test", "storage_test.ts"] },
  { name: "Deno", command: [deno, "test", "-A", "--no-check", "storage_test.ts"] },
  { name: "Bun", command: [bun, "test", `--timeout=${TEST_TIMEOUT_MS}`, "./storage_test.ts"] },
];

const node = { name: "Node", command: [...runners.Node, "node.ts"] };
const restarts = [
  [node, node],
  [node, { name: "Deno", command: [...runners.Deno, "node.ts"] }],
  [{ name: "Bun", command: [...runners.Bun, "node.ts"] }, node],
] as const;
const limit = { timeout: TEST_TIMEOUT_MS };

/** Uses a RAM disk if available, because the suites sync thousands of times. */
const environment = { ...process.env, ...(existsSync("/dev/shm") ? { TMPDIR: "/dev/shm" } : {}) };

describe("the sqlite_storage example", () => {
  after(() => project.remove());

  for (const { name, command } of sliceOf(suites, { oneIn: 3 })) {
    it(`passes the contract suites on ${name}`, limit, async () => {
      const { ended, output } = new OwnProcess({ command, folder: project.path, environment });
      const { code } = await ended;
      const printed = Buffer.concat([...output.stdout, ...output.stderr]).toString();
      assert.equal(code, 0, printed);
      // A runner that finds no tests also exits with code 0.
      assert.match(printed, /SqliteLog/);
    });
  }

  for (const [first, second] of sliceOf(restarts, { oneIn: 3 })) {
    it(`resumes counting on ${second.name} after a kill on ${first.name}`, limit, async () => {
      const data = `data-${first.name}-${second.name}`;
      let last = 0;
      for (const { name, command } of [first, second]) {
        const node = new OwnProcess({ command: [...command, data], folder: project.path });
        const counted = () => Buffer.concat(node.output.stdout).toString().split("\n").slice(0, -1);
        await eventually({
          what: `${name} to count`,
          look: () => {
            assert.ok(node.isRunning, Buffer.concat(node.output.stderr).toString());
            // Count past the first snapshot, which is taken after 100 entries.
            return counted().length >= 120 || null;
          },
        });
        await node.kill();
        const first = Number(counted()[0]);
        // The process may have been killed before it printed its last count.
        assert.ok(first === last + 1 || first === last + 2, `${name} begins at ${first}`);
        last = Number(counted().at(-1));
      }
    });
  }
});
