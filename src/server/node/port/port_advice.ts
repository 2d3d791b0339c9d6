/** Advice about who may connect to a node's ports. */
import type { Words } from "../../../base/advice.ts";
import { InvalidRequestError } from "../../../base/errors.ts";
import type { Address } from "../../../base/types.ts";

/** Advice for a node without credentials on a network address. */
const OPEN_PORT_FIX: readonly Words[] = [
  {
    program: 'for a new cluster, run "raft secret new" once, and give the result to every node ' +
      "and client: tls: { secret }",
    command: 'for a new cluster, run "raft secret new" once, and set RAFT_SECRET to the result ' +
      "for every node and client",
  },
  {
    program: "to join a cluster that has a secret or certificates, pass them in the option tls",
    command: "to join a cluster that has a secret or certificates, set RAFT_SECRET or --tls-dir",
  },
  {
    program: "if the cluster already runs without credentials, or you trust everyone on the " +
      "network, set insecure: true",
    command: "if the cluster already runs without credentials, or you trust everyone on the " +
      "network, add --insecure (RAFT_INSECURE=true)",
  },
];

/** Advice for a node with optional TLS on a network address. */
const OPTIONAL_TLS_FIX: readonly Words[] = [
  {
    program: "if all nodes and clients have credentials, remove tlsOptional",
    command: "if all nodes and clients have credentials, remove --tls-optional",
  },
  {
    program: "until then, also set insecure: true",
    command: "until then, add --insecure (RAFT_INSECURE=true)",
  },
];

const RISK = "anyone who can reach this address could read, change and delete all data";

export function openPortError(address: Address): InvalidRequestError {
  const message = `Cannot listen on ${address} without credentials: ${RISK}`;
  return new InvalidRequestError(message, { fix: OPEN_PORT_FIX });
}

export function disguisedUsersError(address: Address): InvalidRequestError {
  const message =
    `Cannot listen on ${address} without credentials: in this user namespace, other ` +
    "users of the machine appear as the node's own user, and would have full access";
  const fix = [
    ...OPEN_PORT_FIX,
    "or run the node under a user id other than 65534",
    "on Deno outside a user namespace, add -A, which lets the node verify that",
  ];
  return new InvalidRequestError(message, { fix });
}

export function optionalTlsError(address: Address): InvalidRequestError {
  const message = {
    program: `Cannot listen on ${address} with tlsOptional: ${RISK}`,
    command: `Cannot listen on ${address} with --tls-optional: ${RISK}`,
  };
  return new InvalidRequestError(message, { fix: OPTIONAL_TLS_FIX });
}

export const TLS_IS_OPTIONAL = "it still accepts plaintext connections without credentials; " +
  "after all nodes and clients have credentials, restart it without --tls-optional (option " +
  "tlsOptional) and --insecure";

export const INSECURE_LEFT_OVER = "--insecure (option insecure) is left over, and has no effect " +
  "on a node that requires credentials; remove it";

/** Advice for HTTP clients that connect to a node's main port. It must be ASCII. */
export const NOT_AN_HTTP_PORT =
  "This is the main port of a raft node, which does not serve HTTP.\n" +
  "For the HTTP API, start the node with --api HOST:PORT (option api), and use that port.\n" +
  "For the web page and the metrics, use --http HOST:PORT (option monitor).\n";
