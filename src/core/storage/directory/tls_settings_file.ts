/**
 * The file `tls_settings`, which records that the node of a data directory last ran with TLS. A
 * start without TLS would give every client full access, so such a directory refuses it.
 *
 * The file is a JSON array with the node's TLS flags, for the start commands that the CLI suggests.
 * TLS is required unless the array has `--tls-optional`, so an empty or damaged file requires it.
 *
 * The setting is not part of the identity file. It must survive the loss of that file, and older
 * releases drop unknown fields when they rewrite the identity.
 *
 * The file `tls_revoked` beside it is a copy of the revocation list. It exists only if the list has
 * an id.
 *
 * @module
 */
import { tlsRequiredFix } from "../storage_advice.ts";
import { DeniedError } from "../../../base/errors.ts";
import { readBytes } from "../../../base/runtime/read_bytes.ts";
import { FileError, type FileSystem } from "../../../base/runtime/runtime.ts";
import { TLS_OPTIONAL_FLAG, TLS_PLACEHOLDER } from "../../../base/advice/tls_advice.ts";
import { NoSpaceError } from "../storage_errors.ts";
import { checkFileAccess } from "./foreign_files.ts";
import { replaceFile } from "./replace_file.ts";

export const TLS_SETTINGS_FILE = "tls_settings";
export const TLS_REVOKED_FILE = "tls_revoked";

const TLS_SETTINGS_BYTES_MAX = 16 * 1024;

/** Returns the TLS flags of the last run, or none if it did not use TLS. */
export async function readTlsFlags(files: FileSystem, path: string): Promise<readonly string[]> {
  const file = await files.open(`${path}/${TLS_SETTINGS_FILE}`, "read").catch((error) => {
    if (error instanceof FileError && ["ENOENT", "ENOTDIR"].includes(error.code)) return null;
    throw error;
  });
  if (file === null) return [];
  const bytes = new Uint8Array(TLS_SETTINGS_BYTES_MAX);
  const count = await file.read(bytes, 0).finally(() => file.close());
  return parseFlags(new TextDecoder().decode(bytes.subarray(0, count))) ?? TLS_PLACEHOLDER;
}

function parseFlags(text: string): string[] | null {
  try {
    const flags: unknown = JSON.parse(text);
    const isValid = Array.isArray(flags) && flags.every((flag) => typeof flag === "string");
    return isValid && flags.length > 0 ? flags : null;
  } catch {
    return null;
  }
}

function requiresTls(flags: readonly string[]): boolean {
  return flags.length > 0 && !flags.includes(TLS_OPTIONAL_FLAG);
}

/** Throws a DeniedError if the directory last ran with required TLS. */
export async function checkPlaintextAllowed(files: FileSystem, path: string): Promise<void> {
  await checkFileAccess(files, path);
  const flags = await readTlsFlags(files, path);
  if (!requiresTls(flags)) return;
  throw new DeniedError(
    `Cannot start without TLS: the node in "${path}" last ran with required TLS, and would now ` +
      "accept clients without a certificate",
    { fix: tlsRequiredFix(`${path}/${TLS_SETTINGS_FILE}`, flags) },
  );
}

/** Durably records `flags`. Without flags, it deletes the file. The caller must hold the lock. */
export async function saveTlsFlags(
  files: FileSystem,
  path: string,
  flags: readonly string[],
): Promise<void> {
  const text = JSON.stringify(flags);
  const before = await readTlsFlags(files, path);
  if (text === JSON.stringify(before)) return;
  const name = TLS_SETTINGS_FILE;
  if (flags.length === 0) return await files.remove(`${path}/${name}`);
  try {
    await replaceFile(files, path, { name, bytes: new TextEncoder().encode(`${text}\n`) });
  } catch (error) {
    if (!(error instanceof NoSpaceError)) throw error;
    // A full disk must not prevent a start. An empty file needs no space, and also requires TLS.
    if (!requiresTls(flags) || requiresTls(before)) return;
    const file = await files.open(`${path}/${name}`, "write");
    await file.truncate(0).finally(() => file.close());
    await files.syncDirectory(path);
  }
}

/** Copies the settings to a quarantine folder, because a node can be started from that folder. */
export async function copyTlsFlags(files: FileSystem, from: string, to: string): Promise<void> {
  const flags = await readTlsFlags(files, from);
  if (flags.length > 0) await saveTlsFlags(files, to, flags);
}

/** Durably saves the ids as a revocation list. The caller must hold the lock. */
export async function saveRevokedIds(
  files: FileSystem,
  path: string,
  ids: ReadonlySet<string>,
): Promise<void> {
  const name = TLS_REVOKED_FILE;
  const saved = await readBytes(files, `${path}/${name}`).catch(() => null);
  if (ids.size === 0) {
    if (saved !== null) await files.remove(`${path}/${name}`);
    return;
  }
  const text = `${[...ids].join("\n")}\nend\n`;
  if (saved !== null && new TextDecoder().decode(saved) === text) return;
  await replaceFile(files, path, { name, bytes: new TextEncoder().encode(text) });
}
