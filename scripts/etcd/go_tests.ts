/**
 * Runs etcd's own client tests, from the Debian package golang-etcd-server-dev, against our nodes.
 * Each test gets a new cluster.
 *
 * Usage: npx bun scripts/etcd/go_tests.ts [--only PATTERN] [--nodes N] [--together N] [--port N]
 *
 *   --only      regular expression for test names (default: all that need only a client)
 *   --nodes     nodes per test (default: 3, which TestMemberList expects)
 *   --together  number of tests to run in parallel (default: 1)
 *   --port      first loopback port for the nodes (default: 20000)
 *
 * Prints the output of failed tests, and exits with code 0 if all pass. Many tests have timeouts of
 * a few seconds, which are too short on a busy machine.
 */
import { execFileSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { raftCommand } from "../../tests/e2e/kit/run_raft.ts";
import { exitOnSignal } from "../bench/exit_on_signal.ts";
import { readOptions, readWholeNumber } from "../command_line.ts";
import { countedTests } from "./counted_tests.ts";

const GOPATH = "/usr/share/gocode";
const SOURCES = join(GOPATH, "src", "go.etcd.io", "etcd");
const PACKAGES = ["integration", "clientv3/integration"];
const PORTS_PER_TEST = 100;

/** Matches test code that needs real etcd members, or users and roles. */
const NEEDS_ETCD = new RegExp(
  [
    /\.Stop\(t\)|(?<!clus)\.Terminate\(t\)|\.Restart\(/,
    /(?:[Aa]dd|Remove|Launch)\w*Member|Member(?:Add|Remove|Update|Promote)/,
    /InjectPartition|RecoverPartition|PauseConnections|[wW]ait(?:No)?Leader|\.Server\(\)|\.ID\(\)/,
    /\.s\.|Metric\(|ServerConfig|TLS|QuotaBackend|Alarm/,
    /Auth\.|AuthEnable|UserAdd|RoleAdd|authSetup|AuthToken/,
  ].map(({ source }) => source).join("|"),
);

const values = readOptions(import.meta.url, {
  "only": { type: "string", default: "." },
  "nodes": { type: "string", default: "3" },
  "together": { type: "string", default: "1" },
  "port": { type: "string", default: "20000" },
});
const together = readWholeNumber(values, "together");
const firstPort = readWholeNumber(values, "port");
const folder = mkdtempSync(join(tmpdir(), "etcd-tests-"));

interface GoTest {
  readonly name: string;
  readonly program: string;
}

/** Lists the tests of a package that need only a client, including in the helpers they call. */
function testsOf(name: string): string[] {
  const path = join(SOURCES, name);
  return readdirSync(path).filter((file) => file.endsWith("_test.go")).flatMap((file) => {
    const functions = new Map(
      readFileSync(join(path, file), "utf8").split(/^func (?:\([^)]*\) )?/m).slice(1)
        .map((text) => [/^\w+/.exec(text)![0], text.split("\n}")[0]!]),
    );
    const sourceOf = (start: string): string => {
      const seen = new Set([start]);
      for (const one of seen) {
        for (const [, called] of functions.get(one)!.matchAll(/\b(\w+)\(/g)) {
          if (functions.has(called!)) seen.add(called!);
        }
      }
      return [...seen].map((one) => functions.get(one)).join("\n");
    };
    return [...functions.keys()].filter((one) => {
      if (!/^Test(?!Main)/.test(one)) return false;
      const source = sourceOf(one);
      return source.includes("NewClusterV3") && !NEEDS_ETCD.test(source);
    });
  });
}

/** Builds a package's tests, patched to connect to our nodes instead of etcd members. */
function build(name: string): string {
  const read = (file: string): string => readFileSync(join(SOURCES, "integration", file), "utf8");
  const changed = {
    "bridge.go": read("bridge.go").replace(
      `net.Dial("unix", b.outaddr)`,
      "dialRedirected(b.outaddr)",
    ),
    "cluster.go": read("cluster.go")
      .replace(/(func NewClusterV3[^]*?\n\tclus\.Launch\(t\)\n)/, "$1\tclus.redirect(t)\n")
      .replace("return newClientV3(cfg)", "return newClientV3(redirectedConfig(m, cfg))")
      .replace(/(func \(c \*ClusterV3\) Terminate.*\n)/, "$1\tdefer c.endRedirect()\n"),
    "redirected_nodes.go": readFileSync(new URL("redirected_nodes.go", import.meta.url), "utf8"),
    "counted_revisions.go": readFileSync(new URL("counted_revisions.go", import.meta.url), "utf8"),
  };
  const replace: Record<string, string> = {};
  for (const [file, text] of Object.entries(changed)) {
    writeFileSync(join(folder, file), text);
    replace[join(SOURCES, "integration", file)] = join(folder, file);
  }
  const overlay = join(folder, "overlay.json");
  writeFileSync(overlay, JSON.stringify({ Replace: replace }));
  const program = join(folder, `${name.replace("/", "-")}.test`);
  const args = ["test", "-c", "-vet=off", "-overlay", overlay, "-o", program];
  execFileSync("go", [...args, `go.etcd.io/etcd/${name}`], {
    env: { ...process.env, GO111MODULE: "off", GOPATH },
    stdio: "inherit",
  });
  return program;
}

/** Resolves to null if the test passes, or to its output if it fails. */
async function run({ name, program }: GoTest, port: number): Promise<string | null> {
  // etcd creates Unix sockets in the working directory and finds certificates by relative path.
  const workDir = join(folder, name, "clientv3", "integration");
  mkdirSync(workDir, { recursive: true });
  const certificates = join(SOURCES, "integration", "fixtures");
  for (const near of [workDir, dirname(dirname(workDir))]) {
    symlinkSync(certificates, join(near, "fixtures"));
  }
  const test = new OwnProcess({
    command: [program, "-test.run", `^${name}$`, "-test.timeout", "600s"],
    folder: workDir,
    environment: {
      ...process.env,
      TMPDIR: workDir,
      REDIRECT_BINARY: raftCommand[0],
      REDIRECT_NODES: values.nodes,
      REDIRECT_PORT: String(port),
      REDIRECT_COUNTED: countedTests.has(name) ? "1" : "",
    },
  });
  const { code } = await test.ended;
  rmSync(join(folder, name), { recursive: true });
  const { stdout, stderr } = test.output;
  return code === 0 ? null : Buffer.concat([...stdout, ...stderr]).toString();
}

exitOnSignal();
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
const tests = PACKAGES.flatMap((name) => {
  const program = build(name);
  const pattern = new RegExp(values.only);
  return testsOf(name).filter((one) => pattern.test(one)).map((one) => ({ name: one, program }));
});
console.log(`${tests.length} tests`);
let failed = 0;
const rest = [...tests];
await Promise.all(Array.from({ length: together }, async (_, worker) => {
  for (let test = rest.shift(); test !== undefined; test = rest.shift()) {
    const output = await run(test, firstPort + worker * PORTS_PER_TEST);
    if (output === null) continue;
    failed += 1;
    console.log(`${test.name}: ${output}`);
  }
}));
console.log(`${tests.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
