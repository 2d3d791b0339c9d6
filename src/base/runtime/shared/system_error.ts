/**
 * The translation of errors of system calls into the typed errors of the runtime seam: what failed,
 * with which path or address, and why.
 *
 * @module
 */
import { statfsSync } from "node:fs";
import { dirname } from "node:path";
import type { CodedReason } from "../../reason_codes.ts";
import { FileError, NetworkError, NoInodesError } from "../runtime.ts";
import { checkReachable } from "./working_directory.ts";

/** The parts of a system error that Node, Deno and Bun all fill. */
interface SystemErrorParts {
  readonly code?: unknown;
  readonly message?: unknown;
  readonly syscall?: unknown;
  readonly errors?: readonly unknown[];
}

/** What the usual codes mean, for readers who do not know them by heart. */
const MEANINGS: ReadonlyMap<string, string> = new Map([
  ["EACCES", "permission denied"],
  ["EADDRINUSE", "address already in use"],
  ["EADDRNOTAVAIL", "no such address on this machine"],
  ["EBADF", "the file is closed"],
  ["ECONNABORTED", "connection aborted"],
  ["ECONNREFUSED", "connection refused"],
  ["ECONNRESET", "connection reset by the other side"],
  ["EEXIST", "file exists"],
  ["EFBIG", "file too large"],
  ["EHOSTUNREACH", "host unreachable"],
  ["EIO", "I/O error on the device"],
  ["EISDIR", "it is a directory"],
  ["EMFILE", "too many open files in this process"],
  ["ENETUNREACH", "network unreachable"],
  ["ENFILE", "too many open files on this machine"],
  ["ENOENT", "no such file or directory"],
  ["ENOSPC", "no space left on the device"],
  ["ENOTDIR", "a part of the path is not a directory"],
  ["ENOTEMPTY", "directory not empty"],
  ["ENOTFOUND", "host name not found"],
  ["EPERM", "operation not permitted"],
  ["EPIPE", "broken pipe"],
  ["EROFS", "read-only file system"],
  ["ETIMEDOUT", "timed out"],
]);

/** What the codes of TLS mean, of which each runtime has its own: the code of ours, and words. */
const TLS_MEANINGS: readonly (readonly [RegExp, string, string])[] = [
  [/WRONG_VERSION_NUMBER|HTTP_REQUEST/, "ETLSPLAIN", "the other side does not use TLS"],
  [/PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL/, "ETLSVERSION", "one side does not support TLS 1.3"],
  [/CERTIFICATE_REQUIRED/, "ETLSCERTIFICATE", "the other side requires a certificate"],
  [
    /ALERT_UNKNOWN_CA/,
    "ETLSCERTIFICATE",
    "the other side does not trust the CA that issued this side's certificate",
  ],
  [
    /ALERT_(?:BAD_|UNSUPPORTED_)?CERTIFICATE/,
    "ETLSCERTIFICATE",
    "the other side rejected this side's certificate",
  ],
];

/** The system's word for `error`; `UNKNOWN` where it has none. */
export function systemErrorCode(error: unknown): string {
  const { code, errors } = (error ?? {}) as SystemErrorParts;
  if (typeof code === "string" && code !== "") return code;
  // Several addresses of one name were tried: the first refusal speaks for all.
  const first = errors?.[0];
  return first === undefined ? "UNKNOWN" : systemErrorCode(first);
}

/** The reason in words, with the code where the words do not carry it. */
function reason(error: unknown): string {
  const code = systemErrorCode(error);
  const meaning = MEANINGS.get(code);
  if (meaning !== undefined) return `${meaning} (${code})`;
  const { message } = (error ?? {}) as SystemErrorParts;
  const text = typeof message === "string" && message !== "" ? message : String(error);
  // What is said of a certificate is said in words of ours.
  return text.includes(code) || code.startsWith("ETLS") ? text : `${text} (${code})`;
}

/**
 * A failed network call.
 *
 * @param what What failed, as in `Cannot connect to "10.0.0.1:7000"`.
 * @param error What the system's call threw.
 */
export function networkError(what: string, error: unknown): NetworkError {
  if (error instanceof NetworkError) return error;
  const code = systemErrorCode(error);
  const meaning = TLS_MEANINGS.find(([words]) => words.test(code));
  if (meaning !== undefined) {
    const [, ownCode, words] = meaning;
    const reasonCode = ownCode === "ETLSCERTIFICATE" ? undefined : "tls_unsupported";
    return new NetworkError(ownCode, `${what}: ${words} (${code})`, { cause: error, reasonCode });
  }
  const { reasonCode } = (error ?? {}) as CodedReason;
  return new NetworkError(code, `${what}: ${reason(error)}`, { cause: error, reasonCode });
}

/** Whether it is inodes that a call has lacked: the system has one word for them and for bytes. */
function lacksInodes(path: string, error: unknown): boolean {
  if (systemErrorCode(error) !== "ENOSPC") return false;
  // A file that is open has its inode.
  if (/write|sync/.test(String((error as SystemErrorParts).syscall))) return false;
  for (let place = path;; place = dirname(place)) {
    try {
      const { files, ffree, bavail } = statfsSync(place);
      // File systems that make inodes as they go say zero of both.
      return files > 0 && ffree === 0 && bavail > 0;
    } catch {
      if (dirname(place) === place) return false;
    }
  }
}

/** A failed file call: `Cannot VERB "PATH": reason`; `error` is what the system's call threw. */
export function fileError({ verb, path, error }: {
  readonly verb: string;
  readonly path: string;
  readonly error: unknown;
}): FileError {
  if (error instanceof FileError) return error;
  if (lacksInodes(path, error)) {
    const lack = "no inodes are left on the device, so no file can be created (ENOSPC)";
    return new NoInodesError("ENOSPC", path, `Cannot ${verb} "${path}": ${lack}`, { cause: error });
  }
  const message = `Cannot ${verb} "${path}": ${reason(error)}`;
  return new FileError(systemErrorCode(error), path, message, { cause: error });
}

/** Waits for `call` and turns its failure into a FileError that names verb and path. */
export async function explain<Result>(
  what: { readonly verb: string; readonly path: string },
  call: () => Promise<Result>,
): Promise<Result> {
  checkReachable(what.path);
  try {
    return await call();
  } catch (error) {
    throw fileError({ ...what, error });
  }
}
