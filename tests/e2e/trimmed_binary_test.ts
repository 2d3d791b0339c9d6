/** The binary lacks Bun's command line. State machines and SQLite's processes must not need it. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import process from "node:process";
import { after, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, runRaft } from "./kit/run_raft.ts";
import { Workbench } from "./kit/workbench.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(`../../${path}`, import.meta.url));
const binary = pathOf("dist/raft");
const options = { skip: process.platform !== "linux" && "needs Linux", timeout: TEST_TIMEOUT_MS };

const FEATURES_PROGRAM = `
import { writeFileSync } from "node:fs";
import { describeRuntime } from ${JSON.stringify(pathOf("tests/e2e/runtime_features.mjs"))};
writeFileSync("features.json", JSON.stringify(await describeRuntime()));
process.exit(0);`;

/** Replaces its own executable, as an upgrade does, and then prints a script's stderr. */
const SCRIPT_PROGRAM = `
import { rmSync, writeFileSync } from "node:fs";
import { startScript } from ${JSON.stringify(pathOf("src/adapters/process/script_process.ts"))};
rmSync("program");
writeFileSync("program", "another release");
const errors = await new Promise((onExit) => {
  const script = "console.error(typeof gc, process.env.BUN_BE_BUN)";
  startScript(script, { name: "script", file: "file", args: [], onData() {}, onExit });
});
console.log(errors);
process.exit(0);`;

const FORK_PROGRAM = `
import { fork } from "node:child_process";
import { once } from "node:events";
const execArgv = ["--expose-gc", "--require", "./set up.cjs"];
const url = new URL("forked.cjs", import.meta.url);
for (const file of ["./forked.cjs", import.meta.dirname + "/forked.cjs", url]) {
  const child = fork(file, ["--word"], { execArgv });
  child.send("hello");
  console.log((await once(child, "message"))[0]);
}
process.exit(0);`;

const FORKED_PROGRAM = `process.once("message", (text) => {
  process.send([text, process.argv[2], typeof gc, setup, require.main === module].join(" "));
});`;

const WORKER_PROGRAM = `require("node:child_process").fork(__dirname + "/print.cjs", ["forked"]);`;

const IPC_PROGRAM = `
import { spawn } from "node:child_process";
import { once } from "node:events";
import { Worker } from "node:worker_threads";
await once(new Worker(import.meta.dirname + "/worker.cjs"), "exit");
const command = spawn(process.execPath, ["version"], { stdio: ["ignore", "ignore", 2, "ipc"] });
console.log("exit " + (await once(command, "exit"))[0]);
process.exit(0);`;

const ALIAS_PROJECT = {
  "tsconfig.json": JSON.stringify({
    compilerOptions: {
      baseUrl: ".",
      paths: { "#app/*": ["missing/*", "*.d.ts", "*"] },
      useDefineForClassFields: false,
    },
  }),
  "node_modules/installed/index.js": 'module.exports = "package";',
  "installed.ts": 'export default "alias";',
  "raft.ts": "",
  "rate.d.ts": "",
  "rate.ts": "export const rate = 19;",
  "child.ts": 'import { rate } from "rate"; console.log(String(rate));',
  "main.ts": `
import { fork } from "node:child_process";
import { once } from "node:events";
import installed from "installed";
import { defineStateMachine } from "raft";
import { rate } from "#app/rate";
class Order { total?: number }
const rates = [rate, require("rate").rate, (await import("#app/rate.js")).rate];
console.log([installed, typeof defineStateMachine, ...rates, "total" in new Order()].join(" "));
await once(fork(import.meta.dirname + "/child.ts"), "exit");
process.exit(0);`,
};

describe("the trimmed binary", () => {
  const bench = new Workbench();
  after(() => bench.dispose());

  async function run(program: string, ...args: string[]): Promise<string> {
    const result = await runRaft(args, { command: [program], folder: bench.folder });
    assertExit(result, 0);
    return result.stdout;
  }

  async function loadAsMachine(program: string, source: string): Promise<string> {
    writeFileSync(bench.path("machine.ts"), source);
    const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    const flags = ["--id", "1", "--data", "data", "--listen", address, "--bootstrap"];
    return await run(program, "start", ...flags, "--state-machine", "machine.ts");
  }

  function takeFeatures(): Record<string, unknown> {
    const features = JSON.parse(readFileSync(bench.path("features.json"), "utf8"));
    rmSync(bench.path("features.json"));
    return features;
  }

  it("has at most 115 MiB", options, () => {
    const mebibytes = statSync(binary).size / 2 ** 20;
    assert.ok(mebibytes <= 115, `${mebibytes} MiB`);
  });

  it("comes with the notices of its runtime, its packages and its pages", () => {
    const notices = readFileSync(pathOf("dist/LICENSES.txt"), "utf8");
    const hasNotice = (name: string): boolean => new RegExp(`^${name} \\d`, "m").test(notices);
    assert.deepEqual(["Bun", "zod", "debug", "preact"].filter((name) => !hasNotice(name)), []);
  });

  it("gives a state machine the modules, globals and locales of plain Bun", options, async () => {
    await loadAsMachine(binary, FEATURES_PROGRAM);
    const actual = takeFeatures();
    await run(process.execPath, "machine.ts");
    const expected = takeFeatures();
    assert.ok("module fs" in expected && "global Intl" in expected);
    for (const name of Object.keys({ ...expected, ...actual })) {
      assert.deepEqual({ [name]: actual[name] }, { [name]: expected[name] });
    }
  });

  it("lets a state machine fork a module", options, async () => {
    writeFileSync(bench.path("forked.cjs"), FORKED_PROGRAM);
    writeFileSync(bench.path("set up.cjs"), "globalThis.setup = 'done';");
    const printed = await loadAsMachine(binary, FORK_PROGRAM);
    assert.equal(printed, "hello --word function done true\n".repeat(3));
  });

  it("recognizes a worker thread's fork, and a command with an IPC channel", options, async () => {
    writeFileSync(bench.path("worker.cjs"), WORKER_PROGRAM);
    writeFileSync(bench.path("print.cjs"), "console.log(process.argv[2]);");
    assert.equal(await loadAsMachine(binary, IPC_PROGRAM), "forked\nexit 0\n");
  });

  it("uses only the aliases of tsconfig.json, and only as a fallback", options, async () => {
    mkdirSync(bench.path("app/node_modules/installed"), { recursive: true });
    for (const [name, text] of Object.entries(ALIAS_PROJECT)) {
      writeFileSync(bench.path(`app/${name}`), text);
    }
    const printed = await loadAsMachine(binary, 'import "./app/main.ts";');
    assert.equal(printed, "package function 19 19 19 true\n19\n");
  });

  it("starts a script process after its file was replaced", options, async () => {
    copyFileSync(binary, bench.path("program"));
    const printed = await loadAsMachine(bench.path("program"), SCRIPT_PROGRAM);
    assert.equal(printed, "function undefined\n");
  });

  it("does not change how a user's compiled program starts a script process", options, async () => {
    writeFileSync(bench.path("own.ts"), SCRIPT_PROGRAM);
    await run(process.execPath, "build", "own.ts", "--compile", "--outfile=program");
    assert.equal(await run(bench.path("program")), "function 1\n");
  });
});
