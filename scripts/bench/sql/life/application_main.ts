/**
 * The application that runs beside each step of a database's life. It has its own process, so that
 * the benchmark's sampling does not delay its requests. It responds to each message.
 *
 * @module
 */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { type HttpApi, runBatch } from "./run_batch.ts";

/** One client, which sends one request at a time. */
export interface ClientPlan {
  readonly api: HttpApi;
  /** `:number` is replaced by a number that no other request has. */
  readonly sql: string;
  readonly perSecond: number;
}

export interface ClientReport {
  readonly waitsMs: number[];
  /** The `:number` of each successful request. */
  readonly acknowledged: number[];
  readonly errorCodes: string[];
}

/** A stop waits for the request in flight. Its response is the client's report. */
export type ApplicationOrder =
  | { readonly start: string; readonly plan: ClientPlan }
  | { readonly stop: string };

let lastNumber = 0;

async function runClient(plan: ClientPlan, stopped: AbortSignal): Promise<ClientReport> {
  const report: ClientReport = { waitsMs: [], acknowledged: [], errorCodes: [] };
  while (!stopped.aborted) {
    const number = ++lastNumber;
    const startMs = performance.now();
    await runBatch(plan.api, [plan.sql.replace(":number", `${number}`)]).then(
      () => report.acknowledged.push(number),
      (error) => report.errorCodes.push(error.code ?? error.message),
    );
    const waitMs = performance.now() - startMs;
    report.waitsMs.push(waitMs);
    await sleep(Math.max(0, 1_000 / plan.perSecond - waitMs));
  }
  return report;
}

const clients = new Map<string, { stop: AbortController; report: Promise<ClientReport> }>();

process.on("disconnect", () => process.exit(0));
process.on("message", async (order: ApplicationOrder) => {
  if ("start" in order) {
    const stop = new AbortController();
    clients.set(order.start, { stop, report: runClient(order.plan, stop.signal) });
    process.send!("started");
  } else {
    const { stop, report } = clients.get(order.stop)!;
    stop.abort();
    process.send!(await report);
  }
});
process.send!("ready");
