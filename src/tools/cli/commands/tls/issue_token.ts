/**
 * Issues a bearer token for the HTTP API, with the key of a CA.
 *
 * @module
 */
import { randomHexId } from "../../../../base/runtime/runtime.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import type { Caller } from "../../../../core/wire/messages/hello.ts";
import { signToken } from "../../../../server/gateways/api/bearer_token.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { pemOfKey } from "../../../../core/x509/issue_certificate.ts";
import { NO_ROLE_NOTE, readValidAuthority } from "./issued_files.ts";

interface TokenRequest extends Caller {
  /** The directory of the CA. */
  readonly ca: string;
  /** Default: the cluster that the CA names. */
  readonly cluster: string | undefined;
  readonly validMs: number;
}

/** The token expires no later than the CA. */
export async function issueToken(
  context: CommandContext,
  request: TokenRequest,
): Promise<CommandResult> {
  const { name, ca, validMs } = request;
  // As in a certificate, these names restrict the client.
  const role = request.role ?? (name === "reader" || name === "writer" ? name : null);
  const { clock, random } = await context.runtime();
  const nowMs = clock.wallMs();
  const { certificate, key } = await readValidAuthority(context.host.files, ca, nowMs);
  const cluster = request.cluster ?? certificate.organization;
  if (cluster === "") {
    throw new UsageError(`The CA certificate in "${ca}" contains no cluster name`, {
      fix: ["add --cluster NAME"],
    });
  }
  const id = randomHexId(random);
  const expiresAtMs = Math.min(Math.ceil((nowMs + validMs) / 1000) * 1000, certificate.expiresAtMs);
  const token = await signToken({ id, name, role, cluster, expiresAtMs }, pemOfKey(key.pkcs8));
  if (token === null) {
    throw new CommandFailure(`Cannot sign a token with "${ca}/ca.key"`, {
      exit: ExitCode.badData,
      why: ["tokens use the algorithm ES256, which needs a key on the curve P-256"],
      fix: [
        `create a CA for tokens: raft tls ca --cluster ${cluster} --out DIR`,
        "append DIR/ca.crt to ca.crt on every node, and run this command with --ca DIR",
      ],
    });
  }
  const expires = new Date(expiresAtMs).toISOString();
  return {
    document: { token, id, name, cluster, role, expires },
    text: `${token}\n`,
    warnings: role === null ? [NO_ROLE_NOTE] : [],
    notes: [
      `token for ${name} of cluster ${cluster}, valid until ${expires}`,
      `to revoke it: raft tls revoke ${id}`,
    ],
  };
}
