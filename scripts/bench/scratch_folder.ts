import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { exitOnSignal } from "./exit_on_signal.ts";

/** Creates a folder for all temporary files of this process and its children, until it exits. */
export function useScratchFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "raft-bench-"));
  // PostgreSQL may run as another user.
  chmodSync(folder, 0o711);
  process.env["TMPDIR"] = folder;
  exitOnSignal();
  process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
  return folder;
}
