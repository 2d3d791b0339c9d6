/**
 * Measures one part of a database's life while the application runs, and prints its row.
 *
 * @module
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { LoadProcess } from "../../load_process.ts";
import { printRow } from "../../print_row.ts";
import type { ApplicationOrder, ClientPlan, ClientReport } from "./application_main.ts";
import type { Servers } from "./servers.ts";
import type { UsageFigures } from "./usage.ts";

const SAMPLE_MS = 200;
/** The nodes have finished a step's background work if they write less than 1 MiB in this time. */
const QUIET_MS = 3_000;

const COLUMNS: Readonly<Record<string, string>> = {
  "s": "until the step's result; the other figures include the writes that the nodes finish later",
  "nodes CPU s": "all nodes, with their SQLite processes",
  "CLI CPU s": "the raft commands",
  "plain s": "the same work with sqlite3, or with cp and sync, on one file",
  "plain CPU s": "the CPU time of that work",
  "process MiB": "the peak resident memory of the largest process of any node",
  "CLI MiB": "the same for the raft commands",
  "disk MiB": "the peak size of the largest data directory",
  "written MiB": "the most that one node wrote to the disk",
  "elections": "the increase of the term",
  "failed": "the application's failed requests",
  "leader ms": "the longest read on the leader; if the step kills it, on another follower",
  "follower ms": "the longest read on a follower",
  "write ms": "the longest write",
  "write p99 ms": "the 99th percentile of the writes",
};

type ClientName = "leader" | "follower" | "writer";
type Reports = { readonly [name in ClientName]: ClientReport | null };
export type Clients = { readonly [name in ClientName]?: ClientPlan };

export interface Measurement {
  readonly title: string;
  readonly work: () => Promise<unknown>;
  /** The same work without a cluster. */
  readonly plain?: () => Promise<unknown>;
  readonly clients?: Clients;
  readonly killsLeader?: boolean;
  /** Allows writes to fail with QUEUE_TIMEOUT. */
  readonly isMigration?: boolean;
  /** The next measurement follows at once, without waiting for the nodes' background work. */
  readonly isContinued?: boolean;
}

interface Measured extends UsageFigures {
  readonly seconds: number;
  /** NaN without a writer. */
  readonly writeP99Ms: number;
}

export function printHeader(): void {
  for (const [title, meaning] of Object.entries(COLUMNS)) console.log(`${title}: ${meaning}`);
  console.log();
  printRow("", ...Object.keys(COLUMNS));
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1_000;
}

function waitMsOf(report: ClientReport | null, share: number): number | string {
  const sorted = report?.waitsMs.toSorted((a, b) => a - b) ?? [];
  return sorted[Math.ceil(share * sorted.length) - 1] ?? "-";
}

export class Meter {
  /** The unplanned elections and the unexpected failures of requests. */
  readonly problems: string[] = [];
  /** The numbers of the application's writes that the database must contain. */
  acknowledged: readonly number[] = [];
  readonly #servers: Servers;
  readonly #application: LoadProcess<ApplicationOrder>;

  constructor(servers: Servers, application: LoadProcess<ApplicationOrder>) {
    this.#servers = servers;
    this.#application = application;
  }

  async measure(measurement: Measurement): Promise<Measured> {
    const { title, plain, killsLeader } = measurement;
    const { usage } = this.#servers;
    const termBefore = this.#servers.running.length > 0 ? await this.#term() : null;
    usage.reset();
    const timer = setInterval(() => usage.sample(), SAMPLE_MS);
    const { seconds, reports } = await this.#run(measurement).finally(() => clearInterval(timer));
    const used = usage.sample();
    const elections = termBefore === null ? 0 : await this.#term() - termBefore;
    usage.reset();
    const plainCells = plain ? [await secondsOf(plain), usage.sample().commandSeconds] : ["-", "-"];
    const { leader, follower, writer } = reports;
    const failed = Object.values(reports).flatMap((report) => report?.errorCodes ?? []).length;
    printRow(
      title,
      ...[seconds, used.nodeSeconds, used.commandSeconds, ...plainCells],
      ...[used.processMiB, used.commandMiB, used.diskMiB, used.writtenMiB, elections, failed],
      ...[waitMsOf(leader, 1), waitMsOf(follower, 1), waitMsOf(writer, 1), waitMsOf(writer, 0.99)],
    );
    if (elections > (killsLeader ? 1 : 0)) this.problems.push(`${title}: an unplanned election`);
    this.#reportFailures(measurement, reports);
    this.acknowledged = this.acknowledged.concat(writer?.acknowledged ?? []);
    return { ...used, seconds, writeP99Ms: Number(waitMsOf(writer, 0.99)) };
  }

  async #term(): Promise<number> {
    return (await this.#servers.client.leader()).term;
  }

  async #run(measurement: Measurement): Promise<{ seconds: number; reports: Reports }> {
    const { work, clients = {}, isContinued } = measurement;
    const application = this.#application;
    const stop = async (name: ClientName): Promise<ClientReport | null> =>
      name in clients ? await application.request<ClientReport>({ stop: name }) : null;
    for (const [start, plan] of Object.entries(clients)) await application.request({ start, plan });
    const seconds = await secondsOf(work);
    const writer = await stop("writer");
    // The reads continue, because the background work can delay them.
    if (!isContinued) await this.#finishBackgroundWork();
    const reports = { leader: await stop("leader"), follower: await stop("follower"), writer };
    return { seconds, reports };
  }

  /** Keeps the snapshots and the page copies that follow a step out of the next step's figures. */
  async #finishBackgroundWork(): Promise<void> {
    const { usage } = this.#servers;
    await this.#servers.caughtUp();
    await this.#servers.until("the nodes to stop writing", async () => {
      const before = usage.totalWrittenMiB;
      await sleep(QUIET_MS);
      return usage.totalWrittenMiB - before < 1;
    });
  }

  #reportFailures({ title, isMigration }: Measurement, reports: Reports): void {
    for (const [name, report] of Object.entries(reports)) {
      for (const code of new Set(report?.errorCodes)) {
        const failure = `the client "${name}" received ${code}`;
        console.log(`  ${failure}`);
        const isAllowed = isMigration && name === "writer" && code === "QUEUE_TIMEOUT";
        if (!isAllowed) this.problems.push(`${title}: ${failure}`);
      }
    }
  }
}
