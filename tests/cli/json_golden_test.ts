/**
 * Pins the shape of the JSON that the commands, the HTTP routes and the stored files contain.
 * tests/testdata/json/README.md describes the scripts and how to update them.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import { systemMachine } from "../../src/adapters/system_machine.ts";
import { SystemUserFiles } from "../../src/cli/host/system_user_files.ts";
import { defineStateMachine } from "../../src/stores/typed/define_state_machine.ts";
import { catalogue } from "../../src/cli/catalogue.ts";
import { loadSupervisor } from "../../src/server/library/optional_parts.ts";
import { BackupWorld, SHARE } from "../server/backup/backup_world.ts";
import { shop } from "../tools/rehearsal/shop.ts";
import { FakeCluster } from "./fake_cluster.ts";
import { FakeHost } from "./fake_host.ts";
import { shapeOf } from "./json_shape.ts";
import type { RanLine, RunningLine } from "./line_world.ts";
import { nodeAddress } from "./node_lines.ts";
import { runLine } from "./run_line.ts";

await loadSupervisor();

const TESTS = fileURLToPath(new URL("..", import.meta.url));
const FOLDER = join(TESTS, "testdata", "json");
const REWRITE = process.env.JSON_SHAPES === "rewrite";
const TOKEN = "0123456789abcdef";
const encoder = new TextEncoder();
/** These commands need real processes. commands/sql pins the JSON of the SQL commands. */
const UNCOVERED = [
  "sql clear-alarm",
  "sql migrate",
  "tls revoked",
  "sql import",
  "sql export",
  "sql kill",
  "sql ps",
  "demo",
  "dev",
  "sql",
];

const failingWork = defineStateMachine({})
  .command("fail", () => assert.fail("A bug"))
  .command("plan", (_, { schedule }) => schedule.fail({ afterMs: 0 }));

function parseLines(text: string): Record<string, unknown>[] {
  return text.split("\n").filter((line) => line.startsWith("{")).map((line) => JSON.parse(line));
}

