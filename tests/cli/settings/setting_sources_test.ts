/**
 * Checks that each setting has the same effect as a flag, a variable and a key of the configuration
 * file. The cases come from the declarations of the commands, so a new setting is tested too.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as z from "zod";
import { detectRuntime, Raft, RaftMonitor } from "../../../mod.ts";
import { configurationJsonSchema } from "../../../src/cli/flags/configuration_file.ts";
import { globalSettings } from "../../../src/cli/flags/global_settings.ts";
import { fieldsOf, type SettingField, settings } from "../../../src/cli/flags/settings.ts";
import { startSettings } from "../../../src/cli/flags/start_settings.ts";
import { storeSettings } from "../../../src/cli/flags/store_settings.ts";
import type { Catalogue, Command } from "../../../src/cli/command.ts";
import { LineSession } from "../../../src/cli/line_session.ts";
import { sliceOf } from "../../kit/slice.ts";
import { skip as lacksSqlite } from "../../stores/sql/sqlite/child_kit.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { FakeHost } from "../fake_host.ts";
import { loadedCatalogue } from "../loaded_catalogue.ts";
import { runLine } from "../run_line.ts";

type Value = string | number | boolean | readonly string[];
type Given = readonly (readonly [SettingField, Value])[];

interface Input {
  readonly words: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly file?: object;
}

const runtime = await detectRuntime();
const commands = await Promise.all(loadedCatalogue.map((entry) => entry.load()));
const fileSchema = z.fromJSONSchema(configurationJsonSchema());

/** The sample values for each placeholder. At least one of them must be valid for a setting. */
const SAMPLES: Readonly<Record<string, readonly Value[]>> = {
  "N": [2],
  "ENTRIES": [77],
  "INDEX": [77],
  "DUR": ["2m", "250ms"],
  "SIZE": ["8MiB"],
  "BYTES": [1_572_864, "1.5MiB"],
  "NAME": ["blue"],
  "NAME,…": [["a.test"], ["a.test", "b.test"]],
  "REGION": ["eu-1"],
  "URL": ["http://127.0.0.1:7009"],
  "DIR": ["/absent/a b,c", "~/absent"],
  "FILE": ["/absent/a b,c.ts", "~/absent.ts"],
  "FILE,…": [["/absent/vec0.so"], ["/absent/vec0.so", "~/absent.so"]],
  "DIR|URL": ["/absent/backups"],
  "HOST:PORT": ["127.0.0.1:7001"],
  "HOST:PORT,…": [["127.0.0.2:7002"], ["127.0.0.2:7002", "127.0.0.3:7003"]],
  "1=H:P,2=H:P,…": [["1=127.0.0.1:7001"], ["1=127.0.0.1:7001", "2=127.0.0.2:7002"]],
  "SPAN,…": [["24h"], ["24h", "7d"]],
  "NAME|LIST|FILE": ["nodes.test", ["a.test", "b.test"]],
};

function samplesOf(field: SettingField): readonly Value[] {
  if (field.isSwitch) return [true];
  if (field.choices) return field.choices.filter((choice) => choice !== field.defaultText);
  const samples = SAMPLES[field.placeholder ?? ""];
  assert.ok(samples, `Add sample values for --${field.flag} ${field.placeholder}`);
  if (field.isList) assert.ok(samples.every(Array.isArray), `--${field.flag} needs lists`);
  return samples;
}

function configurable(...groups: readonly Command["options"][]): SettingField[] {
  return groups.flatMap(fieldsOf).filter(({ isConfigurable }) => isConfigurable);
}

/** Returns every way to write the values. The first one uses flags. */
function inputsOf(given: Given): Record<string, Input> {
  const flags = (split: (field: SettingField, value: Value) => readonly unknown[]): Input => ({
    words: given.flatMap(([field, value]) =>
      split(field, value).map((one) =>
        field.isSwitch ? `--${field.flag}` : `--${field.flag}=${one}`
      )
    ),
  });
  const named = <T>(name: "environment" | "fileKey", convert: (value: Value) => T) =>
    Object.fromEntries(given.map(([field, value]) => [field[name]!, convert(value)]));
  return {
    "flag": flags((_, value) => [value]),
    "repeated flag": flags(({ isList }, value) => isList ? [value].flat() : [value]),
    "variable": { words: [], environment: named("environment", String) },
    "file": { words: [], file: named("fileKey", (value) => value) },
    "file with strings": { words: [], file: named("fileKey", String) },
  };
}

