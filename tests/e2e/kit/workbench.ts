import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { OwnProcess } from "./own_process.ts";
import { cleanEnvironment, raftCommand } from "./run_raft.ts";
import { overrideFlags } from "../../kit/override_flags.ts";

/** A temporary folder in which a test starts nodes with arbitrary arguments. */
export class Workbench {
  readonly folder = mkdtempSync(join(tmpdir(), "raft-e2e-"));
  readonly #processes: OwnProcess[] = [];

  path(name: string): string {
    return join(this.folder, name);
  }

  /** Runs `raft start` in the folder, with its log in `NAME.log`. */
  start(
    name: string,
    args: readonly string[],
    variables: Readonly<Record<string, string>> = {},
  ): OwnProcess {
    const process = new OwnProcess({
      command: [...raftCommand, "start", ...overrideFlags(["--log-format", "text", ...args])],
      logPath: this.path(`${name}.log`),
      environment: { ...cleanEnvironment(), ...variables },
      folder: this.folder,
    });
    this.#processes.push(process);
    return process;
  }

  log(name: string): string {
    const path = this.path(`${name}.log`);
    return existsSync(path) ? readFileSync(path, "utf8") : "";
  }

  async dispose(): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.kill()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
