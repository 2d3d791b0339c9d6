/**
 * The TLS credentials of a node or a client, given as a cluster secret, as PEM strings or as files.
 * Files are reloaded, so a secret or a certificate can be rotated without a restart.
 *
 * Files can be replaced during a reload, by renaming each file or their directory. So the CA, the
 * certificate and the key are accepted only as a set. If the new set is unusable, the previous set
 * stays in use. The revocation list is loaded on its own, so that an unusable certificate cannot
 * delay a revocation, nor an unusable list a renewal.
 *
 * @module
 */
import { readBytes } from "../../base/runtime/read_bytes.ts";
import { MAKE_CERTIFICATES_FIX } from "../../base/advice/security_advice.ts";
import { checkObject, checkText, invalidArgument } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { TLS_FILE_BYTES_MAX } from "../../base/limits.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import {
  type Clock,
  FileError,
  type FileSystem,
  type Network,
  NetworkError,
  type PeerCertificate,
  type ReadableFiles,
  type TlsFacts,
  type TlsOptions,
} from "../../base/runtime/runtime.ts";
import { containsSecret } from "../../base/text/without_tokens.ts";
import { isTruncated, type PemContent, readPem } from "./pem_file.ts";
import {
  parseCredentialId,
  readRevocationList,
  RevocationListError,
  REVOKED_FILE,
} from "./revocation_list.ts";
import type { SecretReader, ServerIssuer } from "./secret_reader.ts";
import { type ClosureLogger, TrustedConnections } from "./trusted_connections.ts";

/**
 * A cluster secret, or the locations of the TLS files. Any file without its own path is read from
 * `directory`.
 */
export interface TlsFiles {
  /**
   * The cluster secret from `raft secret new`, which replaces the CA, the certificate and the key.
   * A client with the secret is an operator. During a rotation, list several secrets with spaces
   * between them: the first signs, and all are trusted.
   */
  readonly secret?: string;
  /** A file that contains the cluster secret. */
  readonly secretFile?: string;
  /**
   * A directory with `ca.crt` and a certificate and key: `node.crt` and `node.key` for a node, or
   * `client.crt` and `client.key` for a client. If only one of these pairs exists, it is used. The
   * names `tls.crt` and `tls.key` work for both nodes and clients.
   */
  readonly directory?: string;
  /** The file with the trusted CA certificates. */
  readonly caFile?: string;
  /** The file with this side's certificate, followed by any intermediate certificates. */
  readonly certificateFile?: string;
  /** The file with the private key of the certificate. */
  readonly keyFile?: string;
  /**
   * The revocation list that `raft tls revoke` writes. It must exist. Default: `revoked.txt` in
   * `directory` or else next to `caFile`, if that file exists.
   */
  readonly revokedFile?: string;
}

/**
 * A cluster secret, or a certificate with its private key and the trusted CAs. Both can be given as
 * text or as files. Files are reloaded after they change.
 */
export type TlsSource = TlsOptions | TlsFiles;

/** The base names of the certificate and key files in a directory, in order of preference. */
const PAIRS = { node: ["node", "tls", "client"], client: ["client", "tls", "node"] } as const;

/** The number of attempts to read a consistent set of files, and the delay between attempts. */
const READ_ATTEMPTS = 3;
const READ_RETRY_MS = 50;

export interface CredentialsOptions {
  readonly holder: "node" | "client";
  readonly clock: Clock;
  readonly network: Pick<Network, "examineTls">;
  /** The file system to read from, or a function that lazily loads a minimal read-only one. */
  readonly files: FileSystem | (() => Promise<ReadableFiles>);
  /** With a secret: issues the certificate of a server. Default: the holder is an operator. */
  readonly issuer?: ServerIssuer | undefined;
  /** Throws to reject newly loaded certificates. */
  readonly check?: (facts: TlsFacts, tls: TlsOptions) => Promise<void>;
  /** True if the owner does not read `certificateFacts`. */
  readonly needsNoFacts?: boolean;
  /** True if the owner reloads periodically. Otherwise that happens while a connection is open. */
  readonly isReloadedByOwner?: boolean;
  /** Logs the connections that are closed because their peer is no longer trusted. */
  readonly logger?: ClosureLogger;
}

export class Credentials {
  /** Null before the first read, or if the network implementation cannot parse certificates. */
  certificateFacts: TlsFacts | null = null;
  readonly connections: TrustedConnections;
  readonly #source: TlsSource;
  readonly #options: CredentialsOptions;
  readonly #listeners = new Set<(current: TlsOptions) => void>();
  #currentTls: TlsOptions | null = null;
  #ownRevokedIds: ReadonlySet<string> = new Set();
  /** The list of each cluster, by its name. Nodes of several clusters can share one port. */
  readonly #clusterLists = new Map<string, readonly string[]>();
  #revokedIds: ReadonlySet<string> = new Set();
  #hasReadList = false;
  #secretReader: SecretReader | null = null;
  #reloadInProgress: Promise<boolean> | null = null;

