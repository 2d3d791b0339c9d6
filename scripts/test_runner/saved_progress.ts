/**
 * Lets `npm run test:long` continue in a later call. Each part that passes leaves a file with its
 * result, and a later call on the same commit and round does not run that part again.
 *
 * @module
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runGit } from "./slice.ts";
import type { Stage, StageResult } from "./stage.ts";

/**
 * Returns the folder for the results of this commit and round. Returns null if no commit identifies
 * the code, because files have uncommitted changes or there is no Git repository.
 */
export function findProgressFolder(root: string, round: number): string | null {
  const commit = runGit(root, "rev-parse", "HEAD");
  if (commit === null || runGit(root, "status", "--porcelain") !== "") return null;
  return join(root, "tmp", "test_long", `${commit}-round-${round}`);
}

/** Returns a stage that saves its passed parts in `folder`, and skips the parts saved there. */
export function withSavedProgress(stage: Stage, folder: string): Stage {
  return {
    ...stage,
    parts: (context) =>
      stage.parts(context).map((part, at) => async () => {
        const file = join(folder, `${stage.name}_${at}`);
        if (existsSync(file)) return JSON.parse(readFileSync(file, "utf8"));
        const result = await part();
        if (result.failed > 0) return result;
        const saved: StageResult = { ...result, output: "", cases: [] };
        mkdirSync(folder, { recursive: true });
        // An interruption must not leave half of a file.
        writeFileSync(`${file}.new`, JSON.stringify(saved));
        renameSync(`${file}.new`, file);
        return result;
      }),
  };
}
