/**
 * The runtime, the only access to the outside world: network, files, clock and randomness as
 * interfaces. Node, Deno and Bun implement them in small files, and so does the simulator.
 *
 * @module
 */
import { LISTEN_FIX } from "../advice.ts";
import { RaftError, type RaftErrorOptions } from "../errors.ts";
import type { ReasonCode } from "../reason_codes.ts";

/** Everything that a node or a client needs from the outside. Passed in, never looked up. */
export interface Runtime {
  /** `node`, `deno`, `bun` or `simulated`. */
  readonly name: string;
  /** The version of the runtime, for `raft version`. */
  readonly version: string;
  /** Connections. */
  readonly network: Network;
  /** Files. */
  readonly files: FileSystem;
  /** Time. */
  readonly clock: Clock;
  /** Randomness. */
  readonly random: Random;
}

/** The part of a runtime that whoever only dials needs, such as a client. */
export interface DialingRuntime extends Pick<Runtime, "clock" | "random"> {
  /** Connections. */
  readonly network: Pick<Network, "connect" | "examineTls" | "routes">;
}

/** What {@linkcode Clock.setTimer} returns; give it back to cancel. */
export type TimerHandle = unknown;

/** Time. Nothing else in the project reads a clock. */
export interface Clock {
  /** Monotonic milliseconds with a fraction; never jumps, not related to the time of day. */
  nowMs(): number;
  /** Milliseconds since 1970 as the machine believes: nothing that must hold may rest on it. */
  wallMs(): number;
  /** Calls `callback` once, no earlier than `delayMs` from now. */
  setTimer(callback: () => void, delayMs: number): TimerHandle;
  /** Cancels a timer; a timer that has fired is ignored. */
  clearTimer(timer: TimerHandle): void;
  /** From now on the process may end before the timer fires; without this method it never may. */
  unref?(timer: TimerHandle): void;
  /** The timer keeps the process from ending again, as each does at first. */
  ref?(timer: TimerHandle): void;
  /** Calls `callback` after the events that are ready now: the end of this turn of the loop. */
  defer(callback: () => void): void;
}

/** Randomness: for jitter, ids and tests. */
export interface Random {
  /** A uniform integer from 0 to 2^32 − 1. */
  uint32(): number;
  /** Fills `target` with random bytes and returns it. */
  fill(target: Uint8Array): Uint8Array;
}

/** How a connection is encrypted; both sides prove who they are. */
export interface TlsOptions {
  /** The certificate authorities that the other side must chain to, PEM. */
  readonly ca: string;
  /** This side's certificate, PEM. */
  readonly certificate: string;
  /** This side's private key, PEM. */
  readonly key: string;
  /** The name that the other side's certificate must carry, for a connection that dials. */
  readonly serverName?: string;
}

/** Who the other side of an encrypted connection is: it has proved that it has the key. */
export interface PeerCertificate {
  /** The common name (CN) of the subject, the last one where it has several; "" for none. */
  readonly commonName: string;
  /** The organization (O) of the subject; "" likewise. */
  readonly organization: string;
  /** The organizational units (OU) of the subject. */
  readonly units: readonly string[];
  /** The DNS names and IP addresses that it is valid for: those of the subject alternative name. */
  readonly hosts: readonly string[];
  /** Whether it may speak for a server: it has no extended key usage, or one with serverAuth. */
  readonly isForServers: boolean;
  /**
   * When it expires, in milliseconds since 1970. That of the other side of a connection does so
   * with the first one of its chain, be it the authority's.
   */
  readonly expiresAtMs: number;
}

/** What one certificate of this side says. */
export interface CertificateFacts extends PeerCertificate {
  /** Since when it is valid, in milliseconds since 1970. */
  readonly startsAtMs: number;
}

/** What the certificates of this side say. */
export interface TlsFacts {
  /** The one that it shows. */
  readonly own: CertificateFacts;
  /** When that one ends, or one between it and the authority, whichever is first. */
  readonly expiresAtMs: number;
  /** The authority that vouches for it; another one of the list where that is not in it. */
  readonly authority: CertificateFacts;
  /** Whether that one is in the list: whoever trusts the same authorities takes the certificate. */
  readonly isTrusted: boolean;
  /** The authorities that vouch for it now, from the lowest up, as far as they are known. */
  readonly signers?: readonly CertificateFacts[];
}

