/**
 * Converts the global `--tls-…` flags into certificate file locations.
 *
 * @module
 */
import type { TlsFiles } from "../../core/transport/credentials.ts";
import type { GlobalValues } from "./command.ts";

/**
 * Returns the TLS files that the flags name, or undefined if no TLS flag is set. Connections are
 * then not encrypted.
 */
export function tlsFilesOf(
  { tlsDir, tlsCa, tlsCert, tlsKey, tlsRevoked }: Pick<
    GlobalValues,
    "tlsDir" | "tlsCa" | "tlsCert" | "tlsKey" | "tlsRevoked"
  >,
): TlsFiles | undefined {
  const files: TlsFiles = {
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

/** Converts `tls` back into flags. The paths are absolute, so that they work from any directory. */
export function flagsOfTls(
  { directory, caFile, certificateFile, keyFile, revokedFile }: TlsFiles,
  files: { absolutePath(path: string): string },
): string[] {
  const paths = { dir: directory, ca: caFile, cert: certificateFile, key: keyFile };
  return Object.entries({ ...paths, revoked: revokedFile })
    .flatMap(([name, path]) =>
      path === undefined ? [] : [`--tls-${name}`, files.absolutePath(path)]
    );
}
