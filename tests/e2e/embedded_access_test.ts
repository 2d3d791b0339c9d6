/** Tests who may use an embedded node on each runtime, with and without FFI. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";
import { needsLinux, needsRoot } from "../kit/tools.ts";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { needsNamespaces } from "./kit/guides/guide_machines.ts";
import { OwnProcess } from "./kit/own_process.ts";
import { assertExit, cleanEnvironment, runRaft } from "./kit/run_raft.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const [BUN, DENO] = [`${root}node_modules/.bin/bun`, `${root}node_modules/.bin/deno`];
const DENO_PERMISSIONS = ["--allow-net", "--allow-read", "--allow-write", "--allow-env"];
const RESTRICTED_DENO = [DENO, "run", "--no-prompt", ...DENO_PERMISSIONS];
const NODE_WITHOUT_FFI = ["node", "--no-experimental-ffi"];

/** Its argument has further options of `Raft.start`, as JSON. */
const PROGRAM = `
  import process from "node:process";
  import { Raft } from "./mod.ts";
  const log = (message, fields) => console.log(JSON.stringify({ message, ...fields }));
  const logger = { debug() {}, info() {}, warn: log, error: log };
  const options = JSON.parse(process.argv.at(-1));
  await Raft.start({ nodeId: 1, formation: { kind: "bootstrap" }, logger, ...options });
  process.emitWarning("the application's own", "ExperimentalWarning");`;

const bench = new Workbench();
after(() => bench.dispose());

interface EmbeddedNode extends AsyncDisposable {
  readonly listen: string;
  readonly apiPort: number;
}

function commandOf(runtime: readonly string[], options: object): string[] {
  return [...runtime, bench.path("program.mjs"), JSON.stringify(options)];
}

/** Starts a node with the data directory `name`, and writes a key. */
async function startNode(
  name: string,
  runtime: readonly string[],
  options: object = {},
): Promise<EmbeddedNode> {
  const [port, apiPort] = await findFreePorts(2) as [number, number];
  const listen = `127.0.0.1:${port}`;
  const api = { host: "127.0.0.1", port: apiPort };
  const node = new OwnProcess({
    command: commandOf(runtime, { dataPath: name, listen, api, ...options }),
    logPath: bench.path(`${name}.log`),
    environment: cleanEnvironment(),
    folder: bench.folder,
  });
  const put = ["put", "greeting", "hello", "-e", listen];
  const written = runRaft(put, { environment: plainVariables });
  assertExit(await Promise.race([written, node.ended.then(() => assert.fail(bench.log(name)))]), 0);
  return { listen, apiPort, [Symbol.asyncDispose]: async () => void await node.kill() };
}

/** Returns the HTTP status that another user gets. */
function statusForStranger({ apiPort }: EmbeddedNode): string {
  const stranger = ["--reuid=1501", "--regid=1501", "--clear-groups"];
  const curl = ["curl", "-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}"];
  const url = `127.0.0.1:${apiPort}/v1/kv/greeting`;
  return spawnSync("setpriv", [...stranger, ...curl, url], { encoding: "utf8" }).stdout;
}

async function missingChecksOf({ listen }: EmbeddedNode): Promise<number> {
  const { stdout } = await runRaft(["doctor", "-e", listen], { environment: plainVariables });
  return stdout.match(/warning +safety checks/g)?.length ?? 0;
}

describe("an embedded node on loopback", () => {
  const options = { skip: needsLinux("setpriv", "curl") || needsRoot(), timeout: TEST_TIMEOUT_MS };

  before(() => {
    const stdin = { contents: PROGRAM, resolveDir: root };
    const outfile = bench.path("program.mjs");
    const banner = {
      js:
        "const require = globalThis.process.getBuiltinModule('module').createRequire(import.meta.url);",
    };
    const mainFields = ["module", "main"];
    buildSync({
      stdin,
      outfile,
      banner,
      mainFields,
      bundle: true,
      platform: "node",
      format: "esm",
    });
  });

  const withFfi = { node: ["node"], deno: [...RESTRICTED_DENO, "--allow-ffi"], bun: [BUN] };
  for (const [name, runtime] of Object.entries(withFfi)) {
    it(`admits another user only with the option insecure, on ${name}`, options, async () => {
      await using closed = await startNode(name, runtime);
      await using open = await startNode(`${name}-open`, runtime, { insecure: true });
      assert.deepEqual([closed, open].map(statusForStranger), ["403", "200"]);
      assert.equal(await missingChecksOf(closed), 0);
      const warnings = bench.log(name).match(/ExperimentalWarning.*/g);
      assert.deepEqual(warnings, ["ExperimentalWarning: the application's own"]);
    });
  }

  for (const [name, runtime] of Object.entries({ node: NODE_WITHOUT_FFI, deno: RESTRICTED_DENO })) {
    it(`starts without FFI, and reports the missing check, on ${name}`, options, async () => {
      await using node = await startNode(`${name}-restricted`, runtime);
      assert.equal(await missingChecksOf(node), 1);
      assert.equal(bench.log(`${name}-restricted`).match(/"event":"check_missing"/g)?.length, 1);
    });
  }

  const inContainer = { ...options, skip: options.skip || needsNamespaces() };
  it("without FFI, names the lock file that another container may hold", inContainer, async () => {
    {
      await using _holder = await startNode("shared", ["node"]);
      const second = commandOf(NODE_WITHOUT_FFI, { dataPath: "shared", listen: "127.0.0.1:0" });
      const container = ["--pid", "--fork", "--mount-proc", "--kill-child"];
      const { status, stderr } = spawnSync("unshare", [...container, ...second], {
        cwd: bench.folder,
        encoding: "utf8",
        timeout: TEST_TIMEOUT_MS / 2,
        killSignal: "SIGKILL",
      });
      assert.equal(status, 1);
      assert.ok(stderr.includes('shared/lock.1"'), stderr);
    }
    rmSync(bench.path("shared/lock.1"));
    await using _next = await startNode("shared", NODE_WITHOUT_FFI);
  });
});
