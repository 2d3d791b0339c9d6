import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { describe, it } from "node:test";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { createProject, runners } from "./kit/installed_package.ts";
import type { OwnProcess } from "./kit/own_process.ts";
import {
  assertExit,
  documentOf,
  type Json,
  raftCommand,
  runRaft,
  startRaft,
  timeoutVariables,
} from "./kit/run_raft.ts";
import { Workbench } from "./kit/workbench.ts";
import { needsTool } from "../kit/tools.ts";

const timeout = TEST_TIMEOUT_MS;
const [RELOADED, KEPT] = [/Reloaded/, /keeps serving/];

const BILLING = `import { appendFileSync } from "node:fs";
import { defineStateMachine } from "raft";
import { fee } from "./fee.mjs";
const any = { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
export default defineStateMachine({ invoices: [] })
  .effect("charge", any, (invoice, { id }) => appendFileSync("charges", invoice + " " + id + "\\n"))
  .command("renew", (state, { effects, schedule }) => {
    effects.charge(state.invoices.push(fee));
    schedule.renew({ afterMs: 100 });
  })
  .query("state", (state) => state);`;

class Session {
  readonly folder: string;
  readonly port: number;
  child: OwnProcess | null = null;

  constructor(folder: string, port: number) {
    this.folder = folder;
    this.port = port;
    this.write("billing.mjs", BILLING);
    this.write("fee.mjs", "export const fee = 1;");
  }

  get words(): string[] {
    return ["dev", "billing.mjs", "--port", String(this.port), "--color", "never"];
  }

  get output(): string {
    const { stdout, stderr } = this.child!.output;
    return Buffer.concat([...stdout, ...stderr]).toString();
  }

  async start(command = raftCommand, words = this.words): Promise<void> {
    this.child = startRaft(words, { folder: this.folder, command, environment: timeoutVariables });
    await this.expect(/Watch it live/, () => {});
  }

  async stop(): Promise<void> {
    this.child!.signal("SIGTERM");
    assert.equal((await this.child!.ended).code, 0, this.output);
  }

  /** Waits until the output after `action` matches. */
  async expect(pattern: RegExp, action: () => void): Promise<void> {
    const { length } = this.output;
    action();
    await eventually({
      what: String(pattern),
      look: () => {
        assert.ok(this.child!.isRunning, this.output);
        return pattern.exec(this.output.slice(length));
      },
    });
  }

  read(name: string): string {
    return readFileSync(join(this.folder, name), "utf8");
  }

  write(name: string, text: string): void {
    writeFileSync(join(this.folder, "saving"), text);
    renameSync(join(this.folder, "saving"), join(this.folder, name));
  }

  edit(name: string, [from, to]: readonly [string, string], pattern = RELOADED): Promise<void> {
    return this.expect(pattern, () => this.write(name, this.read(name).replaceAll(from, to)));
  }

  async call(kind: "propose" | "query", name: string): Promise<Json> {
    const words = [kind, `{"${name}":null}`, "-e", `127.0.0.1:${this.port}`];
    return documentOf(await runRaft(words, { environment: timeoutVariables })).result;
  }

  /** Waits for another invoice with this amount, and checks that the earlier ones are unchanged. */
  nextState(earlier: readonly number[], amount: number): Promise<Json> {
    return eventually({
      what: `an invoice of ${amount}`,
      look: async () => {
        const state = await this.call("query", "state");
        assert.deepEqual(state.invoices.slice(0, earlier.length), earlier);
        return state.invoices.slice(earlier.length).at(-1) === amount ? state : null;
      },
    });
  }
}

async function withSession(use: (dev: Session) => Promise<void>, folder?: string): Promise<void> {
  const bench = new Workbench();
  const dev = new Session(folder ?? bench.folder, (await findFreePorts(2))[0]!);
  try {
    await use(dev);
  } finally {
    await dev.child?.kill();
    await bench.dispose();
  }
}

