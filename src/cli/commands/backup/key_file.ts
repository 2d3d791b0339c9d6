/**
 * Reads the file that `--backup-key` names, and checks where it is stored. Neither its owner nor
 * its mode is checked, because Kubernetes and systemd choose them.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { decodeText } from "../../../base/text/decode_text.ts";
import { parentDirectory } from "../../../base/runtime/file_path.ts";
import type { UserFiles } from "../../../base/runtime/process.ts";
import { UsageError } from "../../../base/usage_error.ts";
import type { CommandContext } from "../../command.ts";
import { misspelledKeyVariable } from "../../settings/variable_warnings.ts";

/** Enough for hundreds of keys. A larger file is not a key file, and might not fit in memory. */
const KEY_FILE_BYTES_MAX = 1_048_576;

/**
 * Returns a function that reads the backup key file, or undefined if no key is set. It reads
 * nothing yet, because most starts need no key.
 */
export function keyFileReader(
  { files, environment }: CommandContext["host"],
  path: string | undefined,
): (() => Promise<string>) | undefined {
  if (path === undefined) {
    const mistake = keyVariableMistake(environment);
    return mistake === null ? undefined : () => Promise.reject(new Error(mistake));
  }
  let fromPipe: Promise<string> | undefined;
  return async () => {
    const canReread = fromPipe === undefined && !await files.isStream(path);
    return await (canReread ? readKeyFile(files, path) : fromPipe ??= readKeyFile(files, path));
  };
}

/** Other empty or unknown variables are ignored. Here, that would silently disable encryption. */
function keyVariableMistake(environment: CommandContext["host"]["environment"]): string | null {
  if (environment["RAFT_BACKUP_KEY"]?.trim() === "") return "RAFT_BACKUP_KEY is empty";
  const name = misspelledKeyVariable(environment);
  if (name === undefined) return null;
  return `${name} is not a known setting: rename it to RAFT_BACKUP_KEY, or unset it`;
}

async function readKeyFile(files: UserFiles, path: string): Promise<string> {
  const chunks: Uint8Array[] = [];
  let totalBytes = 0;
  for await (const chunk of files.chunks(path)) {
    totalBytes += chunk.length;
    if (totalBytes > KEY_FILE_BYTES_MAX) throw new Error(`"${path}" is too large`);
    chunks.push(chunk);
  }
  return decodeText(joinBytes(chunks), `"${path}"`);
}

const DIRECTORY_RISKS = {
  destination: ["the backup destination", "whoever can read the backups could decrypt them"],
  data: ["the data directory", "the key would be lost together with the data"],
} as const;

/** Throws if the backup key file is inside the directory `path`. */
export async function refuseKeyInside(
  files: UserFiles,
  keyPath: string | undefined,
  { path, role }: { readonly path: string; readonly role: keyof typeof DIRECTORY_RISKS },
): Promise<void> {
  if (keyPath === undefined) return;
  const isInside = isBelow(files.absolutePath(keyPath), files.absolutePath(path)) ||
    isBelow(await files.realPath(keyPath), await files.realPath(path));
  if (!isInside) return;
  const [name, risk] = DIRECTORY_RISKS[role];
  throw new UsageError(`Cannot use the key file "${keyPath}": it is inside ${name}`, {
    why: [risk],
    fix: ["move the key file to another directory, such as /etc/raft"],
  });
}

function isBelow(path: string, directory: string): boolean {
  // `parentDirectory` gives both paths the same separators.
  const wanted = parentDirectory(`${directory}/file`);
  for (let child = path;; child = parentDirectory(child)) {
    const parent = parentDirectory(child);
    if (parent === wanted) return true;
    if (parent === child) return false;
  }
}
