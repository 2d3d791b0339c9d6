/**
 * The oldest supported version of each JavaScript runtime. An older runtime would fail later, with
 * an error that does not name the cause.
 *
 * This module must not import a built-in module, because it runs on unsupported runtimes too.
 *
 * @module
 */
import { InvalidRequestError } from "../base/errors.ts";

export type RuntimeName = "Node" | "Deno" | "Bun";

type Version = readonly [major: number, minor: number, patch: number];

/** `engines` in package.json and the table in docs/guides/install.md must match these versions. */
const SUPPORTED_FROM: Readonly<Record<RuntimeName, Version>> = {
  // In 26.10, `node:ffi` cannot call a function by its address.
  Node: [26, 15, 1],
  Deno: [2, 9, 9],
  Bun: [1, 5, 0],
};

interface VersionGlobals {
  readonly Deno?: { readonly version?: { readonly deno?: string } };
  readonly Bun?: { readonly version?: string };
  readonly process?: { readonly versions?: { readonly node?: string } };
}

/** Some fast paths rely on undocumented behavior of Bun, so an untested release does without them. */
export const IS_TESTED_BUN: boolean =
  (globalThis as VersionGlobals).Bun?.version?.startsWith("1.5.") === true;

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

/** Throws an `InvalidRequestError` if the runtime is too old. */
export function checkRuntimeVersion(globals: object = globalThis): void {
  const runtime = detectRuntimeVersion(globals);
  if (runtime === null) return;
  const { name, text, version } = runtime;
  const from = SUPPORTED_FROM[name];
  if (!isOlderVersion(version, from)) return;
  throw new InvalidRequestError(
    `${name} ${text} is not supported: the required version is ${supportedRange(name)}`,
    { fix: [`upgrade to ${name} ${from.join(".")} or later, or use the compiled binary`] },
  );
}
