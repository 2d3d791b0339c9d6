import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const repositoryRoot = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

export const toolsPath = join(repositoryRoot, "node_modules", ".bin");

export const binaryPath = join(repositoryRoot, "dist", "raft");

/** Runs loads that `raft bench` cannot. Uses Bun, because HTTP/2 costs twice as much on Node. */
export const loadProgram: readonly string[] = [
  join(toolsPath, "bun"),
  join(repositoryRoot, "scripts", "bench", "against", "load_main.ts"),
];

/** The command that runs the pause probe. */
export const probeProgram: readonly string[] = [
  join(toolsPath, "bun"),
  join(repositoryRoot, "scripts", "bench", "pause_probe_main.ts"),
];
