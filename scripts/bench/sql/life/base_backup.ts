/**
 * Measures pg_basebackup on one PostgreSQL server that has pgbench's rows.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { findFreePorts } from "../../../../tests/e2e/kit/free_ports.ts";
import { OwnProcess } from "../../../../tests/e2e/kit/own_process.ts";
import { printRow } from "../../print_row.ts";
import { childProcessorSeconds, exitedChildrenSeconds } from "../../processes.ts";
import { postgresTools, retry } from "../sql_systems.ts";

/** The size of pgbench's tables, without indexes, for each unit of `--scale`. */
const MIB_PER_SCALE = 12.8;

export async function measureBaseBackup(parent: string, mebibytes: number): Promise<void> {
  const folder = mkdtempSync(join(parent, "postgres"));
  chmodSync(folder, 0o1777);
  const tool = await postgresTools();
  const run = (name: string, ...args: string[]): unknown => {
    const [program, ...rest] = [...tool(name), ...args];
    return execFileSync(program!, rest, { stdio: "pipe", cwd: folder });
  };
  const [port] = await findFreePorts(1);
  const connection = `host=127.0.0.1 port=${port} user=postgres`;
  const data = ["-D", join(folder, "data")];
  run("initdb", ...data, "-U", "postgres", "--no-locale");
  const listen = ["-h", "127.0.0.1", "-p", `${port}`, "-k", ""];
  const server = new OwnProcess({ command: [...tool("postgres"), ...data, ...listen] });
  try {
    await retry("PostgreSQL to start", async () => run("pg_isready", "-d", connection));
    const scale = Math.ceil(mebibytes / MIB_PER_SCALE);
    run("pgbench", "--initialize", "--init-steps=tgv", `--scale=${scale}`, connection);
    run("psql", "-X", connection, "-c", "CHECKPOINT");
    const cpuSeconds = (): number =>
      childProcessorSeconds(server.pid) + exitedChildrenSeconds(process.pid);
    const [startMs, cpuBefore] = [performance.now(), cpuSeconds()];
    run("pg_basebackup", "-D", join(folder, "backup"), "-d", connection, "-c", "fast");
    const seconds = (performance.now() - startMs) / 1_000;
    printRow("pg_basebackup and its server, unverified", seconds, cpuSeconds() - cpuBefore);
  } finally {
    // SIGKILL would leak the server's shared memory.
    if (server.isRunning) process.kill(server.pid, "SIGQUIT");
    await server.ended;
    rmSync(folder, { recursive: true, maxRetries: 3 });
  }
}
