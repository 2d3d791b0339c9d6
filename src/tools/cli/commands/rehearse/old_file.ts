/**
 * The file with the code in force. A data directory notes the one that its node was started with,
 * as that was typed: by now it may be gone, or hold another release, even the new one. No code is
 * compared with itself without a word, for that would pass whatever it does.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import { isOther, nameOf } from "../../../../server/node/cluster/code_warnings.ts";
import { versionsOf } from "../../../../core/state_machine/versioned_state_machine.ts";
import { readOwner } from "../../../../core/storage/inspection/directory_contents.ts";
import type { CommandContext } from "../../command.ts";
import { loadUserMachine, notedMachine, type UserMachine } from "../start/user_machine.ts";

/** The file, if it is known, and what there is to say about that. */
interface OldFile {
  readonly path: string | null;
  readonly notes: readonly string[];
}

/** The new code, and the flags. */
interface Named {
  readonly file: string;
  readonly old: string | undefined;
  readonly data: string | undefined;
}

const NAME_IT = "pass the code that the nodes currently run as --old FILE";

export async function oldFile(
  context: CommandContext,
  { file, old, data }: Named,
): Promise<OldFile> {
  const { files } = context.host;
  const { code } = await loadUserMachine(context, file);
  const path = old ?? (data === undefined ? null : await notedMachine(context, data));
  if (path === null) return { path, notes: [`To compare the old and new code, ${NAME_IT}`] };
  if (old !== undefined && files.absolute(old) === files.absolute(file)) {
    throw new UsageError(`Cannot compare ${file} with itself`, {
      fix: [`${NAME_IT}; to check out that release, run: git worktree add ../released TAG`],
    });
  }
  const started = `The node was started with ${path}`;
  if (old === undefined && await files.read(path).catch(() => null) === null) {
    return { path: null, notes: [`${started}, which cannot be read here: ${NAME_IT}`] };
  }
  const machine = await loadUserMachine(context, path);
  const isAlike = !isOther(machine.code, code);
  if (isAlike && old === undefined) {
    return { path: null, notes: [`${started}, which now contains the new code: ${NAME_IT}`] };
  }
  const ran = data === undefined ? null : await otherCodeAt(context, data, machine);
  if (ran !== null) {
    return {
      path,
      notes: [`${path} differs from the code that the node ran (${ran}): ${NAME_IT}`],
    };
  }
  if (old !== undefined) {
    return { path, notes: isAlike ? [`${old} and ${file} have the same code: ${NAME_IT}`] : [] };
  }
  const here = files.absolute(path) === path ? "" : ` (resolved to ${files.absolute(path)})`;
  return { path, notes: [`${started}${here}: if that file has changed since then, ${NAME_IT}`] };
}

/** The name of the last code of a directory, if it is another: it notes that without versions. */
async function otherCodeAt(
  context: CommandContext,
  data: string,
  { stateMachine, code }: UserMachine,
): Promise<string | null> {
  const last = (await readOwner(await context.runtime(), data)).codes?.at(-1)?.code;
  const isKnown = last !== undefined && versionsOf(stateMachine) === null;
  return isKnown && isOther(last, code) ? nameOf(last) : null;
}
