/**
 * Reads the cluster secret for the commands that sign with it.
 *
 * @module
 */
import type { SecretCredentials } from "../wire/security/cluster_secret.ts";
import { readableFiles } from "../wire/security/credentials.ts";
import { SecretReader } from "../wire/security/secret_reader.ts";
import type { CommandContext } from "./command.ts";
import { secretSourceOf } from "./tls_flags.ts";

/** Returns null if no secret is set. */
export async function readSecret(context: CommandContext): Promise<SecretCredentials | null> {
  const source = secretSourceOf(context.globals);
  if (source === undefined) return null;
  const reader = new SecretReader(source);
  await reader.read(async () => readableFiles((await context.runtime()).files));
  return reader.secret;
}
