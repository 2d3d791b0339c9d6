/**
 * Built-in modules that are loaded when one of their properties is first read.
 *
 * On Bun, most built-in modules are JavaScript, and loading one takes 1 to 10 ms. The files that
 * every CLI command loads therefore use these objects instead of static imports, and read no
 * property at their top level. tests/cli/loading_test.ts checks the imports.
 *
 * @module
 */

function lazyModuleProxy<Module extends object>(name: string): Module {
  let loaded: Module | undefined;
  return new Proxy({} as Module, {
    get: (_, key) => (loaded ??= loadBuiltinModule(name) as Module)[key as keyof Module],
  });
}

function loadBuiltinModule(name: string): unknown {
  // The library loads this file, and importing node:process would initialize lazy globals on Node.
  return globalThis.process.getBuiltinModule(name);
}

export const childProcess = lazyModuleProxy<typeof import("node:child_process")>(
  "node:child_process",
);
export const diagnostics = lazyModuleProxy<typeof import("node:diagnostics_channel")>(
  "node:diagnostics_channel",
);
export const dns = lazyModuleProxy<typeof import("node:dns")>("node:dns");
export const fs = lazyModuleProxy<typeof import("node:fs")>("node:fs");
export const net = lazyModuleProxy<typeof import("node:net")>("node:net");
export const nodeCrypto = lazyModuleProxy<typeof import("node:crypto")>("node:crypto");
export const nodeTls = lazyModuleProxy<typeof import("node:tls")>("node:tls");
export const os = lazyModuleProxy<typeof import("node:os")>("node:os");
export const paths = lazyModuleProxy<typeof import("node:path")>("node:path");
export const util = lazyModuleProxy<typeof import("node:util")>("node:util");
export const v8 = lazyModuleProxy<typeof import("node:v8")>("node:v8");
export const vm = lazyModuleProxy<typeof import("node:vm")>("node:vm");
export const zlib = lazyModuleProxy<typeof import("node:zlib")>("node:zlib");
