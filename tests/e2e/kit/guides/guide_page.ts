/**
 * Parses a page of the manual into the steps that a reader performs.
 *
 * Code blocks:
 *
 * - `console`: each command follows a prompt, `$ ` for the workstation or `node1$ ` for a server.
 *   The lines after a command are its expected output.
 * - `sh`: commands whose output is not shown. They run on the workstation and must succeed.
 * - Other languages are ignored, unless a `file` directive precedes the block.
 *
 * Directives are HTML comments of the form `<!-- test: DIRECTIVE -->`:
 *
 * | directive | meaning |
 * | --- | --- |
 * | `on MACHINE…` | The next `sh` block runs on each of these machines. |
 * | `file PATH [on MACHINE…]` | The next block is saved as an executable file. |
 * | `skip REASON` | The next block is not run. |
 * | `optional LINE` | The commands of the next `console` block may also print this line. |
 * | `run [MACHINE]$ COMMAND` | A command that the reader does not see, such as a simulated fault. |
 * | `scenario NAME` | The following steps are a separate test, on new machines. |
 * | `stores STORE…` | The scenario runs once for each of `keys` (the default), `sql` and `typed`. |
 * | `only STORE…` | The next block or `run` directive applies only to these stores. |
 * | `needs PROGRAM…` | The scenario is skipped without these programs. |
 * | `package` | The scenario's programs can import the installed npm package. |
 * | `install NAME@VERSION…` | They can also import these packages from the npm registry. |
 *
 * A `raft wait` in a visible command must set a timeout, also in a block that is not run.
 *
 * Hidden commands can use the scripts in `bin/`, such as `start_cluster` and `greeting`, which adapt
 * to the store.
 *
 * @module
 */

/** The machine on which a command runs if the page names no other. */
export const WORKSTATION = "workstation";

const STORES: readonly string[] = ["keys", "sql", "typed"];

/** Runs a command in the shell of a machine. */
export interface CommandStep {
  readonly kind: "command";
  readonly machine: string;
  readonly command: string;
  /** Null if the page does not show the output. */
  readonly output: string | null;
  /** A line that the command prints only in some runs, for example under a certain leader. */
  readonly optionalLine?: string;
}

/** Saves a file on a machine. */
export interface FileStep {
  readonly kind: "file";
  readonly machine: string;
  readonly path: string;
  readonly text: string;
}

/** A sequence of steps that starts on empty machines. */
export interface Scenario {
  readonly name: string;
  readonly store: string;
  readonly needs: string[];
  readonly installs: string[];
  usesPackage: boolean;
  readonly steps: (CommandStep | FileStep)[];
}

const ELEMENT = /^ *<!-- test: (\w+) ?([^]*?) ?-->$|^( *)```(\w*)[^\n]*\n([^]*?)^\3```$/gm;
const BLOCK_DIRECTIVES: readonly string[] = ["on", "file", "skip", "optional"];
const SHELL_LANGUAGES: readonly string[] = ["sh", "bash", "shell"];
const PROMPT = /^(node\d)?\$ /;

/** The number of lines in the command that starts at `lines[0]`, with continuations and input. */
function commandLength(lines: readonly string[]): number {
  let length = 1;
  while (/(?:\\|\||&&)$/.test(lines[length - 1]!)) length += 1;
  const terminator = /(?<!<)<< ?'?(\w+)'?/.exec(lines.slice(0, length).join("\n"))?.[1];
  return terminator === undefined ? length : lines.indexOf(terminator) + 1 || lines.length;
}

function parseConsole(block: string): CommandStep[] {
  const lines = block.trimEnd().split("\n");
  const steps: CommandStep[] = [];
  while (lines.length > 0) {
    const prompt = PROMPT.exec(lines[0]!);
    if (prompt === null) throw new Error(`Expected a prompt, found: ${lines[0]}`);
    const command = lines.splice(0, commandLength(lines)).join("\n").slice(prompt[0].length);
    const next = lines.findIndex((line) => PROMPT.test(line));
    const output = lines.splice(0, next < 0 ? lines.length : next).join("\n");
    steps.push({ kind: "command", machine: prompt[1] ?? WORKSTATION, command, output });
  }
  return steps;
}

