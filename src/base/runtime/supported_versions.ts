/**
 * The oldest supported version of each JavaScript runtime. An older runtime would fail later, with
 * an error that does not name the cause.
 *
 * This module must not import a built-in module, because it runs on unsupported runtimes too.
 *
 * @module
 */
import { InvalidRequestError } from "../errors.ts";

export type RuntimeName = "Node" | "Deno" | "Bun";

type Version = readonly [major: number, minor: number, patch: number];

/** `engines` in package.json and the table in docs/guides/install.md must match these versions. */
const SUPPORTED_FROM: Readonly<Record<RuntimeName, Version>> = {
  Node: [26, 0, 0],
  // Deno 2.5 has no `statfs`. On 2.6.0 and 2.6.1, a client never receives a response.
  Deno: [2, 6, 2],
  // Bun 1.1 has no `statfsSync`.
  Bun: [1, 2, 0],
};

/**
 * The oldest versions on which TLS works, if they are newer than the supported ones. A node also
 * accepts connections. The table in docs/guides/install.md must match.
 */
const TLS_FROM: Readonly<Partial<Record<RuntimeName, Record<"client" | "node", Version>>>> = {
  // Before 2.7.12, a client trusts a server from any CA, or `X509Certificate` is incomplete. Before
  // 2.7.14, a server does not complete the handshake, or does not report the client's certificate.
  Deno: { client: [2, 7, 12], node: [2, 7, 14] },
  // Before 1.2.11, the process crashes with a segmentation fault. Before 1.4, `upgradeTLS` does not
  // support accepted connections.
  Bun: { client: [1, 2, 11], node: [1, 4, 0] },
};

interface VersionGlobals {
  readonly Deno?: { readonly version?: { readonly deno?: string } };
  readonly Bun?: { readonly version?: string };
  readonly process?: { readonly versions?: { readonly node?: string } };
}

function isOlderVersion(version: readonly number[], limit: Version): boolean {
  const differing = limit.findIndex((part, index) => version[index] !== part);
  return differing >= 0 && version[differing]! < limit[differing]!;
}

/** Returns an npm version range. */
export function supportedRange(name: RuntimeName): string {
  return `>=${SUPPORTED_FROM[name].join(".")}`;
}

/** Returns null for a version in an unknown format, which is then accepted. */
function detectRuntimeVersion(
  globals: object,
): { name: RuntimeName; text: string; version: number[] } | null {
  const { Deno: deno, Bun: bun, process } = globals as VersionGlobals;
  // Check Deno and Bun first, because they also report a Node version.
  const [name, text = ""]: [RuntimeName, string | undefined] = deno !== undefined
    ? ["Deno", deno.version?.deno]
    : bun !== undefined
    ? ["Bun", bun.version]
    : ["Node", process?.versions?.node];
  const version = /^(\d+)\.(\d+)\.(\d+)/.exec(text)?.slice(1).map(Number);
  return version === undefined ? null : { name, text, version };
}

function upgradeError(message: string, name: RuntimeName, to: Version): InvalidRequestError {
  const fix = [`upgrade to ${name} ${to.join(".")} or later, or use the compiled binary`];
  return new InvalidRequestError(message, { fix });
}

/** Throws an `InvalidRequestError` if the runtime is too old. */
export function checkRuntimeVersion(globals: object = globalThis): void {
  const runtime = detectRuntimeVersion(globals);
  if (runtime === null) return;
  const { name, text, version } = runtime;
  const from = SUPPORTED_FROM[name];
  if (!isOlderVersion(version, from)) return;
  throw upgradeError(
    `${name} ${text} is not supported: the required version is ${supportedRange(name)}`,
    name,
    from,
  );
}

/** Throws an `InvalidRequestError` if the runtime is too old for a client or a node with TLS. */
export function checkTlsSupport(holder: "client" | "node", globals: object = globalThis): void {
  const runtime = detectRuntimeVersion(globals);
  if (runtime === null) return;
  const { name, text, version } = runtime;
  const from = TLS_FROM[name]?.[holder];
  if (from === undefined || !isOlderVersion(version, from)) return;
  throw upgradeError(
    `A ${holder} with TLS needs ${name} ${from.join(".")} or later, but this is ${name} ${text}`,
    name,
    from,
  );
}
