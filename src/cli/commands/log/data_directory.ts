/**
 * Helpers for the offline commands, which read a data directory directly instead of contacting a
 * node.
 *
 * @module
 */
import { settings, text } from "../../flags/settings.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { MachineKind } from "../../../base/types.ts";
import { checkFileAccess } from "../../../core/storage/directory/foreign_files.ts";
import { BOOTSTRAP_FILE } from "../../../core/storage/directory/bootstrap_file.ts";
import { readDirectoryIdentity } from "../../../server/inspection/directory_contents.ts";
import { LogView } from "../../../server/inspection/log_view.ts";
import type { Problem } from "../../../core/storage/problem.ts";
import {
  type DirectoryReport,
  verifyDirectory,
  type VerifyOptions,
} from "../../../server/inspection/verify_directory.ts";
import { NO_DIRECTORY_FIX } from "../../../core/storage/storage_advice.ts";
import { isFileMissing } from "../../../core/storage/storage_errors.ts";
import { verifyPageFiles } from "../../../stores/sql/pages/verify_page_files.ts";
import { shellPath } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import type { JsonObject } from "../../format/json.ts";
import { withProgress } from "../../output/progress_bar.ts";

export const directoryText = text({
  placeholder: "DIR",
  summary: "The data directory of a running or stopped node",
});

export const directoryArgument = settings({ directory: directoryText });

/** Throws if `path` does not exist or is not the data directory of a node. */
export async function requireDirectory(runtime: Runtime, path: string): Promise<void> {
  const names = await runtime.files.readDirectory(path).catch((error) => {
    if (!isFileMissing(error)) throw error;
    throw new CommandFailure(`Cannot find the data directory "${path}"`, {
      exit: ExitCode.notFound,
      why: [error.message],
      fix: [NO_DIRECTORY_FIX],
      cause: error,
    });
  });
  // `readDirectoryIdentity` throws a suitable error if there is no identity file. A directory that has data can
  // be inspected without that file.
  const hasData = names.includes("log") || names.includes("hard_state");
  const isUninitialized = names.includes(BOOTSTRAP_FILE) && !names.includes("identity");
  if (!hasData || isUninitialized) await readDirectoryIdentity(runtime, path);
}

/** Like `requireDirectory`, but also checks the file permissions that a node needs. */
export async function requireUsableDirectory(runtime: Runtime, path: string): Promise<void> {
  await checkFileAccess(runtime.files, path);
  await requireDirectory(runtime, path);
}

/** Opens the log of a data directory, passes it to `read`, and closes it. */
export async function withLog<Result>(
  context: CommandContext,
  path: string,
  read: (view: LogView) => Promise<Result>,
): Promise<Result> {
  const runtime = await context.runtime();
  await requireDirectory(runtime, path);
  const view = await LogView.open(runtime, path).catch((error) => {
    if (!isFileMissing(error)) throw error;
    throw new CommandFailure(`Cannot find the log: the directory "${path}/log" does not exist`, {
      exit: ExitCode.badData,
      fix: [`check the data directory: raft log verify ${shellPath(path)}`],
      cause: error,
    });
  });
  return await read(view).finally(() => view.close());
}

export function problemFields(problem: Problem): JsonObject {
  const { segment, offset, index, lastIndex, kind, isHarmless, message } = problem;
  return { segment, offset, index, lastIndex, kind, isHarmless, message };
}

export function problemText({ segment, offset, index, lastIndex, message }: Problem): string {
  const range = index === undefined
    ? ""
    : lastIndex === undefined || lastIndex === index
    ? `, index ${index}`
    : `, indexes ${index} to ${lastIndex}`;
  return `${segment}, offset ${offset}${range}: ${message}`;
}

/**
 * Returns the word that labels a problem. Unreadable files and files in a newer format may be
 * intact, so they are not labeled "damage".
 */
export function problemLabel({ kind }: Problem): string {
  if (kind === "newer_format") return "newer";
  return kind === "unreadable" ? "unreadable" : "damage";
}

/** Verifies a data directory, with a progress bar, and returns the report. */
export async function readReport(
  context: CommandContext,
  directory: string,
  options: Pick<VerifyOptions, "isThorough">,
): Promise<DirectoryReport> {
  const runtime = await context.runtime();
  await requireDirectory(runtime, directory);
  return await withProgress(context, "reading", async (onProgress) => {
    const report = await verifyDirectory(runtime, directory, { ...options, onProgress });
    if (!options.isThorough || report.identity?.machineKind !== MachineKind.sql) return report;
    const problems = [...report.problems, ...await verifyPageFiles(runtime, directory)];
    return { ...report, problems };
  });
}