/**
 * TCP with TCP_NODELAY on. A connection at rest is probed every KEEP_ALIVE_MS: so it ends where the
 * other machine is gone, and whatever stands between the two does not forget it. An accepted one
 * ends, on Linux, where bytes are under way and the other machine is silent for UNANSWERED_MS_MAX,
 * or its program takes nothing for UNREAD_MS_MAX.
 */
export interface Network {
  /** Listens on `host` and `port` (0 chooses one). Rejects with a {@linkcode NetworkError}. */
  listen(options: ListenOptions): Promise<Listener>;
  /** Dials. Rejects with a {@linkcode NetworkError}, at the latest after `timeoutMs`. */
  connect(options: ConnectOptions): Promise<ByteStream>;
  /**
   * What the certificates of this side say, before anybody is shown them. Rejects with a
   * {@linkcode NetworkError} of the code `ERR_TLS_OPTIONS` where they cannot be used. A network
   * without it uses them as they are.
   */
  examineTls?(tls: TlsOptions): Promise<TlsFacts>;
  /** Where hosts are. On a network without it a name is listened on as it is. */
  readonly routes?: Routes;
}

/** What a machine knows of the way to hosts. */
export interface Routes {
  /** The addresses of a host, the best one first; rejects where it has none. */
  lookUp(host: string): Promise<readonly string[]>;
  /**
   * The same for a host to listen on, as the system says it, however long that takes. `lookUp` may
   * return an older result while the system is slow.
   */
  lookUpOwn(host: string): Promise<readonly string[]>;
  /** The address of this machine from which it reaches another; null for none. Sends nothing. */
  sourceFor(address: string): Promise<string | null>;
}

/** The options of {@linkcode Network.listen}. */
export interface ListenOptions {
  /** The name or address to listen on; `0.0.0.0` or `::` for all of the machine. */
  readonly host: string;
  /** From 1 to 65535; 0 has the system choose. */
  readonly port: number;
  /** Encryption; none unless given. */
  readonly tls?: TlsOptions;
  /** With `tls`: takes connections without encryption, too. Their certificate is null. */
  readonly isTlsOptional?: boolean;
  /**
   * With `tls`: the protocols that are spoken, by their names in ALPN, the best one first. It is
   * asked for each connection.
   */
  readonly protocols?: () => readonly string[];
  /**
   * With `tls`: each handshake waits for it, so that it meets what was given to
   * {@linkcode Listener.setTls} by then. It never rejects.
   *
   * @ignore
   */
  readonly beforeHandshake?: () => Promise<unknown>;
  /** See {@linkcode RefusalWriter}. */
  readonly refusal?: RefusalWriter;
  /**
   * With `tls`, in place of `refusal`: whoever may not come in is heard like all others, and the
   * program answers with the reason. It has to look at {@linkcode ByteStream.refusal} before it
   * does anything else that it is asked for.
   */
  readonly hearsRefused?: boolean;
  /**
   * Called for each connection; it must call `start` on the stream before it returns. Who dialed is
   * known from the first `data` on: with `tls` nobody else gets so far, and the stream ends with an
   * error that says why.
   */
  readonly onConnection: (stream: ByteStream) => void;
}

/**
 * Says in the protocol of the program why a connection is refused for the sake of TLS. It is sent
 * to the other side, which could not know the reason otherwise.
 */
export type RefusalWriter = (reason: string, reasonCode?: ReasonCode) => Uint8Array;

/** The options of {@linkcode Network.connect}. */
export interface ConnectOptions {
  /** The name or address of the other machine. */
  readonly host: string;
  /** Its port, from 1 to 65535. */
  readonly port: number;
  /** How long the dial may take, in milliseconds. */
  readonly timeoutMs: number;
  /** Encryption; none unless given. */
  readonly tls?: TlsOptions;
  /** On a network that encrypts by itself: skip TLS. Only for a connection that carries no data. */
  readonly isTcpOnly?: boolean;
  /** On a network that encrypts by itself: the name that `host` was resolved from, to verify. */
  readonly resolvedFrom?: string;
  /** See {@linkcode RefusalWriter}. */
  readonly refusal?: RefusalWriter;
  /** Gives the dial up where it is aborted before the connection stands; it rejects then. */
  readonly signal?: AbortSignal;
}

