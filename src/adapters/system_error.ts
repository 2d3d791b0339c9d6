/**
 * Converts system errors into `NetworkError` and `FileError`, with messages that name the
 * operation, the path or address, and the cause.
 *
 * @module
 */
import type { CodedReason } from "../base/reason_codes.ts";
import { fs, os, paths } from "../base/runtime/lazy_builtins.ts";
import { FileError, NetworkError, NoInodesError } from "../base/runtime/runtime.ts";
import { checkPathResolvable } from "./working_directory.ts";

/** The fields that Node, Deno and Bun all set on a system error. */
interface SystemErrorParts {
  readonly code?: unknown;
  readonly errno?: unknown;
  readonly message?: unknown;
  readonly syscall?: unknown;
  readonly errors?: readonly unknown[];
}

const MEANINGS: ReadonlyMap<string, string> = new Map([
  ["EACCES", "permission denied"],
  ["EADDRINUSE", "address already in use"],
  ["EADDRNOTAVAIL", "no such address on this machine"],
  ["EBADF", "the file is closed"],
  ["ECONNABORTED", "connection aborted"],
  ["ECONNREFUSED", "connection refused"],
  ["ECONNRESET", "connection reset by the other side"],
  ["EDQUOT", "disk quota exceeded"],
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

/** Each row has a pattern for the runtimes' TLS error codes, our code, and a description. */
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

/** Node and Deno have no name for an exceeded quota. Its number depends on the system. */
function isUnnamedQuotaError({ code, errno, message }: SystemErrorParts): boolean {
  if (typeof code === "string" && !/^unknown/i.test(code)) return false;
  // After a failed write, Deno has the number only in the message.
  const number = errno ?? /\(os error (\d+)\)/.exec(String(message))?.[1];
  return number !== undefined && Math.abs(Number(number)) === os.constants.errno.EDQUOT;
}

/** Returns a code such as `ENOENT`, or `UNKNOWN` if there is none. */
export function systemErrorCode(error: unknown): string {
  const parts = (error ?? {}) as SystemErrorParts;
  if (isUnnamedQuotaError(parts)) return "EDQUOT";
  const { code, errors } = parts;
  if (typeof code === "string" && code !== "") return code;
  // For an AggregateError from several addresses, use the first failure.
  const first = errors?.[0];
  return first === undefined ? "UNKNOWN" : systemErrorCode(first);
}

function describeSystemError(error: unknown): string {
  const code = systemErrorCode(error);
  const meaning = MEANINGS.get(code);
  if (meaning !== undefined) return `${meaning} (${code})`;
  const { message } = (error ?? {}) as SystemErrorParts;
  const text = typeof message === "string" && message !== "" ? message : String(error);
  // The messages for our own `ETLS…` codes are clear without the code.
  return text.includes(code) || code.startsWith("ETLS") ? text : `${text} (${code})`;
}

/**
 * Converts a thrown value to a `NetworkError`. `what` starts the message, for example
 * `Cannot connect to "10.0.0.1:7000"`.
 */
export function networkError(what: string, error: unknown): NetworkError {
  if (error instanceof NetworkError) return error;
  const code = systemErrorCode(error);
  const meaning = TLS_MEANINGS.find(([pattern]) => pattern.test(code));
  if (meaning !== undefined) {
    const [, ownCode, reason] = meaning;
    const reasonCode = ownCode === "ETLSCERTIFICATE" ? undefined : "tls_unsupported";
    return new NetworkError(ownCode, `${what}: ${reason} (${code})`, { cause: error, reasonCode });
  }
  const { reasonCode } = (error ?? {}) as CodedReason;
  return new NetworkError(code, `${what}: ${describeSystemError(error)}`, {
    cause: error,
    reasonCode,
  });
}

/** ENOSPC can mean a lack of inodes as well as a lack of disk space. */
function lacksInodes(path: string, error: unknown): boolean {
  if (systemErrorCode(error) !== "ENOSPC") return false;
  // A write or a sync needs no new inode, because the file is already open.
  if (/write|sync/.test(String((error as SystemErrorParts).syscall))) return false;
  for (let folder = path;; folder = paths.dirname(folder)) {
    try {
      const { files, ffree, bavail } = fs.statfsSync(folder);
      // File systems that allocate inodes dynamically report zero for both `files` and `ffree`.
      return files > 0 && ffree === 0 && bavail > 0;
    } catch {
      if (paths.dirname(folder) === folder) return false;
    }
  }
}

/** Converts a thrown value to a `FileError` with the message `Cannot VERB "PATH": …`. */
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
  const message = `Cannot ${verb} "${path}": ${describeSystemError(error)}`;
  return new FileError(systemErrorCode(error), path, message, { cause: error });
}

/** Runs `call`, and converts anything that it throws to a `FileError`. */
export async function withFileError<Result>(
  what: { readonly verb: string; readonly path: string },
  call: () => Promise<Result>,
): Promise<Result> {
  checkPathResolvable(what.path);
  try {
    return await call();
  } catch (error) {
    throw fileError({ ...what, error });
  }
}

/** Returns the code of an `errno` value, such as `EIO`. */
export function errnoName(errno: number): string {
  const names = Object.entries(os.constants.errno);
  return names.find(([, number]) => number === errno)?.[0] ?? "UNKNOWN";
}
