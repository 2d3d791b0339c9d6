/**
 * The differences between the `fetch` functions of Bun, Node and Deno.
 *
 * @module
 */
import type { Runtime } from "./runtime.ts";

export interface EnvironmentProxy {
  readonly variable: string;
  /** `HOST[:PORT]`, without credentials. */
  readonly host: string;
}

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * True if `fetch` is known to send a streamed body with the given Content-Length. Deno replaces the
 * header with chunked encoding, which S3 rejects.
 */
export function canStreamWithLength({ name }: Pick<Runtime, "name">): boolean {
  return name === "node" || name === "bun";
}

/**
 * Returns the proxy that the environment variables select for `url`, or null if there is none. The
 * result is only for error messages, because the runtime selects the proxy itself.
 */
export function proxyFor(
  url: URL,
  { runtime, environment }: {
    readonly runtime: Pick<Runtime, "name">;
    readonly environment: Environment;
  },
): EnvironmentProxy | null {
  if (runtime.name === "node" && environment["NODE_USE_ENV_PROXY"] !== "1") return null;
  const variableOf = (lower: string): string | undefined => {
    const upper = lower.toUpperCase();
    const names = runtime.name === "deno" ? [upper, lower] : [lower, upper];
    return names.find((name) => environment[name]);
  };
  const variable = variableOf(`${url.protocol.slice(0, -1)}_proxy`) ??
    (runtime.name === "node" ? undefined : variableOf("all_proxy"));
  if (variable === undefined) return null;
  const exceptions = environment[variableOf("no_proxy") ?? ""]?.toLowerCase().split(/[\s,]+/);
  if (exceptions?.some((exception) => matchesNoProxyEntry(url, exception))) return null;
  // The value may lack a scheme, and its password may contain any character.
  const host = environment[variable]!.replace(/^.*@|^\w+:\/\//s, "").split("/")[0]!;
  return { variable, host };
}

/** True if an entry of NO_PROXY covers the URL. */
function matchesNoProxyEntry({ host, hostname }: URL, entry: string): boolean {
  const [, network, bits] = /^([\d.]+)\/(\d+)$/.exec(entry) ?? [];
  if (network !== undefined) {
    const prefixOf = (address: string): number => {
      const value = address.split(".").reduce((sum, byte) => sum * 256 + Number(byte), 0);
      return Math.floor(value / 2 ** (32 - Number(bits)));
    };
    return prefixOf(hostname) === prefixOf(network);
  }
  const domain = entry.replace(/^\*?\./, "");
  if (domain === "") return false;
  return entry === "*" || hostname === `[${entry}]` ||
    [host, hostname].some((name) => name === domain || name.endsWith(`.${domain}`));
}
