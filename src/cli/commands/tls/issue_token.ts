/**
 * Issues a bearer token for the HTTP API, with the key of a CA or a cluster secret.
 *
 * @module
 */
import { randomHexId } from "../../../base/runtime/runtime.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { CLUSTER_DEFAULT } from "../../../base/types.ts";
import { UsageError } from "../../../base/usage_error.ts";
import type { Caller } from "../../../wire/messages/hello.ts";
import { signToken } from "../../../server/gateways/api/bearer_token.ts";
import type { CommandContext, CommandResult } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { pemOfKey } from "../../../server/x509/issue_certificate.ts";
import { readValidAuthority, type Signer } from "./issued_files.ts";

interface TokenRequest extends Caller, Signer {
  /** Default: the cluster that the CA names, or for a secret the global setting. */
  readonly cluster: string | undefined;
  readonly validMs: number;
}

/** The token expires no later than the CA. */
export async function issueToken(
  context: CommandContext,
  request: TokenRequest,
): Promise<CommandResult> {
  const { name, role, ca, secret, validMs } = request;
  const { clock, random } = await context.runtime();
  const nowMs = clock.wallMs();
  const { certificate, key } = await readValidAuthority(context.host.files, request, nowMs);
  const cluster = request.cluster ??
    (secret === null ? certificate.organization : context.globals.cluster ?? CLUSTER_DEFAULT);
  if (cluster === "") {
    throw new UsageError(`The CA certificate in "${ca}" contains no cluster name`, {
      fix: ["add --cluster NAME"],
    });
  }
  const id = randomHexId(random);
  const expiresAtMs = Math.min(Math.ceil((nowMs + validMs) / 1000) * 1000, certificate.expiresAtMs);
  const claims = { id, name, role, cluster, startsAtMs: nowMs, expiresAtMs };
  const token = await signToken(claims, pemOfKey(key.pkcs8));
  if (token === null) {
    throw new CommandFailure(`Cannot sign a token with "${ca}/ca.key"`, {
      exit: ExitCode.badData,
      why: ["tokens use the algorithm ES256, which needs a key on the curve P-256"],
      fix: [
        `create a CA for tokens: raft tls ca --cluster ${shellQuote(cluster)} --out DIR`,
        "append DIR/ca.crt to ca.crt on every node, and run this command with --ca DIR",
      ],
    });
  }
  const expires = new Date(expiresAtMs).toISOString();
  return {
    document: { token, id, name, cluster, role, expires },
    text: `${token}\n`,
    notes: [
      `token for ${name} of cluster ${cluster}, valid until ${expires}`,
      `to revoke it: raft tls revoke ${id}`,
    ],
  };
}
