/**
 * The TLS checks of `raft tls check` and `raft doctor`, for a directory, a single file or the
 * certificate of a running node.
 */
import { type HostAndPort, joinAddress } from "../../../base/address.ts";
import { counted } from "../../../base/text/counted.ts";
import { RaftError } from "../../../base/errors.ts";
import { baseName } from "../../../base/runtime/file_path.ts";
import { FileError, NetworkError, type TlsOptions } from "../../../base/runtime/runtime.ts";
import { readPrivateKey } from "../../../adapters/tls/private_key.ts";
import { fetchServerChain } from "../../host/served_certificates.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { type PemContent, readPem } from "../../../wire/security/pem_file.ts";
import {
  Credentials,
  hasSecret,
  revocationListPath,
  type TlsFiles,
} from "../../../wire/security/credentials.ts";
import { readRevocationList } from "../../../wire/security/revocation_list.ts";
import type { CommandContext } from "../../command.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";
import { denialAdvice } from "../../errors/denial_advice.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { caFilePath } from "../../tls_flags.ts";
import { Certificate, parseCertificates } from "../../../server/x509/certificate.ts";
import { checkAuthorities, checkCertificate, checkKey } from "./check_certificate.ts";

/** The base names of the certificate and key files, each with its expected holder. */
const PAIRS = [["node", "node"], ["client", "client"], ["tls", undefined]] as const;

const OTHERS_READ = 0o044;

interface CredentialPaths {
  readonly certificate: string;
  readonly key: string;
  readonly holder?: "node" | "client" | undefined;
}

export class CredentialChecks {
  readonly results: CheckResult[] = [];
  /** The ids on the revocation list of the checked files. */
  revokedIds: ReadonlySet<string> = new Set();
  readonly #context: CommandContext;
  readonly #nowMs: number;

  constructor(context: CommandContext, nowMs: number) {
    this.#context = context;
    this.#nowMs = nowMs;
  }

  /** Checks the secret, or the files given by the TLS flags. */
  async checkFlags(files: TlsFiles): Promise<void> {
    if (hasSecret(files)) return await this.#checkSecret(files);
    const { directory = ".", caFile, certificateFile, keyFile } = files;
    if (certificateFile === undefined || keyFile === undefined) {
      return await this.checkDirectory(directory, files).catch((error) =>
        this.#recordFileError(directory, error)
      );
    }
    await this.#checkRevocationList(files);
    const pair = { certificate: certificateFile, key: keyFile };
    await this.#checkFiles(caFile ?? `${directory}/ca.crt`, [pair]);
  }

  async checkDirectory(directory: string, flags?: TlsFiles): Promise<void> {
    const names = await (await this.#context.runtime()).files.readDirectory(directory);
    const pairs = PAIRS.filter(([name]) => names.some((one) => one.startsWith(`${name}.`)))
      .map(([name, holder]): CredentialPaths => ({
        certificate: `${directory}/${name}.crt`,
        key: `${directory}/${name}.key`,
        holder,
      }));
    await this.#checkRevocationList(flags ?? { directory });
    const authorities = await this.#checkFiles(`${directory}/ca.crt`, pairs);
    if (names.includes("ca.key") && authorities !== null) {
      await this.#checkKey(`${directory}/ca.key`, authorities, "ca.crt");
    }
  }

  async #checkSecret(source: TlsFiles): Promise<void> {
    const { secretFile } = source;
    try {
      const { ca } = await this.#loadClientCredentials(source);
      const names = parseCertificates(ca).map(({ commonName }) => `"${commonName}"`);
      this.results.push(ok("secret", `valid; trusts ${names.join(" and ")}`));
    } catch (error) {
      return this.#recordFileError("secret", error);
    }
    if (secretFile !== undefined) await this.#checkKeyPermissions(secretFile);
  }