  /** Does not read any file. Call `read` or `reloadOrCurrent` to load the credentials. */
  constructor(source: TlsSource, options: CredentialsOptions) {
    this.#source = source;
    this.#options = options;
    this.connections = new TrustedConnections({
      clock: options.clock,
      logger: options.logger,
      distrustReason: (peer) => this.#distrustReason(peer),
      reload: isPem(source) || options.isReloadedByOwner ? null : () => this.reloadOrCurrent(),
    });
  }

  /** The credentials in use. Null before the first read. */
  get current(): TlsOptions | null {
    return this.#currentTls;
  }

  /** The ids on this side's own revocation list, and on that of its cluster. */
  get revokedIds(): ReadonlySet<string> {
    return this.#revokedIds;
  }

  /** The ids in this side's revocation file, or in the option `revoked`. */
  get ownRevokedIds(): ReadonlySet<string> {
    return this.#ownRevokedIds;
  }

  /** Replaces the ids that a cluster has revoked. Call this after the first `read`. */
  setClusterRevocations(cluster: string, ids: readonly string[]): void {
    if (ids.join() === (this.#clusterLists.get(cluster) ?? []).join()) return;
    this.#clusterLists.set(cluster, ids);
    this.#activate(this.#currentTls!, this.#ownRevokedIds);
  }

  /** Closes the connections of revoked certificates without their pending responses. */
  cutRevokedConnections(): void {
    this.connections.cut((peer) => this.#isRevoked(peer));
  }

  /** Makes `other` enforce the lists of the clusters too. Returns a function that ends this. */
  shareRevocations(other: Credentials): () => void {
    const share = (): void => {
      for (const [cluster, ids] of this.#clusterLists) other.setClusterRevocations(cluster, ids);
    };
    share();
    return this.subscribe(share);
  }

  /** The ids of the keys that all holders of a secret share. Empty without a secret. */
  get sharedOperatorIds(): readonly string[] {
    return this.#secretReader?.secret?.operatorIds ?? [];
  }

  /**
   * Loads or reloads the credentials. Concurrent calls share one read.
   *
   * @returns True if the credentials have changed.
   * @throws {InvalidRequestError} If they are unusable. The previous credentials then stay in use.
   */
  read(): Promise<boolean> {
    this.#reloadInProgress ??= this.#reloadCredentials().finally(() =>
      this.#reloadInProgress = null
    );
    return this.#reloadInProgress;
  }

  /** Like `read`, but never shares a read in progress, which may have missed a recent change. */
  async reload(): Promise<boolean> {
    const wasNew = await this.#reloadInProgress?.catch(() => false) ?? false;
    return await this.read() || wasNew;
  }

  /** Reloads and returns the credentials. If that fails, returns the last usable credentials. */
  async reloadOrCurrent(): Promise<TlsOptions> {
    try {
      await this.read();
    } catch (error) {
      if (this.#currentTls === null) throw error;
    }
    return this.#currentTls!;
  }

  /**
   * Adds the ids in a saved copy of the revocation list, unless the list itself was found. Each
   * reload then fails until the list exists. Call this after the first `read`.
   *
   * @returns True if an id was added.
   * @throws {RevocationListError} If the copy is needed, but damaged.
   */
  async recallRevocations(copyPath: string): Promise<boolean> {
    if (isPem(this.#source) || this.#hasReadList) return false;
    const content = await (await this.#files()).read(copyPath).catch((error) => {
      if (error instanceof FileError && ["ENOENT", "ENOTDIR"].includes(error.code)) return null;
      throw error;
    });
    // A reload may have found the list in the meantime.
    if (content === null || this.#hasReadList) return false;
    const own = this.#ownRevokedIds;
    const revoked = new Set([...own, ...readRevocationList(content, copyPath).keys()]);
    if (revoked.size === own.size) return false;
    this.#activate(this.#currentTls!, revoked);
    return true;
  }

  subscribe(listener: (current: TlsOptions) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  #isRevoked({ ids = [] }: PeerCertificate): boolean {
    return ids.some((id) => this.#revokedIds.has(id));
  }

  #distrustReason(peer: PeerCertificate): string | null {
    if (this.#isRevoked(peer)) return "has been revoked";
    return this.certificateFacts?.trusts?.(peer) === false
      ? "comes from a CA that was removed"
      : null;
  }

  async #reloadCredentials(): Promise<boolean> {
    const before = this.#currentTls;
    const set = await valueOrFailure(this.#readTlsIfChanged());
    const list = await valueOrFailure(this.#readRevoked());
    const failure = set.failure ?? list.failure;
    if (failure !== undefined && before === null) throw failure;
    const own = this.#ownRevokedIds;
    const revoked = list.value ?? own;
    const isNew = Boolean(set.value) || revoked.size !== own.size ||
      [...revoked].some((id) => !own.has(id));
    if (set.value) this.certificateFacts = set.value.facts;
    if (isNew) this.#activate(set.value?.tls ?? before!, revoked);
    if (failure !== undefined) throw failure;
    return isNew;
  }

  #activate(tls: TlsOptions, ownRevoked: ReadonlySet<string>): void {
    this.#ownRevokedIds = ownRevoked;
    this.#revokedIds = new Set([...ownRevoked, ...[...this.#clusterLists.values()].flat()]);
    const current = this.#currentTls = { ...tls, revoked: [...this.#revokedIds] };
    this.connections.recheckAll();
    for (const listener of this.#listeners) listener(current);
  }

  /** Returns null if the CAs, the certificate and the key have not changed. */
  async #readTlsIfChanged(): Promise<{ tls: TlsOptions; facts: TlsFacts | null } | null> {
    const { clock, check } = this.#options;
    for (let attempt = 1;; attempt += 1) {
      const tls = await this.#readSource();
      if (this.#currentTls !== null && isSameTls(this.#currentTls, tls)) return null;
      // Only a change needs the facts of a secret, to recheck the open connections.
      const isFirstSecret = this.#currentTls === null && hasSecret(this.#source);
      if (isFirstSecret && this.#options.needsNoFacts) return { tls, facts: null };
      try {
        const facts = await this.#examineTls(tls);
        if (facts !== null) await check?.(facts, tls);
        return { tls, facts };
      } catch (error) {
        // Retry, because a rotation may have replaced only some of the files so far.
        if (isPem(this.#source) || attempt === READ_ATTEMPTS) throw error;
      }
      await sleep(clock, READ_RETRY_MS);
    }
  }

  /** Returns null if the list is optional and missing. */
  async #readRevoked(): Promise<ReadonlySet<string> | null> {
    const source = this.#source;
    if (isPem(source)) return new Set(source.revoked?.map((id) => parseCredentialId(id) ?? id));
    if (hasSecret(source) && source.revokedFile === undefined) return null;
    const path = revocationListPath(source);
    try {
      const entries = readRevocationList(await (await this.#files()).read(path), path);
      this.#hasReadList = true;
      return new Set(entries.keys());
    } catch (cause) {
      if (!(cause instanceof FileError)) throw cause;
      const isOptional = source.revokedFile === undefined && this.#ownRevokedIds.size === 0;
      if (isOptional && cause.code === "ENOENT") return null;
      throw new RevocationListError(path, cause.message, { cause });
    }
  }

  async #files(): Promise<ReadableFiles> {
    const { files } = this.#options;
    return typeof files === "function" ? await files() : readableFiles(files);
  }

  async #examineTls(tls: TlsOptions): Promise<TlsFacts | null> {
    try {
      return await this.#options.network.examineTls?.(tls) ?? null;
    } catch (cause) {
      throw cause instanceof NetworkError
        ? new InvalidRequestError(cause.message, { cause })
        : cause;
    }
  }

  async #readSource(): Promise<TlsOptions> {
    const source = this.#source;
    if (isPem(source)) return source;
    if (!hasSecret(source)) return await this.#readFiles(source);
    const { SecretReader } = await import("./secret_reader.ts");
    this.#secretReader ??= new SecretReader(source, this.#options.issuer);
    return await this.#secretReader.read(() => this.#files());
  }

  async #readFiles(source: TlsFiles): Promise<TlsOptions> {
    const files = await this.#files();
    const { directory } = source;
    const inDirectory = (name: string, what: string): string => {
      if (directory !== undefined) return `${directory}/${name}`;
      throw new InvalidRequestError(`Cannot use TLS: no file was given for ${what}`, {
        fix: [FILES_FIX, MAKE_CERTIFICATES_FIX],
      });
    };
    const pair = source.certificateFile === undefined && directory !== undefined
      ? await this.#findKeyPair(files, directory)
      : PAIRS[this.#options.holder][0];
    const caFile = source.caFile ?? inDirectory("ca.crt", "the certificate authority");
    const ownFile = source.certificateFile ?? inDirectory(`${pair}.crt`, "the certificate");
    const keyFile = source.keyFile ?? inDirectory(`${pair}.key`, "the private key");
    const before = this.#currentTls;
    const wanted = "certificate";
    const ca = await readFile(files, { path: caFile, wanted, before: before?.ca });
    const certificate = await readFile(files, {
      path: ownFile,
      wanted,
      before: before?.certificate,
    });
    const key = await readFile(files, { path: keyFile, wanted: "private key" });
    return { ca, certificate, key };
  }

  async #findKeyPair(files: ReadableFiles, directory: string): Promise<string> {
    const pairs = PAIRS[this.#options.holder];
    const names = await files.readDirectory(directory).catch((cause) => {
      throw unreadableFileError(cause);
    });
    return pairs.find((name) => names.includes(`${name}.crt`)) ?? pairs[0];
  }
}

const SECRET_FIELDS = ["secret", "secretFile"] as const;
const FILE_FIELDS = ["directory", "caFile", "certificateFile", "keyFile"] as const;

/** True if the credentials come from a cluster secret. */
export function hasSecret(source: TlsSource | undefined): boolean {
  return source !== undefined && SECRET_FIELDS.some((name) => name in source);
}

function checkSecretSource(source: TlsSource): void {
  const [first, second] = [...SECRET_FIELDS, ...FILE_FIELDS, "ca"].filter((one) => one in source);
  if (second !== undefined) {
    throw new InvalidRequestError(`Cannot use tls.${first} together with tls.${second}`, {
      fix: ["pass either one secret or certificates"],
    });
  }
  if ("secretFile" in source && containsSecret(source.secretFile ?? "")) {
    throw new InvalidRequestError("Cannot use tls.secretFile: it is a secret, and not a path", {
      fix: ["pass it as tls.secret"],
    });
  }
}

export function checkTlsSource(source: TlsSource): void {
  const wanted = "{ secret }, { secretFile }, { directory }, or { ca, certificate, key } as PEM " +
    "texts";
  checkObject("tls", source, wanted);
  const fields: Readonly<Record<string, unknown>> = { ...source };
  const names = isPem(source)
    ? ["ca", "certificate", "key"]
    : [...SECRET_FIELDS, ...FILE_FIELDS, "revokedFile"].filter((one) => one in fields);
  if (names.length === 0) throw invalidArgument("tls", source, wanted);
  for (const one of names) checkText(`tls.${one}`, fields[one]);
  if (hasSecret(source)) checkSecretSource(source);
  const { revoked = [] } = fields;
  const isId = (id: unknown): boolean => typeof id === "string" && parseCredentialId(id) !== null;
  if (Array.isArray(revoked) && revoked.every(isId) && (isPem(source) || revoked.length === 0)) {
    return;
  }
  // The message omits the value, which may be a token.
  throw new InvalidRequestError(
    "Cannot use tls.revoked: expected a list of ids, and certificates given as PEM text",
    {
      fix: ["pass the ids from the revocation list; with TLS files, use tls.revokedFile instead"],
    },
  );
}

export function revocationListPath({ revokedFile, directory, caFile = "" }: TlsFiles): string {
  const folder = directory === undefined ? caFile.replace(/[^/\\]*$/, "") : `${directory}/`;
  return revokedFile ?? `${folder}${REVOKED_FILE}`;
}

function valueOrFailure<Value>(
  result: Promise<Value>,
): Promise<{ value?: Value; failure?: unknown }> {
  return result.then((value) => ({ value }), (failure) => ({ failure }));
}

const FILES_FIX = "give a directory with ca.crt, node.crt and node.key (for a client: client.crt " +
  "and client.key), or all three files";

function isPem(source: TlsSource): source is TlsOptions {
  return "ca" in source;
}

function isSameTls(one: TlsOptions, other: TlsOptions): boolean {
  return one.ca === other.ca && one.certificate === other.certificate && one.key === other.key;
}

/** Adapts a file system for reading TLS files, with a limit on their size. */
export function readableFiles(files: FileSystem): ReadableFiles {
  return {
    readDirectory: (path) => files.readDirectory(path),
    read: (path) => readBytes(files, path, TLS_FILE_BYTES_MAX),
  };
}

interface PemFile {
  readonly path: string;
  readonly wanted: PemContent;
  /** The text in use, which a partly written file must not replace. */
  readonly before?: string | undefined;
}

async function readFile(files: ReadableFiles, { path, wanted, before }: PemFile): Promise<string> {
  try {
    const content = await files.read(path);
    const text = readPem(content, { path, wanted });
    if (text === (before ?? text) || !isTruncated(content)) return text;
    throw new InvalidRequestError(`Cannot use "${path}" as a ${wanted}: it is truncated`);
  } catch (cause) {
    throw unreadableFileError(cause);
  }
}

/** Reports a file error as an invalid option. Returns other errors unchanged. */
function unreadableFileError(cause: unknown): unknown {
  if (!(cause instanceof FileError)) return cause;
  return new InvalidRequestError(cause.message, { cause, fix: [FILES_FIX, MAKE_CERTIFICATES_FIX] });
}