/** A listening socket. */
export interface Listener {
  /** The port in use, also where 0 was asked for. */
  readonly port: number;
  /** How many files and connections the process may have open; null where that is not known. */
  readonly openFilesMax: number | null;
  /**
   * Takes other certificates for connections from now on; those that stand live on. Only where the
   * listener has TLS. Throws a {@linkcode NetworkError} where they cannot be used, and keeps those
   * that it has.
   */
  setTls?(tls: TlsOptions): void;
  /** Stops accepting; connections that were accepted live on. */
  close(): Promise<void>;
}

/** Receives what happens on a {@linkcode ByteStream}; its calls never overlap. */
export interface ByteStreamHandler {
  /**
   * Bytes arrived. The chunk belongs to the receiver: nobody writes to it afterwards. It is a plain
   * Uint8Array, never a Buffer, whose slices are views.
   */
  data(chunk: Uint8Array): void;
  /**
   * The stream ended, once, and nothing follows; `error` is null where either side closed it. There
   * is no half-open stream: the end of what the other side sends is the end.
   */
  closed(error: Error | null): void;
}

/** A connection: bytes in order, both ways. */
export interface ByteStream {
  /** `HOST:PORT` of the other side, for log lines. */
  readonly remoteAddress: string;
  /**
   * Who the other side is; null or left out where the connection is not encrypted. That of an
   * accepted connection is known from the first `data` on.
   */
  readonly certificate?: PeerCertificate | null;
  /**
   * Why the other side may not come in; null or left out where it may. Known from the first `data`
   * on, and only where {@linkcode ListenOptions.hearsRefused} asks for it.
   */
  readonly refusal?: string | null;
  /** The code of `refusal`, if it has one. */
  readonly refusalCode?: ReasonCode | undefined;
  /** Bytes that were given to `write` and not yet to the operating system. */
  readonly writeBufferedBytes: number;
  /** Starts delivery to `handler`; called exactly once, before any data is lost. */
  start(handler: ByteStreamHandler): void;
  /**
   * Sends bytes; never blocks, never throws.
   *
   * @returns Whether the stream is done with `bytes`; they must not be changed afterwards if not.
   */
  write(bytes: Uint8Array): boolean;
  /**
   * From now on the process may end while the connection stands, until `close` is called; without
   * this method it never may.
   */
  unref?(): void;
  /** Stops reading, so that the sender feels it. */
  pause(): void;
  /** Reads again. */
  resume(): void;
  /**
   * Sends what was written, then closes. What arrives meanwhile is dropped. `closed` is called
   * later: when the other side closes too, or after about 2 s; what it did not take by then is
   * lost.
   */
  close(): void;
  /** Closes at once; what was not sent is lost. `closed` is called later, not from within. */
  destroy(): void;
}

/**
 * A failed network call. `code` is the system's word, such as `ECONNREFUSED`, or one of ours:
 *
 * - `ETLSCERTIFICATE`: one side's certificate is not accepted by the other; the message says why
 * - `ETLSPLAIN`: the other side speaks no TLS
 * - `ETLSVERSION`: one side speaks no TLS 1.3
 * - `ERR_TLS_OPTIONS`: the certificates or the key of this side cannot be used
 */
