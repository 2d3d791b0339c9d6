/** After root works in a service's directory, the service must still start, or print a fix. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { needsRoot, needsTool } from "../kit/tools.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import {
  assertExit,
  errorOf,
  raftCommand,
  resultOf,
  type RunOptions,
  runRaft,
  type RunResult,
  startRaft,
} from "./kit/run_raft.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const SERVICE_ID = 1500;

const bench = new Workbench();
after(() => bench.dispose());

function asRoot(name: string, body: () => Promise<void>): void {
  it(name, { skip: needsRoot() || needsTool("setpriv"), timeout: TEST_TIMEOUT_MS }, body);
}

/** Runs without TLS, because the test certificates belong to root. */
function run(args: readonly string[], options: RunOptions = {}): Promise<RunResult> {
  return runRaft(args, { ...options, environment: plainVariables });
}

/**
 * Runs `raft` as the service user, from a copy, as that user may not be able to read the checkout.
 */
function serviceCommand(): string[] {
  fs.chmodSync(bench.folder, 0o755);
  const [program, ...args] = raftCommand;
  if (!fs.existsSync(bench.path("raft"))) fs.copyFileSync(program!, bench.path("raft"));
  const user = [`--reuid=${SERVICE_ID}`, `--regid=${SERVICE_ID}`, "--clear-groups"];
  return ["setpriv", ...user, bench.path("raft"), ...args];
}

function serviceFolder(name: string): string {
  fs.mkdirSync(bench.path(name));
  fs.chownSync(bench.path(name), SERVICE_ID, SERVICE_ID);
  return bench.path(name);
}

/** Lists the paths under a folder that the service user does not own. */
function foreignNames(folder: string): string[] {
  return (fs.readdirSync(folder, { recursive: true }) as string[]).filter((name) => {
    const { uid, gid } = fs.lstatSync(join(folder, name));
    return uid !== SERVICE_ID || gid !== SERVICE_ID;
  });
}

const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
const backup = bench.path("backup");

function startArgs(data: string): string[] {
  return ["start", "--id", "1", "--data", data, "--listen", address, "--bootstrap"];
}

/** Runs a node until it is the leader and `meanwhile` has finished. */
async function runNode(
  data: string,
  { command = raftCommand, meanwhile }: {
    readonly command?: readonly string[];
    readonly meanwhile?: () => Promise<void>;
  },
): Promise<void> {
  const args = [...startArgs(data), "--ready", "leader", "--json"];
  const node = startRaft(args, { command, folder: bench.folder, environment: plainVariables });
  try {
    const look = () => node.output.stdout.length > 0 || !node.isRunning || null;
    await eventually({ what: "a node that leads or ends", look });
    await meanwhile?.();
  } finally {
    node.signal("SIGTERM");
  }
  assertExit(await resultOf(node, args), 0);
}

/** Checks that the start fails, runs the printed fix, and checks that the start succeeds. */
async function repair(data: string): Promise<{ message: string; fix: string[] }> {
  const command = serviceCommand();
  const error = errorOf(
    await run([...startArgs(data), "--stop-with-input", "--json"], { command }),
  );
  assert.equal(error.exit, 8);
  const rejoin = await run(["recover", "rejoin", "--data", data, "--json"], { command });
  assert.deepEqual(errorOf(rejoin), error);
  for (const caller of [command, ...fs.statSync(data).uid === 0 ? [] : [raftCommand]]) {
    const args = ["doctor", "--data", data, "-e", address, "--json"];
    const { checks } = JSON.parse((await run(args, { command: caller })).stdout);
    const { message, fix } = checks.find(({ name }: { name: string }) => name === "owner");
    assert.deepEqual([message, fix], [error.message, error.fix]);
  }
  execFileSync("sh", ["-c", error.fix.at(-1).split(/as root\)?: /)[1]]);
  await runNode(data, { command });
  return error;
}