/**
 * Throws if a code block has a `raft wait` without a timeout. The default of 5 s is too short for a
 * real cluster. Running the command would not show this, because the machines set `RAFT_TIMEOUT`.
 */
function requireWaitTimeouts(block: string): void {
  const joined = block.replaceAll("\\\n", " ");
  for (const [command] of joined.matchAll(/\braft wait [^\n;&|#)]*/g)) {
    if (/ (?:--timeout|-t)[ =]/.test(command)) continue;
    throw new Error(`Expected --timeout in: ${command}`);
  }
}

interface Directive {
  readonly name: string;
  readonly words: readonly string[];
}

function stepsOfBlock(
  { language, text }: { language: string; text: string },
  directive: Directive | null,
): Scenario["steps"] {
  if (directive?.name === "skip") return [];
  if (directive?.name === "file") {
    const [path = "", , ...machines] = directive.words;
    return (machines.length > 0 ? machines : [WORKSTATION])
      .map((machine) => ({ kind: "file", machine, path, text }));
  }
  if (directive?.name === "optional") {
    return parseConsole(text).map((step) => ({ ...step, optionalLine: directive.words.join(" ") }));
  }
  if (language === "console") return parseConsole(text);
  if (!SHELL_LANGUAGES.includes(language)) return [];
  return (directive?.words ?? [WORKSTATION])
    .map((machine) => ({ kind: "command", machine, command: text.trimEnd(), output: null }));
}

/** Returns the scenarios that the page declares for `store`. */
function parseForStore(page: string, store: string): Scenario[] {
  const scenarios: Scenario[] = [];
  const declared = new Map<Scenario, readonly string[]>();
  const begin = (name: string) =>
    scenarios.push({ name, store, needs: [], installs: [], usesPackage: false, steps: [] });
  begin("");
  let pending: Directive | null = null;
  let only = STORES;
  for (const [, name, rest = "", indent = "", language = "", body = ""] of page.matchAll(ELEMENT)) {
    const scenario = scenarios.at(-1)!;
    const words = rest.split(/\s+/).filter((word) => word !== "");
    const areStores = words.length > 0 && words.every((word) => STORES.includes(word));
    const add = (steps: Scenario["steps"]): void => {
      if (only.includes(store)) scenario.steps.push(...steps);
      only = STORES;
    };
    if (name === undefined) {
      const text = body.replace(new RegExp(`^${indent}`, "gm"), "");
      if (language === "console" || SHELL_LANGUAGES.includes(language)) requireWaitTimeouts(text);
      add(stepsOfBlock({ language, text }, pending));
      pending = null;
    } else if (BLOCK_DIRECTIVES.includes(name) && words.length > 0) pending = { name, words };
    else if (name === "run") add([{ ...parseConsole(rest)[0]!, output: null }]);
    else if (name === "scenario") begin(rest);
    else if (name === "stores" && areStores) declared.set(scenario, words);
    else if (name === "only" && areStores) only = words;
    else if (name === "needs") scenario.needs.push(...words);
    else if (name === "install") scenario.installs.push(...words);
    else if (name === "package") scenario.usesPackage = true;
    else throw new Error(`Unknown or incomplete test directive: ${name} ${rest}`);
  }
  return scenarios.filter((scenario) => (declared.get(scenario) ?? ["keys"]).includes(store));
}

/** Returns the scenarios of a page that have at least one step. */
export function parseGuide(page: string): Scenario[] {
  return STORES.flatMap((store) => parseForStore(page, store))
    .filter(({ steps }) => steps.length > 0);
}