export class NetworkError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "NetworkError";
  /** The word for programs. */
  override readonly code: string;
  /** No request fails with it: it ends a connection, or a start. */
  override readonly applied = "no";

  /** Creates the error around its cause. */
  constructor(code: string, message: string, options?: RaftErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** The error of a failed `listen`, with the advice for its code. */
export function listenError(code: string, message: string, options?: ErrorOptions): NetworkError {
  const fix = LISTEN_FIX.get(code);
  return new NetworkError(code, message, { ...options, fix: fix === undefined ? [] : [fix] });
}

/** Files that are read as a whole. */
export interface ReadableFiles {
  /** What a file holds. Rejects with a {@linkcode FileError}, as the other method does. */
  read(path: string): Promise<Uint8Array>;
  /** The names in a directory. */
  readDirectory(path: string): Promise<string[]>;
}

/**
 * Files and directories. Paths are absolute or relative to the working directory, with `/`. What
 * root makes belongs to the owner of the directory that it is made in.
 */
export interface FileSystem {
  /**
   * Opens a file. `read` needs it to exist; `write` opens for reading and writing and creates it
   * if need be; `create` is `write` and fails with `EEXIST` if it exists. A new one that
   * `staysOwn` belongs to this user, also where that is root. With `isForGroup`, a file that root
   * creates in its own directory of mode 0770 is readable by the group of that directory.
   */
  open(
    path: string,
    mode: "read" | "write" | "create",
    options?: { readonly staysOwn?: boolean; readonly isForGroup?: boolean },
  ): Promise<File>;
  /** The names in a directory, ascending by code unit. */
  readDirectory(path: string): Promise<string[]>;
  /** Creates a directory and those above it; no error if it exists. */
  makeDirectory(path: string): Promise<void>;
  /** Replaces `to` by `from` in one step. Durable only after {@linkcode syncDirectory}. */
  rename(from: string, to: string): Promise<void>;
  /** Removes a file. */
  remove(path: string): Promise<void>;
  /**
   * Removes a directory that is empty. Without this method such directories stay.
   *
   * @ignore
   */
  removeDirectory?(path: string): Promise<void>;
  /** The size of a file in bytes, or null where there is none. */
  size(path: string): Promise<number | null>;
  /** How many bytes more the file system of `path` takes; null where it does not say. */
  freeBytes(path: string): Promise<number | null>;
  /**
   * Whether the file system of `path` is known to have no free inodes. Never rejects.
   *
   * @ignore
   */
  lacksInodes?(path: string): Promise<boolean>;
  /**
   * A text that is another one once the file at `path` was written to or replaced; null where there
   * is no file, or nobody can say. Never rejects. Without this method the file is read to know.
   */
  stamp?(path: string): Promise<string | null>;
  /** Makes names in a directory durable: fsync of the directory. */
  syncDirectory(path: string): Promise<void>;
  /** Takes an exclusive lock on `path` for this process; see the data directory's lock. */
  lock(path: string): Promise<FileLock>;
  /** Who holds the lock on `path`, or null where nobody does; takes nothing, changes nothing. */
  lockHolder(path: string): Promise<LockHolder | null>;
  /**
   * Whose a directory is, and those names in it that are wanted, with all that is in them. Null
   * where there is no directory, or files have no owners, as without this method. Never rejects.
   *
   * @ignore
   */
  owners?(path: string, isWanted: (name: string) => boolean): Promise<DirectoryOwners | null>;
}

/** The user id of root. */
export const ROOT_ID = 0;

/** A user and a group, by their numbers. */
export interface FileOwner {
  readonly userId: number;
  readonly groupId: number;
}

/** Whose a directory and the things in it are. */
export interface DirectoryOwners {
  /** Its path from the root, without links. */
  readonly path: string;
  /** Null where it cannot be seen. */
  readonly owner: FileOwner | null;
  /** Whose rights are told: those of this process, and for root those of the owner. */
  readonly user: FileOwner;
  /** Whether this process is root's. */
  readonly isRoot: boolean;
  /** The folders on the way to it, from the first one on that the user may not enter. */
  readonly closedAbove: readonly string[];
  /** All names in it; null where they cannot be read. */
  readonly names: readonly string[] | null;
  /** Itself as `.`, and what was wanted. */
  readonly entries: readonly OwnedEntry[];
}

/** A file or a folder; of a symbolic link, what it leads to. */
export interface OwnedEntry {
  /** Its path within the directory. */
  readonly name: string;
  readonly isFolder: boolean;
  /** Whose it is; null for a link that leads nowhere. */
  readonly userId: number | null;
  /** Where it really is, if the name is a symbolic link. */
  readonly leadsTo: string | null;
  /** Whether there are hard links to it. */
  readonly hasOtherNames: boolean;
  /** False only for what is another user's, as with `mayWrite`. */
  readonly mayRead: boolean;
  readonly mayWrite: boolean;
}

/** A live process that holds a lock. */
export interface LockHolder {
  /** Its id, or null where that is not known: it runs in another container, say. */
  readonly pid: number | null;
}

/** A held lock. */
export interface FileLock {
  /** Gives the lock back. */
  release(): Promise<void>;
}

/** An open file. A method rejects or throws with a {@linkcode FileError}. */
export interface File {
  /** The path it was opened by, for messages. */
  readonly path: string;
  /**
   * Writes all bytes of `parts`, one after the other, from `position` on. Blocks; not durable.
   *
   * A process that ends meanwhile, or a disk that is full, leaves the beginning of them, or all but
   * the first part: so that one may say what the others are, and the last one that all are there.
   */
  write(parts: readonly Uint8Array[], position: number): void;
  /**
   * Writes without blocking, for a file whose disk must not hold up the loop; not durable. Without
   * this method `write` does it.
   *
   * @ignore
   */
  writeAside?(bytes: Uint8Array, position: number): Promise<void>;
  /** fdatasync: everything written before the call is durable when `done(null)` is called. */
  sync(done: (error: Error | null) => void): void;
  /** Reads into `target` from `position`; resolves to the count of bytes, less only at the end. */
  read(target: Uint8Array, position: number): Promise<number>;
  /** The size in bytes. */
  size(): Promise<number>;
  /** Cuts or extends with zeros to `bytes`. */
  truncate(bytes: number): Promise<void>;
  /**
   * Extends an empty file to `bytes` of zeros without writing them, and reserves room on the disk
   * for all of them. Resolves to false where that is not to be had here, also for want of room;
   * then the file holds nothing but zeros still, and may have any size up to `bytes`.
   */
  reserve(bytes: number): Promise<boolean>;
  /**
   * A hint that `bytes` from `start` on, where they are durable, are not read soon: the system need
   * not keep them in memory. The file holds what it held.
   */
  forget(start: number, bytes: number): void;
  /**
   * Whether the path leads to this very file still, and not to another one, or to none; null where
   * the file system does not say. Without this method it never does.
   */
  isInPlace?(): Promise<boolean | null>;
  /** Closes; no method may follow. */
  close(): Promise<void>;
}

/** The code of a {@linkcode FileError} for a relative path where the working directory is gone. */
export const NO_WORKING_DIRECTORY = "ENOCWD";

/** A failed file call. `code` is the system's word, such as `ENOSPC`. */
export class FileError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "FileError";
  /** The system's word, such as `ENOSPC`. */
  override readonly code: string;
  /** What was to be done was not. */
  override readonly applied = "no";
  /** The file or directory. */
  readonly path: string;

  /** Creates the error around its cause. */
  constructor(code: string, path: string, message: string, options?: RaftErrorOptions) {
    super(message, options);
    this.code = code;
    this.path = path;
  }
}

