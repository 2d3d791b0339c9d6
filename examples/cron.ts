/**
 * A node-cron task that several processes schedule, but only one process runs each time. If that
 * process dies during the run, another process repeats the run. The task must therefore be
 * idempotent.
 *
 * Usage: npm install node-cron; node cron.ts 127.0.0.1:7238
 *
 * First start a cluster with `npx raft start --id 1 --bootstrap`. Then run this program in several
 * terminals.
 */
import process from "node:process";
import cron, { type RunCoordinator } from "node-cron";
import { KeyValueClient, RaftClient, runOnce } from "raft";

const [endpoints = "127.0.0.1:7238", schedule = "*/5 * * * * *"] = process.argv.slice(2);
const timeoutMs = Number(process.env["TIMEOUT_MS"] ?? 5_000);
const store = new KeyValueClient(new RaftClient({ endpoints: endpoints.split(","), timeoutMs }));

/**
 * For each run in progress in this process, by key: the callback that marks the run as complete.
 */
const ends = new Map<string, () => void>();

const coordinator: RunCoordinator = {
  // The key contains the task name and the scheduled time, so each run has its own key. A long
  // `withinMs` therefore does not suppress the next run.
  shouldRun: (key, withinMs) =>
    new Promise((resolve, reject) => {
      const job = (): Promise<void> => {
        resolve(true);
        return new Promise((end) => ends.set(key, end));
      };
      runOnce(store, `cron/${key}`, { withinMs }, job).then(() => resolve(false), reject);
    }),
  onComplete: (key) => {
    ends.get(key)?.();
    ends.delete(key);
  },
};

cron.setRunCoordinator(coordinator);
cron.schedule(schedule, ({ date }) => console.log(`report for ${date.toISOString()}`), {
  name: "report",
  distributed: true,
  distributedLease: 60 * 60 * 1000,
});
console.log("waiting for the next scheduled run");
