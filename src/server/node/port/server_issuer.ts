/**
 * Lets a node with a cluster secret issue its own certificate. The X.509 library is loaded only
 * for such a node.
 *
 * @module
 */
import { withoutFinalDot } from "../../../base/address.ts";
import type { ServerIssuer } from "../../../core/transport/secret_reader.ts";

const NOT_DIALED: readonly string[] = ["", "0.0.0.0", "::"];

/**
 * `hosts` returns the hosts at which the node is reached. Only other programs, such as curl, check
 * them. Nodes and our clients check the name that all nodes of a secret share.
 */
export function serverIssuer(hosts: () => readonly string[]): ServerIssuer {
  return {
    hosts: () => {
      const listed = hosts().map(certificateHost).filter((host) => !NOT_DIALED.includes(host));
      return [...new Set(listed)];
    },
    async issue(secret, listed) {
      const { issueNodeCredentials } = await import("../../../core/x509/secret_issuer.ts");
      return await issueNodeCredentials(secret, listed);
    },
  };
}

/** A certificate contains neither the zone of an IPv6 address nor a final dot. */
function certificateHost(host: string): string {
  return withoutFinalDot(host.replace(/%.*/, ""));
}
