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

/** `before` is exclusive. */
interface VersionRange {
  readonly from: Version;
  readonly before?: Version;
}

/** `engines` in package.json and the table in docs/guides/install.md must match these ranges. */
const SUPPORTED: Readonly<Record<RuntimeName, readonly VersionRange[]>> = {
  // `zlib.crc32` was added in 20.15 and 22.2. Node 21 does not have it.
  Node: [{ from: [20, 15, 0], before: [21, 0, 0] }, { from: [22, 2, 0] }],
  // Deno 2.5 has no `statfs`. On 2.6.0 and 2.6.1, a client never receives a response.
  Deno: [{ from: [2, 6, 2] }],
  // Bun 1.1 has no `statfsSync`.
  Bun: [{ from: [1, 2, 0] }],
};

interface VersionGlobals {
  readonly Deno?: { readonly version?: { readonly deno?: string } };
  readonly Bun?: { readonly version?: string };
  readonly process?: { readonly versions?: { readonly node?: string } };
}

function isBefore(version: readonly number[], limit: Version): boolean {
  const differing = limit.findIndex((part, index) => version[index] !== part);
  return differing >= 0 && version[differing]! < limit[differing]!;
}

/** Returns an npm version range. */
export function supportedRange(name: RuntimeName): string {
  return SUPPORTED[name]
    .map(({ from, before }) => `${before === undefined ? ">=" : "^"}${from.join(".")}`)
    .join(" || ");
}

/** A version in an unknown format is accepted. */
function checkVersion(name: RuntimeName, text: string | undefined): void {
  const version = /^(\d+)\.(\d+)\.(\d+)/.exec(text ?? "")?.slice(1).map(Number);
  if (version === undefined) return;
  const ranges = SUPPORTED[name];
  const contains = ({ from, before }: VersionRange): boolean =>
    !isBefore(version, from) && (before === undefined || isBefore(version, before));
  if (ranges.some(contains)) return;
  const next = ranges.find(({ from }) => isBefore(version, from))!.from.join(".");
  throw new InvalidRequestError(
    `${name} ${text} is not supported: the required version is ${supportedRange(name)}`,
    { fix: [`upgrade to ${name} ${next} or later, or use the compiled binary`] },
  );
}

/** Throws an `InvalidRequestError` if the runtime is too old. */
export function checkRuntimeVersion(globals: object = globalThis): void {
  const { Deno: deno, Bun: bun, process } = globals as VersionGlobals;
  // Check Deno and Bun first, because they also report a Node version.
  if (deno !== undefined) checkVersion("Deno", deno.version?.deno);
  else if (bun !== undefined) checkVersion("Bun", bun.version);
  else checkVersion("Node", process?.versions?.node);
}
