/**
 * A guestbook on Drizzle, in three instances that each embed a node. It migrates under a lock, runs
 * a job once per period, fences the job's writes, and updates browsers through a watch.
 *
 * In a clone, run `npm run example`. In a project that has the library, run `npm install` in this
 * folder, and then `bun start.ts`, or `node start.ts`.
 *
 * Open two of the printed URLs, and write a message. Then end the leader's process with `kill -9`.
 * The other instances continue, and this program restarts the killed one.
 *
 * Options: --ports A,B,C  --nodes HOST:PORT,HOST:PORT,HOST:PORT  --data FOLDER  --period SECONDS
 */
import { type ChildProcess, spawn } from "node:child_process";
import process from "node:process";
import { setTimeout } from "node:timers";
import { fileURLToPath } from "node:url";

const RESTART_MS = 5_000;
const server = fileURLToPath(new URL("server.ts", import.meta.url));
const instances = new Map<number, ChildProcess>();
let isStopping = false;

function stop(): void {
  isStopping = true;
  for (const child of instances.values()) child.kill();
}

function start(id: number): void {
  if (isStopping) return;
  const args = [
    ...process.execArgv,
    server,
    ...process.argv.slice(2),
    "--id",
    `${id}`,
  ];
  const child = spawn(process.execPath, args, { stdio: "inherit" });
  instances.set(id, child);
  child.once("exit", (code) => {
    if (code !== null && code !== 0) {
      // A restart would not fix an error such as a port that is in use.
      process.exitCode = code;
      stop();
    } else if (!isStopping) {
      console.log(
        `instance ${id}: ended, and restarts in ${RESTART_MS / 1000} s`,
      );
      setTimeout(() => start(id), RESTART_MS);
    }
  });
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, stop);
console.log(
  "Starting three instances. Kill one to see a failover. Ctrl-C stops all of them.",
);
for (const id of [1, 2, 3]) start(id);
