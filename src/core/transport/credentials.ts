/**
 * The credentials of a node or a client: texts, or files, which are read again, so that a new
 * certificate is taken without a new start.
 *
 * Files are replaced while they are read: by a rename of each, or of the directory that holds them
 * all. So they are taken together or not at all: what cannot be used leaves what was.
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

/** Where the files of a certificate are. What is not named is in the directory. */
export interface TlsFiles {
  /**
   * Holds `ca.crt`, and the certificate and key of a node, `node.crt` and `node.key`, or of a
   * client, `client.crt` and `client.key`; where only one such pair is there, it is taken. The
   * names `tls.crt` and `tls.key` mean either.
   */
  readonly directory?: string;
  /** The certificate authorities that the other side must chain to. */
  readonly caFile?: string;
  /** This side's certificate, and those between it and the authority. */
  readonly certificateFile?: string;
  /** Its private key. */
  readonly keyFile?: string;
}

/** A certificate with its key, and whom to trust: as PEM texts, or as files that may change. */
export type TlsSource = TlsOptions | TlsFiles;

/** The pairs that a directory may hold, the first one first, by who has the certificate. */
const PAIRS = { node: ["node", "tls", "client"], client: ["client", "tls", "node"] } as const;

/** More of a file is not read: no certificates are so large. */
const FILE_BYTES_MAX = 1024 * 1024;

/** How often files that do not fit each other are read again, and the pause before, in ms. */
const READ_AGAIN_TIMES = 3;
const READ_AGAIN_MS = 50;

/** What credentials are read with. */
export interface CredentialsOptions {
  /** By that a directory is read. */
  readonly holder: "node" | "client";
  readonly clock: Clock;
  readonly network: Pick<Network, "examineTls">;
  /** Where the source is files: those of a runtime, or what loads no more than reads them. */
  readonly files: FileSystem | (() => Promise<ReadableFiles>);
  /** Throws where they are not to be used for what they say. */
  readonly check?: (facts: TlsFacts) => void;
}

/** The credentials of one node or client. */
export class Credentials {
  /** What they say; null before they are read, and where nobody can tell. */
  facts: TlsFacts | null = null;
  readonly #source: TlsSource;
  readonly #options: CredentialsOptions;
  readonly #followers = new Set<(current: TlsOptions) => void>();
  #current: TlsOptions | null = null;
  #reading: Promise<boolean> | null = null;

  /** Reads nothing yet. */
  constructor(source: TlsSource, options: CredentialsOptions) {
    this.#source = source;
    this.#options = options;
  }

  /**
   * Reads them, again where they were read before.
   *
   * @returns Whether they are others than before.
   * @throws {InvalidRequestError} Where they cannot be used; what was read before stays.
   */
  read(): Promise<boolean> {
    this.#reading ??= this.#read().finally(() => this.#reading = null);
    return this.#reading;
  }

  /** The same for who knows of a change: a reading that is under way may have missed it. */
  async readAfresh(): Promise<boolean> {
    const wasNew = await this.#reading?.catch(() => false) ?? false;
    return await this.read() || wasNew;
  }

  /** What there is now, or what could be used last. */
  async latest(): Promise<TlsOptions> {
    try {
      await this.read();
    } catch (error) {
      if (this.#current === null) throw error;
    }
    return this.#current!;
  }

  /** Hears of each change from now on; call what it returns to hear no more. */
  follow(follower: (current: TlsOptions) => void): () => void {
    this.#followers.add(follower);
    return () => void this.#followers.delete(follower);
  }

  async #read(): Promise<boolean> {
    const { clock, check } = this.#options;
    for (let time = 1;; time += 1) {
      const read = isTexts(this.#source) ? this.#source : await this.#readFiles(this.#source);
      if (this.#current !== null && isSame(this.#current, read)) return false;
      try {
        const facts = await this.#examine(read);
        if (facts !== null) check?.(facts);
        this.facts = facts;
        this.#current = read;
        for (const follower of this.#followers) follower(read);
        return true;
      } catch (error) {
        // One file may be the new one already, and the other not yet.
        if (isTexts(this.#source) || time === READ_AGAIN_TIMES) throw error;
      }
      await sleep(clock, READ_AGAIN_MS);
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
    const files = typeof from === "function" ? await from() : readingFiles(from);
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

/**
 * Refuses an option `tls` that names no credentials.
 *
 * @throws {InvalidRequestError} If it does not.
 */
export function checkTlsSource(source: TlsSource): void {
  const wanted = "{ directory }, or { ca, certificate, key } as PEM texts";
  checkObject("tls", source, wanted);
  const fields: Readonly<Record<string, unknown>> = { ...source };
  const names = isTexts(source)
    ? ["ca", "certificate", "key"]
    : ["directory", "caFile", "certificateFile", "keyFile"].filter((one) => one in fields);
  if (names.length === 0) throw invalid("tls", source, wanted);
  for (const one of names) checkText(`tls.${one}`, fields[one]);
}

const FILES_FIX = "give a directory with ca.crt, node.crt and node.key (for a client: client.crt " +
  "and client.key), or all three files";

/** Whether credentials are PEM texts, and not files. */
function isTexts(source: TlsSource): source is TlsOptions {
  return "ca" in source;
}

function isSame(one: TlsOptions, other: TlsOptions): boolean {
  return one.ca === other.ca && one.certificate === other.certificate && one.key === other.key;
}

/** Reads whole files of a runtime. */
function readingFiles(files: FileSystem): ReadableFiles {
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

/** A file that is not there is an option that cannot be meant. */
function unreadable(cause: unknown): unknown {
  if (!(cause instanceof FileError)) return cause;
  return new InvalidRequestError(cause.message, { cause, fix: [FILES_FIX, MAKE_CERTIFICATES_FIX] });
}