describe("raft dev", () => {
  it(
    "keeps its state through ten edits while a timer runs",
    { timeout },
    () =>
      withSession(async (dev) => {
        await dev.start();
        await dev.call("propose", "renew");
        let state = await dev.nextState([], 1);
        const edits: [file: string, from: string, to: string, amount: number, pattern?: RegExp][] =
          [
            ["billing.mjs", "push(fee)", "push(fee * 2)", 2],
            ["fee.mjs", "1", "3", 6],
            ["billing.mjs", "invoices: []", "invoices: [], tax: 1", 6],
            ["billing.mjs", "fee * 2", "fee * 2 + state.tax", 7],
            ["billing.mjs", "fee * 2", "fee * * 2", 7, KEPT],
            ["billing.mjs", "fee * * 2", "fee * 3", 10],
            ["billing.mjs", "tax", "duty", 10],
            ["billing.mjs", "effects.charge", "crypto.randomUUID(); effects.charge", 10],
            [
              "billing.mjs",
              "=> state);",
              "=> state).version(2, (old) => ({ ...old, duty: 2 }));",
              11,
            ],
            // This code loads, but its node cannot start on data of version 2.
            ["billing.mjs", ".version", "//.version", 11, /keeps serving[^]+--reset/],
          ];
        for (const [file, from, to, amount, pattern] of edits) {
          await dev.edit(file, [from, to], pattern);
          state = await dev.nextState(state.invoices, amount);
        }
        assert.deepEqual([state.tax, state.duty], [1, 2]);
        await dev.stop();
        const charges = new Set(dev.read("charges").trim().split("\n"));
        assert.ok(charges.size >= edits.length);
        assert.equal(new Set([...charges].map((line) => line.split(" ")[0])).size, charges.size);
      }),
  );

  it(
    "recovers from a missing import, an endless load and a crash",
    { timeout },
    () =>
      withSession(async (dev) => {
        await dev.start();
        await dev.edit("billing.mjs", ["./fee.mjs", "./later"], KEPT);
        dev.write(
          "later.ts",
          'require("node:fs").writeFileSync("loops", ""); for (;;);' + dev.read("fee.mjs"),
        );
        await eventually({
          what: "the loop",
          look: () => existsSync(join(dev.folder, "loops")) || null,
        });
        await dev.edit("later.ts", ["for (;;);", ""]);
        await dev.edit("billing.mjs", ["=> state)", "=> process.pid)"]);
        const pid = await dev.call("query", "state");
        await dev.expect(/has stopped/, () => process.kill(pid, "SIGKILL"));
        await dev.expect(/Serving/, () => dev.write("billing.mjs", BILLING));
        await dev.stop();
      }),
  );

  it(
    "deletes only its own unused directory, and only with --reset",
    { timeout },
    () =>
      withSession(async (dev) => {
        const { folder, words } = dev;
        await dev.start();
        await dev.call("propose", "renew");
        assertExit(await runRaft([...words, "--reset"], { folder }), 9);
        await dev.stop();
        assertExit(await runRaft([...words, "--reset", "--data", "."], { folder }), 10);
        dev.write("fee.mjs", "export const fee = 2;");
        await dev.start();
        await dev.nextState([1], 2);
        await dev.stop();
        // The reset waits for code that loads.
        dev.write("fee.mjs", "export const fee = ;");
        dev.child = startRaft([...words, "--reset"], { folder });
        await dev.expect(/Waiting/, () => {});
        await dev.edit("fee.mjs", [";", "2;"], /Serving/);
        assert.deepEqual(await dev.call("query", "state"), { invoices: [] });
        await dev.stop();
      }),
  );

  it(
    "follows path aliases, and never advises installing one",
    { timeout },
    () =>
      withSession(async (dev) => {
        const version = async (): Promise<string> => {
          const words = ["status", "-o", "json", "-e", `127.0.0.1:${dev.port}`];
          const status = documentOf(await runRaft(words, { environment: timeoutVariables }));
          return /billing\.[0-9a-f]{8}/.exec(JSON.stringify(status))![0];
        };
        dev.write("tsconfig.json", '{"compilerOptions": {"paths": {"lib/*": ["./*"]}}}');
        dev.write("billing.mjs", BILLING.replace("./fee", "lib/fee"));
        await dev.start();
        await dev.call("propose", "renew");
        const firstVersion = await version();
        await dev.edit("tsconfig.json", ["./*", "./new_*"], /new_fee[^]+keeps serving/);
        assert.doesNotMatch(dev.output, /npm install/);
        await dev.expect(RELOADED, () => dev.write("new_fee.mjs", "export const fee = 2;"));
        await dev.nextState([1], 2);
        assert.notEqual(await version(), firstVersion);
        await dev.stop();
      }),
  );

  it(
    "warns once if an installed package hides an alias",
    { timeout },
    () =>
      withSession(async (dev) => {
        mkdirSync(join(dev.folder, "node_modules/fees"), { recursive: true });
        dev.write("node_modules/fees/index.js", "export const fee = 9;");
        dev.write("tsconfig.json", '{"compilerOptions": {"paths": {"fees": ["./fee.mjs"]}}}');
        dev.write("billing.mjs", BILLING.replace("./fee.mjs", "fees"));
        await dev.start();
        await dev.edit("billing.mjs", ["afterMs: 100", "afterMs: 101"]);
        await dev.call("propose", "renew");
        await dev.nextState([], 9);
        await dev.stop();
        assert.equal(dev.output.match(/node_modules.fees/g)?.length, 1, dev.output);
      }),
  );

  it(
    "names new nested fields that no migration sets, and fills in none",
    { timeout },
    () =>
      withSession(async (dev) => {
        dev.write("billing.mjs", BILLING.replace("invoices: []", "shop: {}"));
        await dev.start();
        await dev.edit("billing.mjs", ["shop: {}", "shop: { tax: 1, tip: 2 }"]);
        assert.deepEqual(await dev.call("query", "state"), { shop: {} });
        const migrated = "=> state).version(2, ({ shop }) => ({ shop: { ...shop, tax: 1 } }));";
        await dev.edit("billing.mjs", ["=> state);", migrated], /shop\.tip/);
        await dev.stop();
        assert.deepEqual(dev.output.match(/shop\.\w+/g), ["shop.tax", "shop.tip", "shop.tip"]);
      }),
  );

  const skip = process.platform === "linux" ? needsTool("script") : "needs script(1) of Linux";
  it("has a prompt on a terminal", { timeout, skip }, () =>
    withSession(async (dev) => {
      await dev.start(
        ["script", "-qec", [...raftCommand, ...dev.words].join(" "), "/dev/null"],
        [],
      );
      await dev.call("propose", "renew");
      const replies = {
        "help": /reload[^]+reset/,
        "state": /invoices: \[/,
        "state none": /exit 2/,
        "work": /renew/,
        "reload": RELOADED,
        "reset\nstate\nwork": /invoices: \[\][^]+no timers/,
      };
      for (const [line, pattern] of Object.entries(replies)) {
        await dev.expect(pattern, () => dev.child!.write(`${line}\n`));
      }
      dev.child!.write("\x03");
      assert.equal((await dev.child!.ended).code, 0);
    }));

  it("reloads from the npm package on Node and Deno", { timeout }, async () => {
    const project = await createProject();
    const program = join(project.installedIn, "node_modules/raft/entry/raft.js");
    try {
      for (const runner of [["node"], runners.Deno]) {
        await withSession(async (dev) => {
          await dev.start([...runner, program], [...dev.words, "--reset"]);
          await dev.call("propose", "renew");
          await dev.edit("fee.mjs", ["1", "process.exit(1)"], KEPT);
          await dev.edit("fee.mjs", ["process.exit(1)", "2"]);
          await dev.nextState([1], 2);
          await dev.stop();
        }, project.path);
      }
    } finally {
      project.remove();
    }
  });
});
