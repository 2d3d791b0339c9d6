/**
 * Writes the revocation lists of a CA's directory and of the TLS directories below it. A list keeps
 * the entries that it got from another CA's directory.
 *
 * @module
 */
import { TLS_FILE_BYTES_MAX } from "../../../base/limits.ts";
import { nextTurn, sleep } from "../../../base/runtime/next_turn.ts";
import type { UserFiles } from "../../../base/runtime/process.ts";
import {
  FileError,
  type FileLock,
  LockedError,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
import { readPem } from "../../../wire/security/pem_file.ts";
import {
  LIST_END,
  readRevocationList,
  REVOKED_FILE,
} from "../../../wire/security/revocation_list.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { parseCertificates } from "../../../server/x509/certificate.ts";
import { findChain } from "./certificate_chain.ts";
import type { RevokedCredential } from "./revoked_credential.ts";

/** Maps each id to its comment. */
export type Revocations = ReadonlyMap<string, string>;

const HEADER = "# Revoked certificates and tokens. Add entries with: raft tls revoke";

const LOCK_RETRY_MS = 50;

export async function readIfExists(files: UserFiles, path: string): Promise<Uint8Array | null> {
  try {
    return await files.read(path);
  } catch (error) {
    if (error instanceof FileError && error.code === "ENOENT") return null;
    throw error;
  }
}

/** Returns no entries if the directory has no list. */
export async function readRevocations(files: UserFiles, directory: string): Promise<Revocations> {
  const path = `${directory}/${REVOKED_FILE}`;
  const content = await readIfExists(files, path);
  return content === null ? new Map() : readRevocationList(content, path);
}

/** Returns the text of a list with the entries of both, or null if `added` has no new entry. */
export function mergedListText(before: Revocations, added: Revocations): string | null {
  const entries = [...before, ...[...added].filter(([id]) => !before.has(id))];
  if (entries.length === before.size) return null;
  const text = listText(entries);
  if (new TextEncoder().encode(text).length <= TLS_FILE_BYTES_MAX) return text;
  throw new CommandFailure(`The revocation list would exceed ${TLS_FILE_BYTES_MAX} bytes`, {
    exit: ExitCode.refused,
    fix: [`delete the lines of expired certificates and tokens from each ${REVOKED_FILE}`],
  });
}

function listText(entries: readonly (readonly [id: string, comment: string])[]): string {
  const lines = entries.map(([id, comment]) => comment === "" ? id : `${id} # ${comment}`);
  return [HEADER, ...lines, LIST_END, ""].join("\n");
}

export interface ChangedFiles {
  /** True if the list of the CA has changed. */
  readonly isNew: boolean;
  readonly written: readonly string[];
}

/** Adds an id to the revocation lists of the CA and of the holders' directories. */
export function addToFiles(
  context: CommandContext,
  ca: string,
  { id, comment }: { readonly id: string; readonly comment: string },
): Promise<ChangedFiles> {
  return rewriteLists(
    context,
    ca,
    (list, ofCa) => mergedListText(list, ofCa.has(id) ? ofCa : new Map([...ofCa, [id, comment]])),
  );
}

/** Removes ids from the revocation lists of the CA and of the holders' directories. */
export function removeFromFiles(
  context: CommandContext,
  ca: string,
  ids: readonly string[],
): Promise<ChangedFiles> {
  return rewriteLists(context, ca, (list) => {
    const kept = [...list].filter(([id]) => !ids.includes(id));
    return kept.length === list.size ? null : listText(kept);
  });
}

/** `newText` returns null for a list that stays as it is. */
async function rewriteLists(
  context: CommandContext,
  ca: string,
  newText: (list: Revocations, ofCa: Revocations) => string | null,
): Promise<ChangedFiles> {
  const { files } = context.host;
  const directories = [ca, ...await holderDirectories(await context.runtime(), ca)];
  const lock = await lockRevocationList(context, ca);
  try {
    // Read all lists first, so that nothing is changed if one of them is damaged.
    const lists = await Promise.all(directories.map((one) => readRevocations(files, one)));
    const texts = lists.map((list) => newText(list, lists[0]!));
    const written: string[] = [];
    for (const [position, text] of texts.entries()) {
      if (text === null) continue;
      written.push(`${directories[position]}/${REVOKED_FILE}`);
      await files.replace(written.at(-1)!, text);
    }
    return { isNew: texts[0] !== null, written };
  } finally {
    await lock.release();
  }
}

/** True if `ca` is the directory of a CA, or has certificates below it. */
export async function keepsRevocations(runtime: Runtime, ca: string): Promise<boolean> {
  const names = await runtime.files.readDirectory(ca).catch((): string[] => []);
  if (names.includes("ca.key") || names.includes(REVOKED_FILE)) return true;
  return names.length > 0 && (await holderDirectories(runtime, ca)).length > 0;
}

/** Returns the subdirectories that hold the certificate of a node or a client. */
async function holderDirectories({ files }: Runtime, ca: string): Promise<string[]> {
  const names = await files.readDirectory(ca).catch((cause) => {
    if (!(cause instanceof FileError) || !["ENOENT", "ENOTDIR"].includes(cause.code)) throw cause;
    throw new CommandFailure(`Cannot find the directory "${ca}"`, {
      exit: ExitCode.notFound,
      fix: [`pass the directory of the CA, which contains ${REVOKED_FILE}: --ca DIR`],
      cause,
    });
  });
  const found: string[] = [];
  for (const name of names) {
    const inside = await files.readDirectory(`${ca}/${name}`).catch((): string[] => []);
    if (inside.includes("node.crt") || inside.includes("client.crt")) found.push(`${ca}/${name}`);
  }
  return found;
}

/**
 * Without the lock, one of two concurrent commands would overwrite the other's entry. The wait has
 * no limit, because the holder may be on a slow disk, and the lock ends with its process.
 */
async function lockRevocationList(context: CommandContext, ca: string): Promise<FileLock> {
  const { files, clock } = await context.runtime();
  for (;;) {
    context.signal.throwIfAborted();
    try {
      return await files.lock(`${ca}/.revoked.lock`);
    } catch (error) {
      // A lock that cannot be tested would outlast its process.
      if (!(error instanceof LockedError) || error.untestedFile !== undefined) throw error;
      context.reportWaiting("the revocation list", "another raft tls revoke is writing it");
    }
    await sleep(clock, LOCK_RETRY_MS);
    // Node handles no I/O while timers are due, so waiters could starve a holder in this process.
    await nextTurn(clock);
  }
}

/** Detects the directory of another cluster's CA. */
export async function wrongIssuerNotes(
  files: UserFiles,
  { credential, ca }: { readonly credential: RevokedCredential; readonly ca: string },
): Promise<string[]> {
  const path = `${ca}/ca.crt`;
  const trusted = await files.read(path)
    .then((content) => parseCertificates(readPem(content, { path, wanted: "certificate" })))
    .catch(() => null);
  if (trusted === null || credential.chain.length === 0) return [];
  const { untrustedReason } = await findChain({ presented: credential.chain, trusted });
  return untrustedReason === null ? [] : [`no CA in ${path} issued this certificate: check --ca`];
}
