/**
 * Detects the JavaScript runtime of this process, and loads only the adapter for that runtime.
 *
 * @module
 */
import type { DialingRuntime, MicrotaskDrain, Network, ReadableFiles, Runtime } from "./runtime.ts";
import { checkRuntimeVersion } from "./supported_versions.ts";
import { SystemClock, SystemRandom } from "./system_clock.ts";

/**
 * Returns the `Runtime` for the current process: Deno, Bun (including the compiled binary) or Node.
 *
 * @example
 * ```ts
 * import { detectRuntime } from "raft";
 *
 * const { name, version } = await detectRuntime();
 * ```
 */
export async function detectRuntime(): Promise<Runtime> {
  checkRuntimeVersion();
  if ("Deno" in globalThis) {
    const { createDenoRuntime } = await import("./deno/deno_runtime.ts");
    return createDenoRuntime();
  }
  if ("Bun" in globalThis) {
    const { createBunRuntime } = await import("./bun/bun_runtime.ts");
    return createBunRuntime();
  }
  const { createNodeRuntime } = await import("./node/node_runtime.ts");
  return createNodeRuntime();
}

/** The network adapter shared by all clients of this process. It is loaded on first use. */
let network: Promise<Network> | null = null;

/**
 * Returns synchronously the parts of the runtime that a client needs. The clock and the random
 * source are the same on all runtimes. The network adapter is loaded lazily, on the first
 * connection.
 */
export function detectDialingRuntime(): DialingRuntime {
  checkRuntimeVersion();
  return {
    clock: new SystemClock(),
    random: new SystemRandom(),
    network: {
      connect: async (options) => await (await (network ??= loadNetwork())).connect(options),
      examineTls: async (tls) => await (await (network ??= loadNetwork())).examineTls!(tls),
    },
  };
}

/**
 * Returns read-only file access for a client, without loading the full file system adapter that a
 * node needs.
 */
export async function detectReadableFiles(): Promise<ReadableFiles> {
  return (await import("./shared/readable_files.ts")).readableFiles;
}

/**
 * Loads only the network adapter of the current runtime, because a client needs no file system
 * adapter.
 */
async function loadNetwork(): Promise<Network> {
  if ("Bun" in globalThis) {
    const { BunNetwork } = await import("./bun/bun_network.ts");
    return new BunNetwork();
  }
  const { SocketNetwork } = await import("./shared/socket_network.ts");
  return new SocketNetwork();
}

/**
 * Returns a way to run all pending microtasks synchronously, or undefined on Deno, which has none.
 * It makes simulations about a third faster. Under Node's test runner, whose async hooks slow down
 * every `await`, it makes them five times faster.
 */
export async function detectMicrotaskDrain(): Promise<MicrotaskDrain | undefined> {
  if ("Deno" in globalThis) return undefined;
  if ("Bun" in globalThis) {
    // Avoid `import`, because bundlers and the other runtimes' type checkers cannot resolve
    // `bun:jsc`.
    const { default: process } = await import("node:process");
    const engine = process.getBuiltinModule("bun:jsc") as { drainMicrotasks(): void };
    return { drain: engine.drainMicrotasks, enter: (callback) => callback() };
  }
  const { setFlagsFromString } = await import("node:v8");
  // This flag exposes a V8 intrinsic, which has no effect if called from inside a microtask. The
  // flag must stay set, because V8 discards the bytecode of an unused function and later parses its
  // source again.
  setFlagsFromString("--allow-natives-syntax");
  const drain = new Function("%PerformMicrotaskCheckpoint()") as () => void;
  return { drain, enter: (callback) => void setImmediate(callback) };
}
