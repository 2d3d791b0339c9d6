/**
 * The TLS credentials of a node or a client, given as PEM strings or as files. Files are reloaded,
 * so a certificate can be rotated without a restart.
 *
 * Files can be replaced during a reload, by renaming each file or their directory. So the CA, the
 * certificate and the key are accepted only as a set. If the new set is unusable, the previous set
 * stays in use.
 *
 * @module
 */
import { MAKE_CERTIFICATES_FIX } from "../../base/security_advice.ts";
import { checkObject, checkText, invalid } from "../../base/checks.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import {
  type Clock,
  FileError,
  type FileSystem,
  type Network,
  NetworkError,
  type ReadableFiles,
  type TlsFacts,
  type TlsOptions,
} from "../../base/runtime/runtime.ts";
import { type PemContent, readPem } from "./pem_file.ts";

/** The locations of the TLS files. Any file without its own path is read from `directory`. */
export interface TlsFiles {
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
}

/**
 * A certificate, its private key and the trusted CAs, either as PEM strings or as files. Files are
 * reloaded after they change.
 */
export type TlsSource = TlsOptions | TlsFiles;

/** The base names of the certificate and key files in a directory, in order of preference. */
const PAIRS = { node: ["node", "tls", "client"], client: ["client", "tls", "node"] } as const;

/** No real certificate file is this large. */
const FILE_BYTES_MAX = 1024 * 1024;

/** The number of attempts to read a consistent set of files, and the delay between attempts. */
const READ_ATTEMPTS = 3;
const READ_RETRY_MS = 50;

export interface CredentialsOptions {
  readonly holder: "node" | "client";
  readonly clock: Clock;
  readonly network: Pick<Network, "examineTls">;
  /** The file system to read from, or a function that lazily loads a minimal read-only one. */
  readonly files: FileSystem | (() => Promise<ReadableFiles>);
  /** Throws to reject newly loaded certificates. */
  readonly check?: (facts: TlsFacts) => void;
}

export class Credentials {
  /** Null before the first read, or if the network implementation cannot parse certificates. */
  facts: TlsFacts | null = null;
  readonly #source: TlsSource;
  readonly #options: CredentialsOptions;
  readonly #listeners = new Set<(current: TlsOptions) => void>();
  #current: TlsOptions | null = null;
  #reading: Promise<boolean> | null = null;

  /** Does not read any file. Call `read` or `latest` to load the credentials. */
  constructor(source: TlsSource, options: CredentialsOptions) {
    this.#source = source;
    this.#options = options;
  }

  /**
   * Loads or reloads the credentials. Concurrent calls share one read.
   *
   * @returns True if the credentials have changed.
   * @throws {InvalidRequestError} If they are unusable. The previous credentials then stay in use.
   */
  read(): Promise<boolean> {
    this.#reading ??= this.#read().finally(() => this.#reading = null);
    return this.#reading;
  }

  /** Like `read`, but never shares a read in progress, which may have missed a recent change. */
  async reload(): Promise<boolean> {
    const wasNew = await this.#reading?.catch(() => false) ?? false;
    return await this.read() || wasNew;
  }

