/**
 * Generates the library's API documentation. The start page is dist/docs/index.html.
 *
 * Usage: npm run docs
 *
 * `deno doc` does not list names in a useful order, so this script adds a table of names by topic
 * to each entry point's introduction. The table omits deprecated and hidden names.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath, pathToFileURL } from "node:url";
import { readOptions } from "./command_line.ts";
import { findFiles } from "./test_runner/find_files.ts";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const target = join(root, "dist", "docs");

/** Assigns a name to a topic by its source file. The first match wins. */
const topics: readonly (readonly [topic: string, files: RegExp])[] = [
  ["A node in your program", /^src\/(?:server\/(?:library|node)|core\/driver)\//],
  ["The SQL store", /^src\/server\/sql\//],
  ["Clients", /^src\/(?:client|core\/wire\/messages)\/(?!key_value|kv_)/],
  ["Keys and values", /key_value|kv_messages/],
  ["State machines of your own", /^src\/core\/state_machine\//],
  ["Storage of your own", /^src\/core\/storage\//],
  ["Errors", /^src\/base\/errors\.ts/],
  ["Runtimes and log lines", /^src\/(?:base\/runtime|core\/observability)\//],
  ["Words of the field", /^src\/base\/types\.ts/],
  ["Contracts, as tests of your own parts", /_contract\.ts$/],
  ["The simulator", /^src\/tools\/(?:simulator|testing)\/[^/]+$/],
  ["Checkers and faults", /^src\/tools\/simulator\//],
];

/** These names are listed first in their topic. */
const essentials: readonly string[] = [
  ...["Raft", "StartOptions", "RaftClient", "RaftClientOptions", "Session", "KeyValueClient"],
  ...["StateMachine", "Log", "HardStateStore", "ObjectStore", "RaftError", "Runtime"],
  ...[
    "simulateStateMachine",
    "simulate",
    "SimulatedCluster",
    "SimulatedWorld",
    "SafetyCheckers",
    "checkLinearizability",
  ],
];

/** The names that an entry point exports, each with its source file. */
function exportedNames(entry: string): Name[] {
  const text = readFileSync(join(root, entry), "utf8");
  const own = text.matchAll(/^export (?:interface|function|class|const) (\w+)/gm);
  const lists = text.matchAll(/^export (?:type )?\{([^}]*)\} from "([^"]+)"/gm);
  return [
    ...[...own].map(([, name = ""]) => ({ name, path: entry })),
    ...[...lists].flatMap(([, names = "", path = ""]) =>
      [...names.replaceAll("type ", "").matchAll(/\w+/g)].map(([name]) => ({
        name,
        path: join(dirname(entry), path),
      }))
    ),
  ];
}

interface Name {
  readonly name: string;
  readonly path: string;
}

function isHidden({ name, path }: Name): boolean {
  const declared = new RegExp(`^export (?:abstract |async )?(?:type|\\w+) ${name}\\b`, "m");
  const text = readFileSync(join(root, path), "utf8");
  const before = text.slice(0, text.search(declared));
  return before.endsWith("*/\n") &&
    /@(?:deprecated|ignore|internal)/.test(before.slice(before.lastIndexOf("/**")));
}

/** The table of names by topic, as lines of a comment. */
function printTable(names: readonly Name[]): string {
  const current = names.filter((name) => !isHidden(name));
  const rows = topics.map(([topic]) => {
    const found = current
      .filter(({ path }) => topics.find(([, files]) => files.test(path))?.[0] === topic)
      .map(({ name }) => name);
    const sorted = new Set([...essentials.filter((name) => found.includes(name)), ...found]);
    const links = [...sorted].map((name) => `{@linkcode ${name}}`);
    return links.length === 0 ? "" : ` * | ${topic} | ${links.join(", ")} |\n`;
  });
  return ` * | for | look at |\n * | --- | --- |\n${rows.join("")} *\n`;
}

/** Replaces "." in the import examples that Deno generates with the real module name. */
function nameImports(entries: readonly string[], { name, target }: Page): void {
  const suites = entries.filter((entry) => entry.endsWith("_contract.ts"));
  const paths = new Map(
    suites.flatMap((suite) =>
      exportedNames(suite).map((own) => [own.name, `${name}/${basename(suite, ".ts")}`])
    ),
  );
  for (const path of readdirSync(target, { recursive: true, encoding: "utf8" })) {
    if (!path.endsWith(".html")) continue;
    const text = readFileSync(join(target, path), "utf8");
    const named = text.replaceAll(
      /(import \{ (?:type )?(\w+) \} from &quot;)\.(?=&quot;)/g,
      (_, start, own) => start + (paths.get(own) ?? name),
    );
    writeFileSync(join(target, path), named);
  }
}

/** Documents the entry points as one module. Returns false on an error or warning. */
function writePages(entries: readonly string[], page: Page): boolean {
  const folder = mkdtempSync(join(tmpdir(), "raft-docs-"));
  const [introduction = ""] = readFileSync(join(root, entries[0]!), "utf8").split("*/");
  const [opening, ...examples] = introduction.split(/(?= \* @)/);
  const table = printTable(entries.flatMap(exportedNames));
  const exported = entries.map((entry) => `export * from "${pathToFileURL(join(root, entry))}";\n`);
  const more = page.more === undefined ? "" : ` * ${page.more}\n *\n`;
  const text = `${opening}${more}${table}${examples.join("")}*/\n${exported.join("")}`;
  writeFileSync(join(folder, "mod.ts"), text);
  // Stub out the dependencies, which need no documentation.
  const imports = { "capnp-ts": "data:text/javascript,", "sorted-btree": "data:text/javascript," };
  writeFileSync(join(folder, "deno.json"), JSON.stringify({ imports }));
  const args = ["doc", "--html", "--no-npm", `--name=${page.name}`, `--output=${page.target}`];
  const ended = spawnSync("deno", [...args, "mod.ts"], { cwd: folder, encoding: "utf8" });
  rmSync(folder, { recursive: true });
  nameImports(entries, page);
  const isClean = ended.status === 0 && !/warning/i.test(ended.stderr);
  if (!isClean) console.error(ended.stderr);
  return isClean;
}

interface Page {
  readonly name: string;
  readonly target: string;
  /** Extra text to show below the introduction. */
  readonly more?: string;
}

readOptions(import.meta.url, {});
rmSync(target, { recursive: true, force: true });
// Deno does not create parent folders.
mkdirSync(dirname(target), { recursive: true });
const suites = findFiles(root, "src/tools/testing").filter((path) =>
  /\/[a-z]\w+_contract\.ts$/.test(path)
);
const isClean = writePages(["mod.ts"], {
  name: "raft",
  target,
  more: "[raft/sql](sql/index.html) has the SQL store. " +
    "[raft/testing](testing/index.html) has the simulator, and the tests of parts of your own.",
}) && writePages(["src/tools/testing/mod.ts", ...suites], {
  name: "raft/testing",
  target: join(target, "testing"),
}) && writePages(["src/server/sql/mod.ts"], { name: "raft/sql", target: join(target, "sql") });
if (isClean) console.log("wrote dist/docs/index.html");
else process.exitCode = 1;