  async #checkRevocationList(files: TlsFiles): Promise<void> {
    const path = revocationListPath(files);
    try {
      const content = await this.#context.host.files.read(path);
      this.revokedIds = new Set(readRevocationList(content, path).keys());
      this.results.push(ok(baseName(path), counted(this.revokedIds.size, "revoked id")));
    } catch (error) {
      const isAbsent = error instanceof FileError && error.code === "ENOENT";
      if (!isAbsent || files.revokedFile !== undefined) this.#recordFileError(path, error);
    }
  }

  #checkRevoked(name: string, { ids, commonName }: Certificate): void {
    if (!ids.some((id) => this.revokedIds.has(id))) return;
    this.results.push(problem(name, {
      message: `the certificate of "${commonName}" has been revoked`,
      fix: denialAdvice(["certificate_revoked"]),
      exit: ExitCode.denied,
    }));
  }

  /** Returns the CA certificates, or null if the CA file is unusable. */
  async #checkFiles(ca: string, pairs: readonly CredentialPaths[]): Promise<Certificate[] | null> {
    const trusted = await this.#readPemFile(ca, "certificate", parseCertificates);
    if (trusted !== null) {
      const options = { name: baseName(ca), nowMs: this.#nowMs };
      this.results.push(...checkAuthorities(trusted, options));
    }
    for (const { certificate, key, holder } of pairs) {
      const presented = await this.#readPemFile(certificate, "certificate", parseCertificates);
      const name = baseName(certificate);
      if (presented !== null) {
        const options = { name, nowMs: this.#nowMs, holder };
        this.results.push(...await checkCertificate(presented, trusted, options));
        this.#checkRevoked(name, presented[0]!);
      }
      await this.#checkKey(key, presented?.slice(0, 1) ?? null, name);
    }
    return trusted;
  }

  /** The file may contain a private key, CA certificates or a leaf certificate. */
  async checkFile(path: string): Promise<void> {
    const { name, nowMs } = { name: baseName(path), nowMs: this.#nowMs };
    const content = await this.#context.host.files.read(path);
    try {
      readPrivateKey(readPem(content, { path, wanted: "private key" }));
      this.results.push(ok(name, "a valid private key"));
      return await this.#checkKeyPermissions(path);
    } catch (error) {
      if (!(error instanceof RaftError)) throw error;
    }
    const presented = await this.#readPemFile(path, "certificate", parseCertificates);
    if (presented === null) return;
    this.results.push(
      ...presented[0]!.isAuthority
        ? checkAuthorities(presented, { name, nowMs })
        : await checkCertificate(presented, null, { name, nowMs }),
    );
  }

  async checkServer(
    address: HostAndPort,
    { name, files }: { readonly name: string; readonly files: TlsFiles | undefined },
  ): Promise<void> {
    const timeoutMs = this.#context.remainingMs();
    let served: Uint8Array[];
    // The file checks report unusable credentials.
    const clientTls = files ? await this.#loadClientCredentials(files).catch(() => null) : null;
    try {
      served = await fetchServerChain({ ...address, timeoutMs, clientTls });
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
      const isPlain = error.code === "ETLSPLAIN";
      const fix = isPlain
        ? "start the node with a cluster secret or --tls-dir DIR"
        : "check the address, and that the node is running";
      const exit = isPlain ? ExitCode.denied : ExitCode.unreachable;
      this.results.push(problem(name, { message: error.message, fix: [fix], exit }));
      return;
    }
    const presented = served.map((content) => new Certificate(new Uint8Array(content).buffer));
    const trusted = hasSecret(files)
      ? clientTls && parseCertificates(clientTls.ca)
      : await this.#readCaFile(files);
    const options = {
      name,
      nowMs: this.#nowMs,
      holder: "node",
      address: joinAddress(address),
    } as const;
    this.results.push(...await checkCertificate(presented, trusted, options));
    this.#checkRevoked(name, presented[0]!);
  }

  async #readCaFile(files: TlsFiles | undefined): Promise<Certificate[] | null> {
    const ca = caFilePath(files);
    return ca === null ? null : await this.#readPemFile(ca, "certificate", parseCertificates);
  }

  async #loadClientCredentials(source: TlsFiles): Promise<TlsOptions> {
    const runtime = await this.#context.runtime();
    return await new Credentials(source, { ...runtime, holder: "client" }).reloadOrCurrent();
  }

  async #readPemFile<T>(
    path: string,
    wanted: PemContent,
    parse: (pem: string) => T,
  ): Promise<T | null> {
    try {
      const content = await this.#context.host.files.read(path);
      return parse(readPem(content, { path, wanted }));
    } catch (error) {
      this.#recordFileError(path, error);
      return null;
    }
  }

  #recordFileError(path: string, error: unknown): void {
    if (!(error instanceof Error)) throw error;
    const name = baseName(path);
    const { message } = error;
    if (error instanceof FileError) {
      const exit = error.code === "ENOENT" ? ExitCode.notFound : ExitCode.denied;
      this.results.push(
        problem(name, { message, fix: ["check that the file exists and is readable"], exit }),
      );
    } else if (error instanceof RaftError) {
      this.results.push(problem(name, { message, fix: error.fix, exit: ExitCode.badData }));
    } else {
      this.results.push(problem(name, {
        message: `the file is damaged or has an unsupported format: ${message}`,
        fix: ["copy the file again; if it is intact, reissue it with an ECDSA P-256 key"],
        exit: ExitCode.badData,
      }));
    }
  }

  async #checkKey(path: string, of: readonly Certificate[] | null, file: string): Promise<void> {
    const key = await this.#readPemFile(path, "private key", readPrivateKey);
    if (key === null) return;
    if (of !== null) this.results.push(checkKey(key, of, { name: baseName(path), file }));
    await this.#checkKeyPermissions(path);
  }

  async #checkKeyPermissions(path: string): Promise<void> {
    const { mode = 0 } = await this.#context.host.resources.ownership(path) ?? {};
    if ((mode & OTHERS_READ) === 0) return;
    this.results.push(
      warning(baseName(path), `other users can read this private key (mode ${mode.toString(8)})`, [
        `restrict access: chmod 600 ${shellQuote(path)}`,
      ]),
    );
  }
}
