/**
 * Follows a large SQL database from its import to its restore, on three nodes.
 *
 * @module
 */
import { statfsSync } from "node:fs";
import process from "node:process";
import { refuse } from "../../../command_line.ts";
import { LoadProcess } from "../../load_process.ts";
import type { ApplicationOrder } from "./application_main.ts";
import { CREATE_INDEX, creationOf, DROP_COLUMN, REBUILD } from "./documents.ts";
import { Meter, printHeader } from "./meter.ts";
import { Servers } from "./servers.ts";
import { type LifeSettings, Steps } from "./steps.ts";

/** The steps always run in this order. */
const STEPS: Readonly<Record<string, (steps: Steps) => Promise<void>>> = {
  "import": (steps) => steps.import({ killsLeader: false }),
  "import-crash": (steps) => steps.import({ killsLeader: true }),
  "index": (steps) => steps.migrate("CREATE INDEX", [CREATE_INDEX]),
  "trickle": (steps) => steps.trickle(),
  "backfill": (steps) => steps.backfill(),
  "drop-column": (steps) => steps.migrate("DROP COLUMN", [DROP_COLUMN]),
  "rebuild": (steps) => steps.migrate("rebuild", REBUILD),
  "rebuild-pause": (steps) => steps.rebuildWithPause(),
  "crash": (steps) => steps.crash(),
  "new-server": (steps) => steps.newServer(),
  "backup": (steps) => steps.backup(),
  "restore": (steps) => steps.restore(),
};

/** Adds the steps that the named ones need. */
function planSteps(names: readonly string[]): string[] {
  const all = Object.keys(STEPS);
  const unknown = names.find((name) => !all.includes(name));
  if (unknown !== undefined) refuse(`--steps: expected ${all}, not "${unknown}"`);
  const planned = new Set(["import", ...names]);
  if (planned.has("import-crash")) planned.delete("import");
  if (planned.has("restore")) planned.add("backup");
  return all.filter((name) => planned.has(name));
}

/** Estimates the peak disk use, as a multiple of the database's size. */
function copiesNeeded(plan: readonly string[]): number {
  // A node has a log, a journal, a database and a snapshot. The plain file has one copy.
  const isOnlyImported = plan.every((name) => /^(import|index|trickle|crash)/.test(name));
  if (isOnlyImported) return 3 * 4 + 2;
  // A rebuild doubles the size of each database file, snapshot and backup.
  return plan.some((name) => name.startsWith("rebuild")) ? 3 * 9 + 6 : 3 * 7 + 3;
}

function refuseIfDiskIsSmall({ folder, mebibytes }: LifeSettings, plan: readonly string[]): void {
  const { bavail, bsize } = statfsSync(folder);
  const reserveMiB = 1_024;
  const copies = copiesNeeded(plan);
  const most = Math.max(0, Math.floor((bavail * bsize / 2 ** 20 - reserveMiB) / copies));
  if (mebibytes <= most) return;
  refuse(
    `--data: these steps need ${copies} times the database's size, so the disk holds at most ` +
      `--data ${most}. Choose fewer --steps, or set TMPDIR to a larger disk`,
  );
}

export async function measureLife(
  binary: string,
  names: readonly string[],
  settings: LifeSettings,
): Promise<void> {
  const plan = planSteps(names);
  refuseIfDiskIsSmall(settings, plan);
  const main = new URL("application_main.ts", import.meta.url);
  const application = await LoadProcess.start<ApplicationOrder>(main);
  const servers = new Servers(binary, settings.folder);
  const meter = new Meter(servers, application);
  const steps = new Steps(servers, meter, settings);
  try {
    await steps.sqlite3([...creationOf(steps.rowCount), "PRAGMA journal_mode=wal"]);
    const nodes = [await servers.create(), await servers.create(), await servers.create()];
    const peers = nodes.map(({ id, address }) => `${id}=${address}`).join();
    for (const node of nodes) servers.start(node, ["--peers", peers]);
    await servers.threeHealthyVoters();
    printHeader();
    for (const name of plan) await STEPS[name]!(steps);
    await steps.check();
    console.log(`All ${steps.rowCount} rows and ${meter.acknowledged.length} writes are correct.`);
    for (const { id } of servers.withDamage) meter.problems.push(`Node ${id} has reported damage`);
    if (meter.problems.length > 0) {
      servers.showLogs();
      console.error(meter.problems.join("\n"));
      process.exitCode = 1;
    }
  } catch (error) {
    servers.showLogs();
    throw error;
  } finally {
    await application.stop();
    await servers.destroy(servers.running);
  }
}