describe("running as root in a service's directory", () => {
  const data = bench.path("the service's/1");

  asRoot(
    "makes the service user the owner of all new files, except a backup and the CA key",
    async () => {
      const folder = serviceFolder("the service's");
      await runNode(data, {
        meanwhile: async () =>
          assertExit(await run(["snapshot", "save", `${folder}/backup`, "-e", address]), 0),
      });
      fs.copyFileSync(`${folder}/backup`, backup);
      const lines = [
        ["snapshot", "restore", backup, "--data", "new/1", "--id", "1"],
        ["tls", "ca", "--out", "ca"],
        ["tls", "client", "ann", "--role", "reader", "--ca", "ca", "--out", "ann"],
      ];
      for (const args of lines) assertExit(await run(args, { folder }), 0);
      assert.deepEqual(new Set(foreignNames(folder)), new Set(["backup", "ca/ca.key"]));
      await runNode(`${folder}/new/1`, { command: serviceCommand() });
    },
  );

  asRoot("reports one error with a fix if an older binary left files owned by root", async () => {
    const segment = `log/${fs.readdirSync(`${data}/log`)[0]}`;
    for (const name of ["identity", "lock.1", segment]) fs.chownSync(`${data}/${name}`, 0, 0);
    const { message } = await repair(data);
    assert.ok(message.endsWith(`: identity, lock.1, ${segment}`), message);
  });

  asRoot("warns if a restored directory stays owned by root", async () => {
    const restored = bench.path("above/it/1");
    const answer = await run(["snapshot", "restore", backup, "--data", restored, "--id", "1"]);
    assert.match(answer.stdout + answer.stderr, /belongs to root.*chown -R/);
    assert.equal(fs.statSync(bench.path("above")).mode & 0o777, 0o711 & ~process.umask());
    fs.chmodSync(bench.path("above"), 0o700);
    assert.match((await repair(restored)).message, /no permission to enter ".*\/above"$/);
  });

  asRoot("does not follow a symlink to root's files", async () => {
    fs.rmSync(`${data}/spare`, { recursive: true });
    fs.mkdirSync(bench.path("roots"));
    fs.writeFileSync(bench.path("roots/file"), "");
    fs.symlinkSync(bench.path("roots"), `${data}/spare`);
    const error = errorOf(await run([...startArgs(data), "--stop-with-input", "--json"]));
    assert.match(error.message, /contains links to files of other users: spare\/$/);
    assert.deepEqual(fs.readdirSync(bench.path("roots")), ["file"]);
  });

  asRoot("does not write the flight recorder through a symlink to root's file", async () => {
    fs.rmSync(`${data}/black_box`, { force: true });
    fs.writeFileSync(bench.path("roots-file"), "root's");
    fs.symlinkSync(bench.path("roots-file"), `${data}/black_box`);
    const error = errorOf(await run([...startArgs(data), "--stop-with-input", "--json"]));
    assert.match(error.message, /contains links to files of other users: black_box/);
    assert.equal(fs.readFileSync(bench.path("roots-file"), "utf8"), "root's");
  });

  asRoot("needs Deno permissions only for that directory", async () => {
    const folder = serviceFolder("deno");
    const script = `
      import { detectRuntime } from ${JSON.stringify(join(root, "src/adapters/detect.ts"))};
      const { files } = await detectRuntime();
      await files.makeDirectory("a/b");
      await (await files.open("a/b/c", "write")).close();
      await (await files.lock("a/lock")).release();`;
    fs.writeFileSync(bench.path("script.ts"), script);
    const args = ["run", "--no-prompt", "--no-config", `--allow-read=${folder},${root}`];
    const command = [join(root, "node_modules/.bin/deno"), ...args, `--allow-write=${folder}`];
    assertExit(await run([bench.path("script.ts")], { command, folder }), 0);
    assert.equal(fs.readdirSync(folder, { recursive: true }).length, 4);
    assert.deepEqual(foreignNames(folder), []);
  });
});