/** Runs the steps of one script in a simulated world. */
class Script {
  readonly #world: BackupWorld;
  /** The values for `{name}`: the latest top-level field of each name that a command printed. */
  readonly #variables: Record<string, unknown>;
  readonly #nodes = new Map<number, RunningLine>();
  readonly #background: RunningLine[] = [];
  readonly #fakeCluster = new FakeCluster();
  readonly #files = new FakeHost().files;
  readonly #modules = new Map([
    ["old.ts", () => Promise.resolve({ default: () => shop() })],
    ["work.ts", () => Promise.resolve({ default: () => failingWork.create() as never })],
    [
      "typed.ts",
      () => Promise.resolve({ default: () => defineStateMachine({}).create() as never }),
    ],
    ["new.ts", () => Promise.resolve({ default: () => shop({ lack: () => "none left" }) })],
  ]);

  constructor(world: BackupWorld, temporary: string) {
    this.#world = world;
    this.#variables = { temporary, tests: TESTS, large: "x".repeat(40 * 1024) };
    world.environment = { XDG_STATE_HOME: SHARE };
    for (const path of ["token", ...this.#modules.keys()]) this.#files.set(path, TOKEN);
  }

  /** Runs one step and returns the shape of its output. */
  async step(line: string): Promise<string[]> {
    const [command = "", input = ""] = line.split(" <<< ");
    const [verb, ...words] = command.split(" ").map((word) =>
      word.replace(/\{(\w+)\}/, (_, name) => String(this.#variables[name]))
    );
    const world = this.#world;
    const id = Number(words[0]);
    switch (verb) {
      case "raft":
        return this.#shape(await world.outcome(this.#start(words, { input })));
      case "on":
        return this.#shape(await world.outcome(this.#start(words.slice(2), { id })));
      case "slow":
        return this.#shape(await this.#finishSlowly(this.#start(words.slice(1))));
      case "local": {
        const system = { files: new SystemUserFiles(), resources: systemMachine };
        const host = Object.assign(new FakeHost(), system);
        host.standardInput.bytes = encoder.encode(input);
        return this.#shape(
          await runLine(["--json", ...words.slice(1)], { host, cluster: this.#fakeCluster }),
        );
      }
      case "background":
        this.#background.push(this.#start(words.slice(1)));
        await world.pass(300);
        return [];
      case "interrupt": {
        const running = this.#background.pop()!;
        running.host.signal("SIGINT");
        return this.#shape(await world.outcome(running));
      }
      case "finish":
        world.programs.at(-1)!.end(0);
        return this.#shape(await world.outcome(this.#background.pop()!));
      case "node":
        await this.#startNode(id, words.slice(2));
        return [];
      case "kill":
        this.#nodes.get(id)!.machine.crash("kill");
        return [];
      case "pass":
        await world.pass(Number(words[0]));
        return [];
      case "logs":
        // All nodes of this process write their log to the node that started last.
        return shapeOf(
          [...this.#nodes.values()].flatMap(({ host }) =>
            parseLines(host.standardOutput.text + host.standardError.text)
          ),
        );
      case "http":
        return shapeOf(parseLines(await world.settle(this.#get(id, words[1]!))));
      case "stored": {
        const [folder = "", suffix = ""] = words;
        const { disk } = world.store;
        const name = disk.list(folder).findLast((name) => name.endsWith(suffix));
        const bytes = disk.content(`${folder}/${name}`)!;
        const plain = suffix === ".incident" ? gunzipSync(bytes) : bytes;
        return shapeOf(parseLines(new TextDecoder().decode(plain)));
      }
      case "remove": {
        const [folder = "", suffix = ""] = words;
        for (const name of world.store.disk.list(folder)) {
          if (name.endsWith(suffix)) {
            await world.settle(world.storeFiles.remove(`${folder}/${name}`));
          }
        }
        return [];
      }
      default:
        assert.fail(`Unknown step: ${line}`);
    }
  }

  #start(words: string[], { input = "", id }: { input?: string; id?: number } = {}): RunningLine {
    const name = id === undefined ? undefined : `node-${id}`;
    const { world } = this.#world;
    const known = world.machines.find((machine) => machine.name === name);
    const machine = name === undefined ? undefined : known ?? world.addMachine(name);
    const running = this.#world.start(["--json", ...words], machine);
    Object.assign(running.host, { files: this.#files, modules: this.#modules });
    running.host.standardInput.bytes = encoder.encode(input.replaceAll("\\n", "\n"));
    // `raft bench` clears a timer that it has not set, which only the real clocks accept.
    const { clock } = running.machine.runtime!;
    const clearTimer = clock.clearTimer.bind(clock);
    clock.clearTimer = (timer) => timer === null ? undefined : clearTimer(timer);
    return running;
  }

  async #startNode(id: number, words: string[]): Promise<void> {
    const flags = ["--listen", nodeAddress(id), "--log-format", "json"];
    const running = this.#start([...words, ...flags], { id });
    this.#nodes.set(id, running);
    this.#world.endpoints = [...this.#nodes.keys()].map(nodeAddress);
    // --http imports modules, which takes real time. Virtual time must not advance meanwhile.
    while (words.includes("--http") && running.host.standardError.text === "") {
      await this.#world.pass(0);
      await setImmediate();
    }
  }

  /** Advances virtual time in small steps, so that the command can also wait for real I/O. */
  async #finishSlowly({ ended }: RunningLine): Promise<RanLine> {
    while (await Promise.race([ended, setImmediate(null)]) === null) await this.#world.pass(1);
    return await ended;
  }

  async #get(id: number, path: string): Promise<string> {
    const { world } = this.#world;
    const { network } = world.addMachine(`browser-${world.machines.length}`).boot();
    const stream = await network.connect({ host: `node-${id}`, port: 80, timeoutMs: 1_000 });
    const headers = `host: node-${id}\r\nauthorization: Bearer ${TOKEN}\r\nconnection: close`;
    return await new Promise((resolve) => {
      let response = "";
      stream.start({
        data: (chunk) => response += new TextDecoder().decode(chunk),
        closed: () => resolve(response),
      });
      stream.write(encoder.encode(`GET ${path} HTTP/1.1\r\n${headers}\r\n\r\n`));
    });
  }

  #shape({ exit, output, errors }: Omit<RanLine, "tookMs">): string[] {
    const documents = parseLines(`${output}\n${errors}`);
    Object.assign(this.#variables, ...documents);
    return [...exit === 0 ? [] : [`exit ${exit}`], ...shapeOf(documents)];
  }
}

describe("JSON output", () => {
  const scripts = readdirSync(FOLDER).filter((name) => name.endsWith(".txt")).map((name) => {
    return { name, expected: readFileSync(join(FOLDER, name), "utf8") };
  });

  for (const { name, expected } of scripts) {
    it(`has the fields and types recorded in the golden file ${name}`, async () => {
      const temporary = mkdtempSync(join(tmpdir(), "raft-json-"));
      const script = new Script(await BackupWorld.create(1), temporary);
      const actual: string[] = [];
      try {
        for (const line of expected.split("\n").filter((line) => !line.startsWith(" "))) {
          const shape = line === "" || line.startsWith("#") ? [] : await script.step(line);
          actual.push(line, ...shape.map((text) => `  ${text}`));
        }
      } finally {
        rmSync(temporary, { recursive: true });
      }
      if (REWRITE) writeFileSync(join(FOLDER, name), actual.join("\n"));
      else assert.deepEqual(actual, expected.split("\n"));
    });
  }

  it("is covered by a golden file for every command, apart from the listed exceptions", () => {
    const steps = scripts.flatMap(({ expected }) => expected.match(/raft .*/g) ?? []);
    const names = catalogue.map(({ name }) => name).sort((a, b) => b.length - a.length);
    const covered = steps.map((step) => names.find((name) => `${step} `.includes(`raft ${name} `)));
    assert.deepEqual(names.filter((name) => !covered.includes(name)), UNCOVERED);
  });
});
