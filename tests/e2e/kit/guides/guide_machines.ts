/**
 * The machines on which a scenario of the manual runs. Each has its own address, home directory,
 * `/etc`, `/var/lib` and one long-lived shell. `network.sh` creates them, and `bin/` has stand-ins
 * for `ssh`, `scp`, `sudo`, `systemctl` and `docker`.
 *
 * @module
 */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { needsTool, skipReason } from "../../../kit/tools.ts";
import { eventually } from "../eventually.ts";
import { OwnProcess } from "../own_process.ts";
import { cleanEnvironment } from "../run_raft.ts";

const HERE = fileURLToPath(new URL(".", import.meta.url));
const CHECKOUT = fileURLToPath(new URL("../../../..", import.meta.url));
const NAMESPACES = ["--map-root-user", "--net", "--mount", "--pid", "--fork", "--mount-proc"];

/** With GUIDE_DRAFT=1, commands run with the product's default timeouts and print their output. */
export const isDraft: boolean = process.env["GUIDE_DRAFT"] === "1";

/** How long one command may take. */
export const COMMAND_LIMIT_MS: number = isDraft ? 60_000 : 150_000;

/** The reason to skip the guides on this machine, or false. */
export function needsNamespaces(): string | false {
  const probe = [...NAMESPACES, "ip", "link", "add", "bridge", "type", "bridge"];
  return needsTool("bash", "unshare", "nsenter", "ip", "mount") ||
    (spawnSync("unshare", probe).status !== 0 && skipReason("network namespaces"));
}

/** The exit code of a command, and its standard output and error in the order of writing. */
export interface CommandOutcome {
  readonly exit: number;
  readonly output: string;
}

function environmentOf(world: string, store: string): Record<string, string | undefined> {
  const inherited = Object.entries(cleanEnvironment()).filter(([name]) =>
    // The test machine may be busy, so the timeouts of the other end-to-end tests apply.
    name.startsWith("RAFT_") ? !isDraft && name.endsWith("_TIMEOUT") : !/_proxy$/i.test(name)
  );
  const repository = join(world, "checkout");
  const programs = [
    join(world, "bin"),
    join(repository, "dist"),
    `${repository}/node_modules/.bin`,
  ];
  return {
    ...Object.fromEntries(inherited),
    RAFT_TIMEOUT: isDraft ? undefined : "100s",
    PATH: [...programs, process.env["PATH"]].join(":"),
    WORLD: world,
    GUIDE_STORE: store,
    CHECKOUT,
    REPOSITORY: repository,
  };
}

/** A private network of machines. */
export class GuideMachines {
  readonly #world: string;
  readonly #network: OwnProcess;
  readonly #lastExit = new Map<string, number>();
  #commandCount = 0;

  /** Starts the machines with these names, in the empty folder `world`. */
  constructor(world: string, names: readonly string[], store: string = "keys") {
    this.#world = world;
    cpSync(join(HERE, "bin"), join(world, "bin"), { recursive: true });
    mkdirSync(join(world, "commands"));
    this.#network = new OwnProcess({
      command: ["unshare", ...NAMESPACES, "--kill-child", "bash", join(HERE, "network.sh")],
      environment: environmentOf(world, store),
    });
    for (const name of names) this.#network.write(`add_machine ${name}\n`);
  }

  /**
   * Runs a command in the shell of a machine. Variables and background jobs outlive the command.
   *
   * @param options `stopsAtFailure` ends a script of several commands at the first one that fails.
   */
  async run(
    machine: string,
    command: string,
    { stopsAtFailure = false }: { stopsAtFailure?: boolean } = {},
  ): Promise<CommandOutcome> {
    const base = join(this.#world, "commands", String(this.#commandCount += 1));
    const first = stopsAtFailure
      ? `trap 'set -- $?; trap - ERR; return $1' ERR`
      : `(exit ${this.#lastExit.get(machine) ?? 0})`;
    writeFileSync(`${base}.sh`, `${first}\n${command}\n`);
    writeFileSync(
      `${base}.line`,
      `. '${base}.sh' < /dev/null >> '${base}.out' 2>&1; echo $? > '${base}.exit'; trap - ERR\n`,
    );
    this.#network.write(`cat '${base}.line' > "$WORLD/machines/${machine}/input"\n`);
    const read = (ending: string) =>
      existsSync(base + ending) ? readFileSync(base + ending, "utf8") : "";
    const look = () => {
      assert.ok(this.#network.isRunning, Buffer.concat(this.#network.output.stderr).toString());
      return read(".exit") || null;
    };
    const exit = await eventually({ what: command, look, withinMs: COMMAND_LIMIT_MS })
      .catch((error) => assert.fail(`${error.message}\n${read(".out")}`));
    this.#lastExit.set(machine, Number(exit));
    return { exit: Number(exit), output: read(".out") };
  }

  /** Saves an executable file on a machine, and creates its folder. */
  async save(machine: string, path: string, text: string): Promise<void> {
    const source = join(this.#world, "commands", "file");
    writeFileSync(source, text);
    const { exit, output } = await this.run(machine, `install -D '${source}' ${path}`);
    assert.equal(exit, 0, output);
  }

  /** Ends every process on every machine. */
  async close(): Promise<void> {
    this.#network.endInput();
    await this.#network.ended;
  }
}
