/**
 * Converts the cluster secret and the global `--tls-…` flags into the option `tls`.
 *
 * @module
 */
import { SECRET_FILE_FLAG } from "../base/advice/tls_advice.ts";
import type { TlsFiles } from "../wire/security/credentials.ts";
import type { GlobalValues } from "./command.ts";

type SecretValues = Pick<GlobalValues, "secret"> & { readonly secretFile?: string | undefined };
type TlsValues =
  & SecretValues
  & Pick<GlobalValues, "tlsDir" | "tlsCa" | "tlsCert" | "tlsKey" | "tlsRevoked">;

/** Returns undefined if no secret is set. A file overrides the variable RAFT_SECRET. */
export function secretSourceOf({ secret, secretFile }: SecretValues): TlsFiles | undefined {
  if (secretFile !== undefined) return { secretFile };
  return secret === undefined ? undefined : { secret };
}

export function hasCertificateFlag({ tlsDir, tlsCa, tlsCert, tlsKey }: TlsValues): boolean {
  return [tlsDir, tlsCa, tlsCert, tlsKey].some((path) => path !== undefined);
}

/**
 * Returns the secret or the TLS files, or undefined if neither is set. Connections are then not
 * encrypted. A certificate overrides a secret, so that an operator's shell can try the credential
 * of an application.
 */
export function tlsFilesOf(values: TlsValues): TlsFiles | undefined {
  const { tlsDir, tlsCa, tlsCert, tlsKey, tlsRevoked } = values;
  const files: TlsFiles = {
    ...(hasCertificateFlag(values) ? {} : secretSourceOf(values)),
    ...(tlsDir === undefined ? {} : { directory: tlsDir }),
    ...(tlsCa === undefined ? {} : { caFile: tlsCa }),
    ...(tlsCert === undefined ? {} : { certificateFile: tlsCert }),
    ...(tlsKey === undefined ? {} : { keyFile: tlsKey }),
    ...(tlsRevoked === undefined ? {} : { revokedFile: tlsRevoked }),
  };
  return Object.keys(files).length === 0 ? undefined : files;
}

/** Returns the path of the trusted CA certificates, or null if none is configured. */
export function caFilePath({ directory, caFile }: TlsFiles = {}): string | null {
  return caFile ?? (directory === undefined ? null : `${directory}/ca.crt`);
}

/**
 * Converts `tls` back into flags. The paths are absolute, so that they work from any directory. A
 * secret in RAFT_SECRET has no flag.
 */
export function flagsOfTls(
  { secretFile, directory, caFile, certificateFile, keyFile, revokedFile }: TlsFiles,
  files: { absolutePath(path: string): string },
): string[] {
  const paths = {
    [SECRET_FILE_FLAG]: secretFile,
    "--tls-dir": directory,
    "--tls-ca": caFile,
    "--tls-cert": certificateFile,
    "--tls-key": keyFile,
    "--tls-revoked": revokedFile,
  };
  return Object.entries(paths)
    .flatMap(([flag, path]) => path === undefined ? [] : [flag, files.absolutePath(path)]);
}
