/**
 * Measures SQL as an application sees it: through Drizzle, on three nodes with durable commits.
 *
 * Usage: bun scripts/bench/measure_drizzle.ts --package TARBALL [--binary dist/raft]
 *   [--older-package TARBALL] [--older BINARY] [--systems embedded,http,postgres] [--loads NAME,…]
 *   [--warm-up 5] [--rounds 20] [--seconds 0.5] [--in-flight 64] [--runtime PROGRAM]
 *
 * Systems:
 *   embedded   three applications, which each embed a node of --package (a file from npm pack)
 *   http       one application, and three nodes of --binary
 *   postgres   one application with a pool of node-postgres, a primary and two standbys
 * embedded-secret and http-secret are the same with a cluster secret, and so with TLS.
 * --older-package and --older add another release to "embedded" and to "http". The applications run
 * on Bun, unless --runtime names a Node executable.
 *
 * Loads (default: all). Those that start with "lone-" send one request at a time:
 *   read, lone-read                     one row by its primary key, on the leader
 *   join, lone-join                     20 rows from two tables
 *   insert, lone-insert                 one row
 *   follower-read, lone-follower-read   "read" on a follower
 *   lone-busy-read                      the same, beside 100 inserts per second
 *   lone-stale-read                     a stale read on a follower
 *   lone-lease-read                     a lease read on the leader
 * PostgreSQL runs every load on its primary, and confirms no read with a quorum.
 *
 * The systems alternate. Each pair of a system and a load takes warm-up + rounds × seconds. A ratio
 * is the median of the rounds' ratios. The total CPU time includes the application.
 *
 * The script installs Drizzle and its drivers with npm. It uses the PostgreSQL of the first
 * pg_config in PATH.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";
import {
  readChoices,
  readOptions,
  readPositive,
  readWholeNumber,
  refuse,
} from "../command_line.ts";
import { describeMachine } from "./machine.ts";
import { useScratchFolder } from "./scratch_folder.ts";
import {
  type DrizzleLoad,
  type DrizzleSystem,
  type Route,
  type Setup,
  startEmbedded,
  startNodePostgres,
  startOverHttp,
} from "./sql/drizzle_systems.ts";
import { installPrograms } from "./sql/install_programs.ts";
import { compareWarm } from "./sql/warm_rounds.ts";

const LOADS: Record<string, Route & Omit<DrizzleLoad, "inFlight" | "seconds">> = {
  "read": { query: "read" },
  "lone-read": { query: "read" },
  "lone-lease-read": { query: "read", consistency: "lease" },
  "follower-read": { query: "read", isAtFollower: true },
  "lone-follower-read": { query: "read", isAtFollower: true },
  "lone-stale-read": { query: "read", isAtFollower: true, consistency: "stale" },
  "join": { query: "join" },
  "lone-join": { query: "join" },
  "insert": { query: "insert" },
  "lone-insert": { query: "insert" },
  "lone-busy-read": { query: "read", isAtFollower: true, writesPerSecond: 100 },
};

const values = readOptions(import.meta.url, {
  "package": { type: "string" },
  "binary": { type: "string", default: "dist/raft" },
  "older-package": { type: "string" },
  "older": { type: "string" },
  "systems": { type: "string", default: "embedded,http,postgres" },
  "loads": { type: "string", default: Object.keys(LOADS).join() },
  "warm-up": { type: "string", default: "5" },
  "rounds": { type: "string", default: "20" },
  "seconds": { type: "string", default: "0.5" },
  "in-flight": { type: "string", default: "64" },
  "runtime": { type: "string", default: process.execPath },
});

type FileOption = "package" | "binary" | "older-package" | "older";
type Start = (setup: Setup) => Promise<DrizzleSystem>;

/** Returns the start of this release, and that of the older release if its option is set. */
function releasesOf(start: typeof startEmbedded, own: FileOption, older: FileOption): Start[] {
  return (values[older] === undefined ? [own] : [own, older]).map((option) => {
    const path = values[option] ?? "";
    if (existsSync(path)) return (setup) => start(setup, resolve(path));
    const command = own === "package" ? "npm pack" : "npm run build";
    refuse(`--${option}: expected a file from ${command}, not "${path}"`);
  });
}

function withSecret(starts: readonly Start[]): Start[] {
  return starts.map((start) => (setup) => start({ ...setup, isSecured: true }));
}

const embedded = (): Start[] => releasesOf(startEmbedded, "package", "older-package");
const http = (): Start[] => releasesOf(startOverHttp, "binary", "older");

const starts = readChoices<"systems", () => Start[]>(values, "systems", {
  "embedded": embedded,
  "embedded-secret": () => withSecret(embedded()),
  "http": http,
  "http-secret": () => withSecret(http()),
  "postgres": () => [startNodePostgres],
}).flatMap(([name, releases]) =>
  releases().map((start, at) => ({ name: at === 0 ? name : `older ${name}`, start }))
);
const loads = readChoices(values, "loads", LOADS);
const concurrency = readWholeNumber(values, "in-flight");
const schedule = {
  warmUpSeconds: readPositive(values, "warm-up"),
  seconds: readPositive(values, "seconds"),
  rounds: readWholeNumber(values, "rounds"),
};

const folder = useScratchFolder();
console.log(JSON.stringify(describeMachine()));
await installPrograms(folder);
const systems = new Map<string, DrizzleSystem>();
try {
  for (const { name, start } of starts) {
    const system = await start({ folder, runtime: values.runtime, concurrency, isSecured: false });
    systems.set(name, system);
    await system.run(null, {});
  }
  for (const [title, load] of loads) {
    const inFlight = title.startsWith("lone-") ? 1 : concurrency;
    const contenders = [...systems].map(([name, system]) => ({
      ...system,
      name,
      run: (seconds: number) => system.run({ ...load, inFlight, seconds }, load),
    }));
    await compareWarm(title, contenders, schedule);
  }
} finally {
  await Promise.all([...systems.values()].map((system) => system.stop()));
}