function hostOf({ environment, file }: Input): FakeHost {
  const host = new FakeHost();
  host.environment = { HOME: "/absent/home", ...environment, ...file && { RAFT_CONFIG: "c.json" } };
  host.files.set("c.json", JSON.stringify(file ?? {}));
  host.files.set("token", "a-token-of-many-characters");
  return host;
}

/** Runs a command line, and returns its output and the options of its connection. */
async function run(
  words: readonly string[],
  { host, catalogue = loadedCatalogue }: { host: FakeHost; catalogue?: Catalogue },
): Promise<{ exit: number; seen: unknown[] }> {
  const cluster = new FakeCluster();
  const seen: unknown[] = [];
  host.nowMs = () => 0;
  const session = new LineSession({
    host,
    catalogue,
    program: { version: "1.2.3", commit: "abc", library: () => import("../../../mod.ts") },
    detectRuntime: () => Promise.resolve(runtime),
    detectDialingRuntime: () => Promise.resolve(runtime),
    checkClientDates: () => Promise.resolve(null),
    connect: ({ endpoints, clusterName, tls }) => {
      seen.push({ endpoints, clusterName, tls });
      return Promise.resolve(cluster);
    },
  });
  const { exit } = await session.run(words, { print: true });
  // Log lines start with the time.
  const log = host.standardError.text.replace(/[\d-]*T?\d\d:\d\d:[\d.]+Z?/g, "");
  return { exit, seen: [...seen, cluster.asked, host.standardOutput.text, log] };
}

/** Runs `raft start` until its node is ready, and returns what the command did with its settings. */
async function runStart(
  base: readonly string[],
  input: Input,
  whenReady?: (host: FakeHost) => Promise<void>,
) {
  const host = hostOf(input);
  Object.assign(host.environment, {
    RAFT_S3_ACCESS_KEY_ID: "id",
    RAFT_S3_SECRET_ACCESS_KEY: "key",
  });
  const seen: unknown[] = [];
  const original = { start: Raft.start, open: RaftMonitor.open };
  let stop = (): void => {};
  const stopped = new Promise((resolve) => stop = () => resolve({ error: null }));
  const node = {
    nodeId: 1,
    stopped,
    ready: (kind: string) => Promise.resolve(void seen.push(kind)),
    status: () => ({ members: [] }),
    stop: () => Promise.resolve(stop()),
    renewCertificate: () => Promise.resolve(true),
    addEventListener: () => {},
  };
  Object.assign(host, {
    exitWithin: (ms: number) => seen.push(ms),
    importModule: ({ path }: { path: string }) => Promise.reject(new Error(`Imports ${path}`)),
    notifyServiceManager: async (state: string) => {
      if (!state.startsWith("READY")) return;
      seen.push([...host.files.contents.keys()]);
      await whenReady?.(host);
      host.signal("SIGTERM");
    },
  });
  // `commandLine` and `cli` repeat the flags for suggested commands.
  const record = async (options: object): Promise<void> => {
    const skipped = ["runtime", "logger", "monitor", "signal", "commandLine", "cli", "environment"];
    seen.push(JSON.stringify(options, (name, value) => skipped.includes(name) ? undefined : value));
    // These options are functions that read a file. Their errors name the files of --s3-credentials
    // and --backup-key.
    const { backup } = options as { backup?: { key?: unknown; s3?: { credentials: unknown } } };
    for (const readFile of [backup?.s3?.credentials, backup?.key]) {
      if (typeof readFile === "function") seen.push(await readFile().catch(String));
    }
  };
  Object.assign(Raft, { start: (options: object) => record(options).then(() => node) });
  Object.assign(RaftMonitor, { open: record });
  try {
    const ran = await run(["start", ...base, ...input.words], { host });
    return { exit: ran.exit, seen: [...seen, ...ran.seen] };
  } finally {
    Object.assign(Raft, { start: original.start });
    Object.assign(RaftMonitor, { open: original.open });
  }
}

const S3 = "--backup=s3://bucket/prefix --s3-endpoint=http://127.0.0.1:7008 --s3-region=other";

