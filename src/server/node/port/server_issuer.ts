/**
 * Lets a node with a cluster secret issue its own certificate. The X.509 library is loaded only
 * for such a node.
 *
 * @module
 */
import { withoutFinalDot } from "../../../base/address.ts";
import { bareIpv6 } from "../../../base/text/parse_address.ts";
import type { Routes } from "../../../base/runtime/runtime.ts";
import type { ServerIssuer } from "../../../wire/security/secret_reader.ts";

const WILDCARDS: readonly string[] = ["0.0.0.0", "::"];

/** A machine can have thousands of virtual addresses, which would not fit in a handshake. */
const OWN_ADDRESSES_MAX = 32;

/**
 * `hosts` returns the hosts at which the node is reached. Only other programs, such as curl, check
 * them. Nodes and our clients check the name that all nodes of a secret share. A wildcard
 * stands for the addresses of the machine.
 */
export function serverIssuer(
  hosts: () => readonly string[],
  routes: Pick<Routes, "ownAddresses"> | undefined,
): ServerIssuer {
  const expand = (host: string): readonly string[] =>
    WILDCARDS.includes(host) ? routes?.ownAddresses?.().slice(0, OWN_ADDRESSES_MAX) ?? [] : [host];
  return {
    hosts: () => {
      const listed = hosts().flatMap(expand).map(certificateHost).filter((host) => host !== "");
      return [...new Set(listed)];
    },
    async issue(secret, listed) {
      const { issueNodeCredentials } = await import("../../x509/secret_issuer.ts");
      return await issueNodeCredentials(secret, listed);
    },
  };
}

/** A certificate contains no brackets, no zone of an IPv6 address and no final dot. */
function certificateHost(host: string): string {
  return bareIpv6(host) ?? withoutFinalDot(host);
}
