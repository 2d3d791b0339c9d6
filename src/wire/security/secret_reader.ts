/**
 * Reads a cluster secret from a text or a file, and keeps the certificates that come from it.
 *
 * @module
 */
import { decodeText } from "../../base/text/decode_text.ts";
import { InvalidRequestError } from "../../base/errors.ts";
import {
  FileError,
  isFromSecret,
  type ReadableFiles,
  type TlsOptions,
} from "../../base/runtime/runtime.ts";
import { SECRET_VARIABLE } from "../../base/secret_names.ts";
import { NEW_SECRET_FIX } from "../../base/advice/security_advice.ts";
import { openSecrets, type SecretCredentials } from "./cluster_secret.ts";

/** Exactly one of the fields is set. */
interface SecretLocation {
  readonly secret?: string | undefined;
  readonly secretFile?: string | undefined;
}

/** Issues the certificate of a server. Clients omit it, and so load no X.509 library. */
export interface ServerIssuer {
  /** The hosts that the certificate must list. After they change, it is issued again. */
  hosts(): readonly string[];
  issue(secret: SecretCredentials, hosts: readonly string[]): Promise<TlsOptions>;
}

export class SecretReader {
  /** Null before the first read. */
  secret: SecretCredentials | null = null;
  readonly #location: SecretLocation;
  readonly #issuer: ServerIssuer | undefined;
  #text = "";
  #issued: { readonly hosts: string; readonly tls: TlsOptions } | null = null;

  constructor(location: SecretLocation, issuer?: ServerIssuer) {
    this.#location = location;
    this.#issuer = issuer;
  }

  /**
   * Returns the credentials of a server, or those of an operator if there is no issuer. They stay
   * the same until the secrets or the hosts change.
   *
   * @throws {InvalidRequestError} If the file is unreadable, or the text is not a secret.
   */
  async read(files: () => Promise<Pick<ReadableFiles, "read">>): Promise<TlsOptions> {
    const { secret = "", secretFile } = this.#location;
    const text = secretFile === undefined ? secret : await readText(await files(), secretFile);
    if (this.secret === null || text !== this.#text) {
      const origin = secretFile === undefined
        ? `${SECRET_VARIABLE} (option tls.secret)`
        : `the content of "${secretFile}"`;
      this.secret = await openSecrets(text, origin);
      this.#text = text;
      this.#issued = null;
    }
    const hosts = this.#issuer?.hosts() ?? [];
    if (this.#issued?.hosts !== hosts.join()) {
      const { ca, certificate, key } = await this.#issuer?.issue(this.secret, hosts) ?? this.secret;
      const mark = this.#issuer === undefined && { [isFromSecret]: true } as const;
      this.#issued = { hosts: hosts.join(), tls: { ca, certificate, key, ...mark } };
    }
    return this.#issued.tls;
  }
}

async function readText(files: Pick<ReadableFiles, "read">, path: string): Promise<string> {
  try {
    return decodeText(await files.read(path), `The secret file "${path}"`);
  } catch (cause) {
    if (!(cause instanceof FileError)) throw cause;
    throw new InvalidRequestError(`Cannot read the cluster secret: ${cause.message}`, {
      cause,
      fix: [
        "check that the file exists and is readable",
        NEW_SECRET_FIX,
      ],
    });
  }
}