/** An `ENOSPC` of a file system that has bytes to spare, and takes no more files. */
export class NoInodesError extends FileError {}

/** A lock that another live process holds. */
export class LockedError extends RaftError {
  /** The class name, stable under minification. */
  override readonly name = "LockedError";
  /** The word for programs. */
  override readonly code = "locked";
  /** Nothing was touched. */
  override readonly applied = "no";
  /** The process that holds it, or null where that is not known. */
  readonly holderPid: number | null;
  /** Whether that is the process which asks. */
  readonly isOwn: boolean;

  /** Creates the error for the lock at `path`. */
  constructor(path: string, holderPid: number | null, options: { readonly isOwn?: boolean } = {}) {
    super(`Cannot lock "${path}": held by process ${holderPid ?? "unknown"}`);
    this.holderPid = holderPid;
    this.isOwn = options.isOwn ?? false;
  }
}

/** What some engines have. */
export interface MicrotaskDrain {
  /** Runs all microtasks that wait, those that they queue included, before it returns. */
  readonly drain: () => void;
  /** Calls back, at once or later, where `drain` works: not within a microtask, on some engines. */
  readonly enter: (callback: () => void) => void;
}

/** 16 random bytes as 32 hexadecimal digits. */
export function randomHexId(random: Random): string {
  const bytes = random.fill(new Uint8Array(16));
  return [...bytes].map((byte) => byte.toString(16).padStart(2, "0")).join("");
}
