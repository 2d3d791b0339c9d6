/**
 * The advice after the removal of a node whose credential would still let it join again.
 *
 * @module
 */
import { hostOf } from "../../base/address.ts";
import { isSecretAuthority } from "../../base/secret_names.ts";
import type { Member } from "../../base/types.ts";
import { Credentials } from "../../wire/security/credentials.ts";
import { HOST_NAME_PREFIX } from "../../wire/security/node_identity.ts";
import type { CommandContext } from "../command.ts";
import { commandHint } from "../line/suggested_command.ts";

/** Returns no note for a cluster without TLS. */
export async function lockOutNotes(
  context: CommandContext,
  { id, address }: Pick<Member, "id" | "address">,
): Promise<string[]> {
  const { tls } = context.connection;
  if (tls === undefined) return [];
  const runtime = await context.runtime();
  const credentials = new Credentials(tls, { ...runtime, holder: "client" });
  // The removal has succeeded, so a file that has changed since then must not fail the command.
  await credentials.read().catch(() => {});
  if (isSecretAuthority(credentials.certificateFacts?.authority.commonName ?? "")) {
    return [`the machine of node ${id} still has the secret: if it is lost, rotate the secret`];
  }
  const issued = await runtime.files.readDirectory("tls").catch((): string[] => []);
  const hostFolder = `${HOST_NAME_PREFIX}${hostOf(address)}`.replace(/[^\w.-]/g, "_");
  const folder = issued.includes(hostFolder) && !issued.includes(`node-${id}`)
    ? hostFolder
    : `node-${id}`;
  const command = commandHint(context, [`tls revoke tls/${folder}`]);
  return [
    `node ${id} can still join again; if its machine is lost, revoke its certificate: ${command}`,
  ];
}
