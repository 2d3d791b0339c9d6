/**
 * DNS lookups for host names that have a trailing dot in a `--find` list or file. Member addresses
 * are stored without the dot, so that `a.example` and `a.example.` are the same member. This module
 * restores the dot for each lookup, so that the resolver does not append a search domain.
 *
 * @module
 */
import type { Network } from "../../base/runtime/runtime.ts";

/** Resolves the hosts in `names` with a trailing dot. The caller may change the set later. */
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
        ownAddresses: () => routes.ownAddresses?.() ?? [],
      },
    },
  };
}
