/** Tests what new users typically type in a terminal or a cron job. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { catalogue } from "../../src/cli/catalogue.ts";
import { findHomePaths } from "../../src/cli/settings/home_paths.ts";
import { resolveFields } from "../../src/cli/settings/resolve_settings.ts";
import { parseAddressList, parsePeers } from "../../src/base/text/parse_address.ts";
import { settings, text } from "../../src/cli/flags/settings.ts";
import { parseDuration } from "../../src/base/text/units.ts";
import { UsageError } from "../../src/base/usage_error.ts";
import { detectRuntime } from "../../src/adapters/detect.ts";
import { FakeHost } from "./fake_host.ts";
import { LineWorld } from "./line_world.ts";
import { runLine } from "./run_line.ts";

async function formed(): Promise<LineWorld> {
  const world = await LineWorld.withLeader(1, { nodeCount: 1 });
  return world;
}

describe("the -q (quiet) flag", () => {
  it("suppresses confirmations but prints requested data", async () => {
    const world = await formed();
    const printed: readonly (readonly [string, RegExp])[] = [
      ["put a 1", /^$/],
      ["put a 2 --previous", /was 1 /],
      ["put a 3 --field revision", /^\d+\n$/],
      ["put a 4 --json", /^\{"key":"a"/],
      ["get a", /^4$/],
      ["incr a", /^5\n$/],
      ["ls", /^a\n$/],
      ["del --prefix a --dry-run", /^would delete 1 key\n$/],
      ["del --prefix a", /^$/],
      ["lease grant 1m", /^\d+\n$/],
      ["quota set 1GiB", /^$/],
      ["wait healthy", /^$/],
      ["health", /^healthy/],
      ["snapshot save backup", /^$/],
    ];
    for (const [line, output] of printed) {
      const ran = await world.run(`${line} -q`);
      assert.deepEqual([ran.exit, ran.errors], [0, ""], line);
      assert.match(ran.output, output, line);
    }
  });

  it("prints only the read results of a transaction", async () => {
    const host = new FakeHost();
    host.standardInput.bytes = new TextEncoder().encode("then put a 1\nthen get a\nthen del b\n");
    assert.equal((await runLine("txn -q", { host })).output, "a = 1\n");
  });
});

describe("a prefix used as a key", () => {
  it("makes del, get and watch print a hint with the command that operates on all keys with that prefix", async () => {
    const world = await formed();
    for (const key of ["app/url", "job10", "both/", "both/x"]) await world.run(`put ${key} 1`);
    const said: readonly (readonly [string, RegExp])[] = [
      ["del app/", /but "app\/url" exists; .*: raft del --dry-run --prefix app\/ -e \S+\n$/],
      ["del app", /raft del --dry-run --prefix app -e \S+\n$/],
      ["get app/", /raft ls --values app\/ -e \S+\n/],
      ["watch app/ -t 1s", /raft watch --prefix app\/ -e \S+\n$/],
      ["watch new/ -t 1s", /key "new\/" not found; .*: raft watch --prefix new\/ -e \S+\n$/],
      ...["del job1", "del none/", "del app/ -q", "watch new -t 1s", "watch both/ -t 1s"]
        .map((line) => [line, /^$/] as const),
    ];
    for (const [line, errors] of said) assert.match((await world.run(line)).errors, errors, line);
    assert.equal((await world.run("get app/url")).output, "1");
  });
});

describe("lenient parsing", () => {
  it("accepts compound durations and spelled-out units", () => {
    const meant = { "1h30m": 5_400e3, "5min": 300e3, "2 hours": 7_200e3, "1m 0.5s": 60_500 };
    for (const [word, ms] of Object.entries(meant)) assert.equal(parseDuration(word), ms, word);
    for (const word of ["1h30", "30m1h", "1m1m", "5M", "1month", "1h-5m", "h", "1.2.3s"]) {
      assert.throws(() => parseDuration(word), UsageError, word);
    }
    assert.throws(() => parseDuration("1h30m", { max: 60_000 }), /"1h30m"/);
  });

  it("accepts addresses without a port", () => {
    const meant = ["localhost:7238", "10.0.0.1:7238", "[::1]:7238", "b:1"];
    assert.deepEqual(parseAddressList("localhost,10.0.0.1,[::1],b:1"), meant);
    assert.deepEqual(parsePeers("1=a,2=b:1").map(({ address }) => address), ["a:7238", "b:1"]);
    for (const word of ["7238", "10.0.0", "::1", "a:", "http://a", "a b"]) {
      assert.throws(() => parseAddressList(word), UsageError, word);
    }
  });

  it('accepts command aliases, but treats "lock list" as a lock named list', async () => {
    const { cluster } = await runLine("set a 1");
    assert.equal((await runLine("list", { cluster })).output, "a\n");
    assert.match((await runLine("rm a", { cluster })).output, /^deleted 1 key/);
    assert.match((await runLine("member list")).output, /^ID /);
    assert.match((await runLine("member rm 3")).output, /node 3 .* is no longer a member/);
    const world = await formed();
    world.start("lock list -- work");
    await world.until(() => world.programs.length === 1, { what: "a lock of that name" });
  });
});

describe("raft help", () => {
  it("lists the common commands, and every command with help all", async () => {
    const listed = async (...words: string[]): Promise<string[]> => {
      const { output } = await runLine(["help", ...words]);
      return catalogue.map(({ name }) => name).filter((name) => output.includes(`\n  ${name}  `));
    };
    const common = await listed();
    assert.ok(common.includes("put") && common.length < catalogue.length, common.join());
    assert.match((await runLine([])).output, /raft help all/);
    assert.equal((await listed("all")).length, catalogue.length);
  });
});

describe("raft snapshot save DIR", () => {
  it("saves a file in the directory, but does not create the directory", async () => {
    const world = await formed();
    const machine = world.world.addMachine("desk");
    const type = (line: string) => world.outcome(world.start(line, machine));
    const missing = await type("snapshot save /backups/");
    assert.deepEqual([missing.exit, /mkdir -p \/backups\//.test(missing.errors)], [3, true]);
    await world.outcomeOf(machine.boot().files.makeDirectory("/backups"));
    machine.crash("kill");
    const { output } = await type("snapshot save /backups/ --field file");
    assert.deepEqual([output], machine.disk.list("/backups").map((name) => `/backups/${name}\n`));
    assert.match(output, /raft-[\d-]+T\d{6}Z\.snapshot/);
  });

  it("`raft learn` does not suggest --overwrite if it is given a directory", async () => {
    const { exit, errors } = await runLine(["learn", tmpdir()]);
    assert.deepEqual([exit, /is a directory/.test(errors), /--overwrite/.test(errors)], [
      10,
      true,
      false,
    ]);
  });
});

describe("a path that begins with ~", () => {
  const folder = mkdtempSync(join(tmpdir(), "raft-home-"));
  after(() => rmSync(folder, { recursive: true, force: true }));

  it("expands to the home directory, also in a config file or a variable", async () => {
    const host = new FakeHost();
    host.environment = { HOME: "/users/ann", RAFT_TLS_DIR: "~/no such/tls" };
    host.files.set("node.json", '{"data":"~/no such/data"}');
    const { output, errors } = await runLine("config show --config node.json", { host });
    assert.match(output, /\/users\/ann\/no such\/data/);
    assert.match(output, /\/users\/ann\/no such\/tls/);
    assert.equal(errors, "");
  });

  it("is not expanded, with a warning, if a folder named ~ holds node data", async () => {
    const { files } = await detectRuntime();
    const here = {
      size: (path: string) => files.size(join(folder, path)),
      readDirectory: (path: string) => files.readDirectory(join(folder, path)),
    };
    const group = settings({ data: text({ placeholder: "DIR", summary: "" }) });
    const fields = resolveFields(group, { flags: { data: "~/x" }, environment: {}, file: null });
    const meaning = async (home: string) => {
      const warnings: string[] = [];
      const warn = (line: string): void => void warnings.push(line);
      return [
        (await findHomePaths(fields, { files: here, home, warn })).get("data"),
        warnings.length,
      ];
    };
    mkdirSync(join(folder, "~/x"), { recursive: true });
    writeFileSync(join(folder, "~/x/lock.1"), "");
    assert.deepEqual([await meaning("/ann/"), await meaning("")], [["/ann/x", 0], [undefined, 1]]);
    writeFileSync(join(folder, "~/x/identity"), "");
    assert.deepEqual(await meaning("/ann"), [undefined, 1]);
  });
});