  /** Reloads and returns the credentials. If that fails, returns the last usable credentials. */
  async latest(): Promise<TlsOptions> {
    try {
      await this.read();
    } catch (error) {
      if (this.#current === null) throw error;
    }
    return this.#current!;
  }

  subscribe(listener: (current: TlsOptions) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  async #read(): Promise<boolean> {
    const { clock, check } = this.#options;
    for (let attempt = 1;; attempt += 1) {
      const read = isPem(this.#source) ? this.#source : await this.#readFiles(this.#source);
      if (this.#current !== null && isSame(this.#current, read)) return false;
      try {
        const facts = await this.#examine(read);
        if (facts !== null) check?.(facts);
        this.facts = facts;
        this.#current = read;
        for (const listener of this.#listeners) listener(read);
        return true;
      } catch (error) {
        // Retry, because a rotation may have replaced only some of the files so far.
        if (isPem(this.#source) || attempt === READ_ATTEMPTS) throw error;
      }
      await sleep(clock, READ_RETRY_MS);
    }
  }

  async #examine(tls: TlsOptions): Promise<TlsFacts | null> {
    try {
      return await this.#options.network.examineTls?.(tls) ?? null;
    } catch (cause) {
      throw cause instanceof NetworkError
        ? new InvalidRequestError(cause.message, { cause })
        : cause;
    }
  }

  async #readFiles(source: TlsFiles): Promise<TlsOptions> {
    const { files: from } = this.#options;
    const files = typeof from === "function" ? await from() : readableFiles(from);
    const { directory } = source;
    const inDirectory = (name: string, what: string): string => {
      if (directory !== undefined) return `${directory}/${name}`;
      throw new InvalidRequestError(`Cannot use TLS: no file was given for ${what}`, {
        fix: [FILES_FIX, MAKE_CERTIFICATES_FIX],
      });
    };
    const pair = source.certificateFile === undefined && directory !== undefined
      ? await this.#pairIn(files, directory)
      : PAIRS[this.#options.holder][0];
    const caFile = source.caFile ?? inDirectory("ca.crt", "the certificate authority");
    const ownFile = source.certificateFile ?? inDirectory(`${pair}.crt`, "the certificate");
    const keyFile = source.keyFile ?? inDirectory(`${pair}.key`, "the private key");
    const ca = await readFile(files, { path: caFile, wanted: "certificate" });
    const certificate = await readFile(files, { path: ownFile, wanted: "certificate" });
    const key = await readFile(files, { path: keyFile, wanted: "private key" });
    return { ca, certificate, key };
  }

  async #pairIn(files: ReadableFiles, directory: string): Promise<string> {
    const pairs = PAIRS[this.#options.holder];
    const names = await files.readDirectory(directory).catch((cause) => {
      throw unreadable(cause);
    });
    return pairs.find((name) => names.includes(`${name}.crt`)) ?? pairs[0];
  }
}

export function checkTlsSource(source: TlsSource): void {
  const wanted = "{ directory }, or { ca, certificate, key } as PEM texts";
  checkObject("tls", source, wanted);
  const fields: Readonly<Record<string, unknown>> = { ...source };
  const names = isPem(source)
    ? ["ca", "certificate", "key"]
    : ["directory", "caFile", "certificateFile", "keyFile"].filter((one) => one in fields);
  if (names.length === 0) throw invalid("tls", source, wanted);
  for (const one of names) checkText(`tls.${one}`, fields[one]);
}

const FILES_FIX = "give a directory with ca.crt, node.crt and node.key (for a client: client.crt " +
  "and client.key), or all three files";

function isPem(source: TlsSource): source is TlsOptions {
  return "ca" in source;
}

function isSame(one: TlsOptions, other: TlsOptions): boolean {
  return one.ca === other.ca && one.certificate === other.certificate && one.key === other.key;
}

export function readableFiles(files: FileSystem): ReadableFiles {
  return {
    readDirectory: (path) => files.readDirectory(path),
    read: async (path) => {
      const file = await files.open(path, "read");
      try {
        const content = new Uint8Array(Math.min(await file.size(), FILE_BYTES_MAX));
        return content.subarray(0, await file.read(content, 0));
      } finally {
        await file.close();
      }
    },
  };
}

async function readFile(
  files: ReadableFiles,
  { path, wanted }: { readonly path: string; readonly wanted: PemContent },
): Promise<string> {
  try {
    return readPem(await files.read(path), { path, wanted });
  } catch (cause) {
    throw unreadable(cause);
  }
}

/** Reports a file error as an invalid option. Returns other errors unchanged. */
function unreadable(cause: unknown): unknown {
  if (!(cause instanceof FileError)) return cause;
  return new InvalidRequestError(cause.message, { cause, fix: [FILES_FIX, MAKE_CERTIFICATES_FIX] });
}
