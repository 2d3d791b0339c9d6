/**
 * The certificates that the global flags name.
 *
 * @module
 */
import type { TlsFiles } from "../../core/transport/credentials.ts";
import type { GlobalValues } from "./command.ts";

/** The files to prove this side with; undefined where none are named: nothing is encrypted. */
export function tlsFilesOf(
  { tlsDir, tlsCa, tlsCert, tlsKey }: Pick<GlobalValues, "tlsDir" | "tlsCa" | "tlsCert" | "tlsKey">,
): TlsFiles | undefined {
  const files: TlsFiles = {
    ...(tlsDir === undefined ? {} : { directory: tlsDir }),
    ...(tlsCa === undefined ? {} : { caFile: tlsCa }),
    ...(tlsCert === undefined ? {} : { certificateFile: tlsCert }),
    ...(tlsKey === undefined ? {} : { keyFile: tlsKey }),
  };
  return Object.keys(files).length === 0 ? undefined : files;
}

/** Where those that this side trusts are; null where nothing says that. */
export function authoritiesFileOf({ directory, caFile }: TlsFiles = {}): string | null {
  return caFile ?? (directory === undefined ? null : `${directory}/ca.crt`);
}