/** Some settings need other flags. A setting is tested with the first line on which it has an effect. */
const START_LINES = [
  "--id=1",
  "--id=1 --join=127.0.0.9:7009 --api=127.0.0.1:1 --etcd=127.0.0.1:2 --http=127.0.0.1:3",
  "--id=1 --join=127.0.0.9:7009 --witness",
  "--id=1 --http=127.0.0.1:3 --api=127.0.0.1:1 --tls-dir=/absent/tls",
  "--find=other.test --insecure --voters=3 --backup=/absent/other",
  "--find=other.test --insecure --voters=3 --backup=/absent/other --cluster=drill --restore=latest",
  `--id=1 ${S3}`,
  "--id=1 --store=sql",
  "--id=1 --http=127.0.0.1:3 --http-token=token",
].map((line) => line.split(" "));

const BACKUP_WORDS: Readonly<Record<string, readonly string[]>> = {
  "backup retire": ["0".repeat(32), "--yes"],
  "backup clear-alarm": ["0".repeat(32)],
  "backup restore": ["--data=/absent/data", "--id=1"],
};

type Observe = (input: Input) => Promise<{ exit: number; seen: unknown[] }>;

/** Compares all sources with the flag. Returns false if the flag is a usage error or has no effect. */
async function compareSources(given: Given, observe: Observe): Promise<boolean> {
  const { flag, ...others } = inputsOf(given);
  const expected = await observe(flag!);
  const hasEffect = JSON.stringify(expected) !== JSON.stringify(await observe({ words: [] }));
  // No sample is a real SQLite extension, so the effect is an error that names the files.
  const isRejected = expected.exit === 2 && !/Cannot load .*vec0\.so/.test(`${expected.seen}`);
  if (isRejected || !hasEffect) return false;
  for (const [source, input] of Object.entries(others)) {
    assert.deepEqual(await observe(input), expected, `${source}: ${JSON.stringify(input)}`);
    if (input.file) fileSchema.parse(input.file);
  }
  return true;
}

