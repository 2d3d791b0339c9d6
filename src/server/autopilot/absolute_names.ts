/**
 * The names that a `--find` list or file writes with a final dot. A member's address never has that
 * dot, so that `a.example` and `a.example.` are the same member. This module puts the dot back for
 * each lookup, so that the resolver does not append a search domain.
 *
 * @module
 */
import type { Network } from "../../base/runtime/runtime.ts";

/** Returns a network that resolves the hosts in `names` as absolute names. The set may change. */
export function withAbsoluteNames(network: Network, names: ReadonlySet<string>): Network {
  const absolute = (host: string): string => names.has(host) ? `${host}.` : host;
  const { routes } = network;
  return {
    listen: (options) => network.listen(options),
    connect: (options) => network.connect({ ...options, host: absolute(options.host) }),
    ...network.examineTls && { examineTls: network.examineTls.bind(network) },
    ...routes && {
      routes: {
        lookUp: (host) => routes.lookUp(absolute(host)),
        lookUpOwn: (host) => routes.lookUpOwn(absolute(host)),
        sourceFor: (address) => routes.sourceFor(address),
      },
    },
  };
}
