/**
 * The host name checks of `raft doctor`. They detect two common problems:
 * - A node's host name resolves only to a loopback address on its own host.
 * - `localhost` has an IPv4 and an IPv6 address, but the node listens on only one of them.
 *
 * @module
 */
import {
  type HostAndPort,
  isLocalhost,
  isLoopbackHost,
  isLoopbackOrAlias,
  joinAddress,
  LOOPBACKS,
  splitAddress,
} from "../../../base/address.ts";
import { hostNameFix } from "../../../server/node/advice/membership_advice.ts";
import { sourceIpsFor } from "../../../server/node/port/named_listener.ts";
import type { Network, Routes, Runtime } from "../../../base/runtime/runtime.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { Address } from "../../../base/types.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";

const TIMEOUT_MS = 1_000;

/**
 * Checks how the host names in the addresses resolve. It reports nothing for a name that resolves
 * to a non-loopback address.
 */
export async function checkHostNames(
  { network, clock }: Pick<Runtime, "network" | "clock">,
  addresses: readonly Address[],
): Promise<CheckResult[]> {
  const { routes: system } = network;
  if (system === undefined) return [];
  const inTime = (lookup: Promise<readonly string[]>): Promise<readonly string[]> =>
    new Promise((resolve) => {
      const timer = clock.setTimer(() => resolve([]), TIMEOUT_MS);
      void lookup.catch(() => []).then(resolve).finally(() => clock.clearTimer(timer));
    });
  const routes = {
    lookUp: (host: string) => inTime(system.lookUp(host)),
    sourceFor: (address: string) => system.sourceFor(address),
  };
  const nodes = [...new Set(addresses)].flatMap((address) => splitAddress(address) ?? []);
  const checks = nodes.map((node) =>
    isLoopbackOrAlias(node.host)
      ? checkLoopbacks(network, node)
      : checkOwnHostName(node, { network, routes, nodes })
  );
  return (await Promise.all(checks)).flat();
}

/** Returns the hosts that accept a TCP connection on `port`. */
async function findListeningHosts(
  network: Network,
  { hosts, port }: { readonly hosts: readonly string[]; readonly port: number },
): Promise<string[]> {
  const dials = hosts.map((host) =>
    network.connect({ host, port, timeoutMs: TIMEOUT_MS }).then((stream) => {
      stream.start({ data: () => {}, closed: () => {} });
      stream.close();
      return [host];
    }, () => [])
  );
  return (await Promise.all(dials)).flat();
}

/** Warns if a node listens on IPv4 loopback while clients connect to IPv6, or the reverse. */
async function checkLoopbacks(
  network: Network,
  { host, port }: HostAndPort,
): Promise<CheckResult[]> {
  if (!isLocalhost(host) && !LOOPBACKS.includes(host)) return [];
  const open = await findListeningHosts(network, { hosts: LOOPBACKS, port });
  if (open.length === 0 || open.includes(host)) return [];
  const [asked, found] = [joinAddress({ host, port }), joinAddress({ host: open[0]!, port })];
  const both =
    `to listen on both IPv4 and IPv6 loopback, start the node with --listen localhost:${port}`;
  if (!isLocalhost(host)) {
    const text = `nothing listens on ${asked}, but a process listens on ${found}`;
    return [warning("localhost", text, [`connect with -e localhost:${port}`, both])];
  }
  const text = `${asked} is open on ${open.join(" and ")}`;
  if (open[0] === LOOPBACKS[0]) return [ok("localhost", text)];
  return [
    warning("localhost", `${text} only, but clients connect to 127.0.0.1 by default`, [both]),
  ];
}

/**
 * If a node's host name resolves only to loopback here, checks that other nodes can still reach it.
 */
async function checkOwnHostName(
  { host, port }: HostAndPort,
  { network, routes, nodes }: {
    readonly network: Network;
    readonly routes: Omit<Routes, "lookUpOwn">;
    readonly nodes: readonly HostAndPort[];
  },
): Promise<CheckResult[]> {
  const name = "own name";
  const own = await routes.lookUp(host);
  if (own.length === 0 || !own.every(isLoopbackHost)) return [];
  const text = `${host} resolves only to loopback on this machine (${own.join(", ")})`;
  const others = nodes.filter((node) => joinAddress(node) !== joinAddress({ host, port }));
  const ways = await Promise.all(others.map((node) => sourceIpsFor(routes, node.host)));
  const sources = [...new Set(ways.flatMap((way) => way ?? []))];
  if (sources.length === 0) {
    const unknown = others.filter((_, at) => ways[at] === null).map((node) => node.host);
    if (unknown.length > 0) {
      return [warning(name, `${text}, and no route to ${unknown.join(", ")} was found`, [
        "check DNS and the network for those hosts: the node listens on the right interface " +
        "once it finds a route to them",
      ])];
    }
    if (others.length > 0) return [ok(name, `${text}, as do the host names of the other nodes`)];
    return [warning(name, `${text}: no other machine can join this node`, [hostNameFix(host)])];
  }
  const open = await findListeningHosts(network, { hosts: [...own, ...sources], port });
  const closed = sources.filter((source) => !open.includes(source));
  const where = (hosts: string[]): string =>
    hosts.map((one) => joinAddress({ host: one, port })).join(", ");
  if (closed.length === 0) {
    return [ok(name, `${text}; other nodes can connect to ${where(sources)}`)];
  }
  if (open.length === 0) {
    return [ok(
      name,
      `${text}; this is harmless, because the node will listen on ${where(sources)}`,
    )];
  }
  return [problem(name, {
    message: `${text}, and nothing listens on ${where(closed)}, where other nodes connect`,
    fix: [
      "start the node with this version of raft and " +
      `--listen ${shellQuote(joinAddress({ host, port }))}`,
      `or ${hostNameFix(host)}`,
    ],
  })];
}
