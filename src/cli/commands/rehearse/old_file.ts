/**
 * Finds the file with the old (currently deployed) state machine code for `raft rehearse`.
 *
 * A data directory records the path that its node was started with, exactly as it was typed. That
 * file may since have been deleted, or overwritten with another release, even the new one.
 * Comparing code with itself would always pass, so that case produces an error or a note.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";
import { codeDiffers, codeLabel } from "../../../server/node/cluster/code_warnings.ts";
import { declaredVersions } from "../../../core/state_machine/versioned_state_machine.ts";
import { readDirectoryIdentity } from "../../../server/inspection/directory_contents.ts";
import type { CommandContext } from "../../command.ts";
import { loadUserMachine, readMachinePath, type UserMachine } from "../start/user_machine.ts";

/** The path of the old code (null if unknown), and notes on how it was chosen. */
interface OldCode {
  readonly path: string | null;
  readonly notes: readonly string[];
}

interface Paths {
  readonly file: string;
  readonly old: string | undefined;
  readonly data: string | undefined;
}

const PASS_OLD = "pass the code that the nodes currently run as --old FILE";

/** Finds the file with the old code for a rehearsal, from `--old` or the data directory. */
export async function findOldCode(
  context: CommandContext,
  { file, old, data }: Paths,
): Promise<OldCode> {
  const { files } = context.host;
  const { code } = await loadUserMachine(context, file);
  const path = old ?? (data === undefined ? null : await readMachinePath(context, data));
  if (path === null) return { path, notes: [`To compare the old and new code, ${PASS_OLD}`] };
  if (old !== undefined && files.absolutePath(old) === files.absolutePath(file)) {
    throw new UsageError(`Cannot compare ${file} with itself`, {
      fix: [`${PASS_OLD}; to check out that release, run: git worktree add ../released TAG`],
    });
  }
  const started = `The node was started with ${path}`;
  if (old === undefined && await files.read(path).catch(() => null) === null) {
    return { path: null, notes: [`${started}, which cannot be read here: ${PASS_OLD}`] };
  }
  const machine = await loadUserMachine(context, path);
  const isSame = !codeDiffers(machine.code, code);
  if (isSame && old === undefined) {
    return { path: null, notes: [`${started}, which now contains the new code: ${PASS_OLD}`] };
  }
  const ran = data === undefined ? null : await lastCodeIfDifferent(context, data, machine);
  if (ran !== null) {
    return {
      path,
      notes: [`${path} differs from the code that the node ran (${ran}): ${PASS_OLD}`],
    };
  }
  if (old !== undefined) {
    return { path, notes: isSame ? [`${old} and ${file} have the same code: ${PASS_OLD}`] : [] };
  }
  const here = files.absolutePath(path) === path
    ? ""
    : ` (resolved to ${files.absolutePath(path)})`;
  return { path, notes: [`${started}${here}: if that file has changed since then, ${PASS_OLD}`] };
}

/**
 * Returns the name of the code that the node ran last, or null if it matches the given code. A data
 * directory records its code only if the state machine declares no versions.
 */
async function lastCodeIfDifferent(
  context: CommandContext,
  data: string,
  { stateMachine, code }: UserMachine,
): Promise<string | null> {
  const last = (await readDirectoryIdentity(await context.runtime(), data)).codes?.at(-1)?.code;
  const isKnown = last !== undefined && declaredVersions(stateMachine) === null;
  return isKnown && codeDiffers(last, code) ? codeLabel(last) : null;
}