describe("a setting as a flag, a variable and a key of the configuration file", () => {
  for (const field of sliceOf(configurable(startSettings), { oneIn: 3 })) {
    const skip = /^(?:store|sql-)/.test(field.flag) && lacksSqlite;
    it(`has the same effect on raft start: --${field.flag}`, { skip }, async () => {
      for (const line of START_LINES) {
        const base = line.filter((word) => word.split("=")[0] !== `--${field.flag}`);
        let hasEffect = false;
        for (const value of samplesOf(field)) {
          if (await compareSources([[field, value]], (input) => runStart(base, input))) {
            hasEffect = true;
          }
        }
        if (hasEffect) return;
      }
      assert.fail("The flag is invalid or has no effect on each of START_LINES");
    });
  }

  for (const field of configurable(globalSettings)) {
    it(`has the same effect on a client: --${field.flag}`, async () => {
      const observe: Observe = (input) => run(["ls", ...input.words], { host: hostOf(input) });
      const effects = [];
      for (const value of samplesOf(field)) {
        effects.push(await compareSources([[field, value]], observe));
      }
      assert.ok(effects.includes(true));
    });
  }

  it("reaches every command with the same value", async () => {
    for (const command of commands) {
      const own = fieldsOf(command.options);
      // A flag of the command replaces a global flag with the same name.
      const globals = configurable(globalSettings).filter(({ key }) =>
        !own.some((one) => one.key === key)
      );
      const fields = [...globals, ...configurable(command.options)];
      const shape = Object.entries(command.options.shape).filter(([, { metadata }]) =>
        metadata.isConfigurable
      );
      const observe: Observe = async (input) => {
        const seen: unknown[] = [];
        const probe: Command = {
          ...command,
          arguments: settings({}),
          options: settings(Object.fromEntries(shape)),
          run: (context, { options }) => {
            const values: Record<string, unknown> = { ...context.globals, ...options };
            seen.push(...fields.map(({ key }) => values[key]));
            return Promise.resolve({ document: {} });
          },
        };
        const catalogue = [{
          ...loadedCatalogue[0]!,
          name: command.name,
          load: () => Promise.resolve(probe),
        }];
        const words = [...command.name.split(" "), ...input.words];
        return { exit: (await run(words, { host: hostOf(input), catalogue })).exit, seen };
      };
      const given = fields.map((field) => [field, samplesOf(field)[0]!] as const);
      assert.ok(await compareSources(given, observe), command.name);
    }
  });

  it("selects the same bucket in every command that has the S3 settings", async () => {
    const given = configurable(settings(storeSettings)).map((field) =>
      [field, samplesOf(field)[0]!] as const
    );
    for (const command of commands) {
      if (!("s3Endpoint" in command.options.shape) || command.name === "start") continue;
      const words = [
        ...command.name.split(" "),
        ...command.name === "sql export" ? ["-", "--from"] : [],
        ...command.name === "export" ? ["--from"] : [],
        "s3://bucket/prefix",
        ...BACKUP_WORDS[command.name] ?? [],
      ];
      for (const input of Object.values(inputsOf(given))) {
        // The command reads the credentials after it has checked the endpoint and the region. The
        // file is missing, so the command sends no request.
        const host = hostOf(input);
        host.files.isStream = () => Promise.resolve(true);
        await run([...words, ...input.words], { host });
        assert.match(host.standardError.text, /\/absent\/a b,c\.ts/, command.name);
      }
    }
  });

  it("is shown by raft config show, whose output is a valid file with the same values", async () => {
    const show = async (input: Input): Promise<Record<string, unknown>> => {
      const { output } = await runLine(["config", "show", "--json", ...input.words], {
        host: hostOf(input),
      });
      return JSON.parse(output);
    };
    const givenFor = (fields: readonly SettingField[]): Given =>
      fields.map((field) => [field, samplesOf(field).at(-1)!] as const);
    const { variable, file } = inputsOf(givenFor(configurable(globalSettings, startSettings)));
    const shown = await show(file!);
    assert.deepEqual(await show(variable!), shown);
    assert.deepEqual(await show({ words: [], file: shown }), shown);
    fileSchema.parse(shown);
    fileSchema.parse(await show({ words: [] }));
    const globals = inputsOf(givenFor(configurable(globalSettings)));
    assert.deepEqual(await show(globals.flag!), await show(globals.variable!));
  });

  it("is available in all three forms for every node flag, apart from the listed exceptions", () => {
    const fields = [globalSettings, startSettings].flatMap(fieldsOf);
    assert.deepEqual(
      fields.filter(({ isConfigurable }) => !isConfigurable).map(({ flag }) => flag).join(" "),
      "json field config quiet verbose color yes help trace stop-with-input",
    );
  });
});

describe("raft start with the variables of the container image", () => {
  async function logOf(input: Input): Promise<string> {
    return `${(await runStart(["--id=1", "--log-format=json"], input)).seen.at(-1)}`;
  }

  it("warns with both values if a variable overrides the file", async () => {
    const cases = [
      ["RAFT_DATA", "data", "/absent/image", "/absent/volume"],
      ["RAFT_LISTEN", "listen", "127.0.0.1:7001", "127.0.0.1:7002"],
    ] as const;
    for (const [variable, key, used, ignored] of cases) {
      const input = { words: [], environment: { [variable]: used }, file: { [key]: ignored } };
      const fields = `"event":"config_overridden","used":"${used}","ignored":"${ignored}"`;
      assert.match(await logOf(input), RegExp(fields));
      const withoutConflict = [
        { file: {} },
        { file: { [key]: used } },
        { environment: { [variable]: "" } },
        { words: [`--${key}=${used}`] },
      ];
      for (const change of withoutConflict) {
        assert.doesNotMatch(await logOf({ ...input, ...change }), /config_overridden/);
      }
    }
  });
});

describe("raft start on SIGHUP", () => {
  it("keeps the log level of a flag or a variable if the file sets none", async () => {
    const inputs = [{ words: ["--log-level=debug"] }, {
      words: [],
      environment: { RAFT_LOG_LEVEL: "debug" },
    }];
    for (const input of inputs) {
      const { seen } = await runStart(
        ["--id=1"],
        { ...input, file: {} },
        (host) =>
          new Promise((resolve) => {
            const write = host.standardError.write.bind(host.standardError);
            host.standardError.write = (line) =>
              write(line).then(() => void (`${line}`.includes("SIGHUP") && resolve()));
            host.signal("SIGHUP");
          }),
      );
      assert.match(`${seen.at(-1)}`, /"logLevel":"debug"/);
    }
  });
});
