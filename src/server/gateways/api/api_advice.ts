/** Advice for HTTP clients, which do not know whether the node is the binary or the library. */
import { shellQuote } from "../../../base/text/shell_quote.ts";

export const TLS_FIX = "use https:// and a client certificate, as in curl --cacert ca.crt --cert " +
  "client.crt --key client.key; see raft help tls client";

export const NEW_TOKEN_FIX = "issue a new token: raft tls token NAME --role ROLE";

export function clusterTokenFix(cluster: string): string {
  return `${NEW_TOKEN_FIX} --cluster ${shellQuote(cluster)}`;
}

export const SEND_TOKEN_FIX =
  'use https:// and send a token, as in curl --cacert ca.crt -H "Authorization: Bearer $TOKEN"';

export const ACCEPT_TOKENS_FIX =
  "to use tokens, start the nodes with --api-tokens (option api.tokens)";

export const REFUSED_FIX = "check the cluster: raft status";

export const NO_CUSTOM_MACHINE_FIX =
  "use /v1/kv/KEY, or start the nodes with --state-machine (option stateMachine)";

export const DENIED_FIX = "see raft help access";

export const LEASE_FIX = "grant a new lease: POST /v1/leases?ttl=10s";

export const SQL_KEY_FIX: readonly string[] = [
  "remove the header, and insert the key into a UNIQUE column in the same transaction",
  "if nginx adds the header, replace its configuration with the current ops/nginx_api.conf",
];
