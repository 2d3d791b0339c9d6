/**
 * Writes the revocation lists of a CA's directory and of the TLS directories below it. Entries are
 * only ever added, so a list keeps the entries that it got from another CA's directory.
 *
 * @module
 */
import { TLS_FILE_BYTES_MAX } from "../../../../base/limits.ts";
import { nextTurn, sleep } from "../../../../base/runtime/next_turn.ts";
import type { UserFiles } from "../../../../base/runtime/process.ts";
import {
  FileError,
  type FileLock,
  LockedError,
  type Runtime,
} from "../../../../base/runtime/runtime.ts";
import { formatUtcDate } from "../../../../core/transport/certificate_expiry.ts";
import { readPem } from "../../../../core/transport/pem_file.ts";
import {
  LIST_END,
  readRevocationList,
  REVOKED_FILE,
} from "../../../../core/transport/revocation_list.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { parseCertificates } from "../../../../core/x509/certificate.ts";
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
  const lines = entries.map(([id, comment]) => comment === "" ? id : `${id} # ${comment}`);
  const text = [HEADER, ...lines, LIST_END, ""].join("\n");
  if (new TextEncoder().encode(text).length <= TLS_FILE_BYTES_MAX) return text;
  throw new CommandFailure(`The revocation list would exceed ${TLS_FILE_BYTES_MAX} bytes`, {
    exit: ExitCode.refused,
    fix: [`delete the lines of expired certificates and tokens from each ${REVOKED_FILE}`],
  });
}

/** Adds a credential to the revocation lists of the CA and of the holders' directories. */
export async function revoke(
  context: CommandContext,
  { credential, ca }: { readonly credential: RevokedCredential; readonly ca: string },
): Promise<CommandResult> {
  const { id, kind, name } = credential;
  const { files } = context.host;
  const runtime = await context.runtime();
  const directories = [ca, ...await holderDirectories(runtime, ca)];
  const what = name === null ? kind : `${kind} of ${JSON.stringify(name)}`;
  const todayText = formatUtcDate(runtime.clock.wallMs());
  const comment = `${kind === "id" ? "" : `${what}, `}revoked on ${todayText}`;
  const written: string[] = [];
  const lock = await lockRevocationList(context, ca);
  let isNew: boolean;
  try {
    // Read all lists first, so that nothing is changed if one of them is damaged.
    const lists = await Promise.all(directories.map((one) => readRevocations(files, one)));
    isNew = !lists[0]!.has(id);
    const all = new Map(isNew ? [...lists[0]!, [id, comment]] : lists[0]);
    for (const [position, text] of lists.map((list) => mergedListText(list, all)).entries()) {
      if (text === null) continue;
      written.push(`${directories[position]}/${REVOKED_FILE}`);
      await files.replace(written.at(-1)!, text);
    }
  } finally {
    await lock.release();
  }
  const list = `${ca}/${REVOKED_FILE}`;
  return {
    document: { id, kind, name, new: isNew, list, files: written },
    text: [`${isNew ? "revoked" : "already revoked"}: ${what}`, `id: ${id}`],
    warnings: await wrongIssuerNotes(files, { credential, ca }),
    notes: [`next: copy ${list} to the TLS directory of every node, then run raft doctor`],
  };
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
      if (!(error instanceof LockedError)) throw error;
      context.reportWaiting("the revocation list", "another raft tls revoke is writing it");
    }
    await sleep(clock, LOCK_RETRY_MS);
    // Node handles no I/O while timers are due, so waiters could starve a holder in this process.
    await nextTurn(clock);
  }
}

/** Detects the directory of another cluster's CA. */
async function wrongIssuerNotes(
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
