/**
 * The detection of the runtime that this program runs on. Only its adapter is loaded.
 *
 * @module
 */
import type { DialingRuntime, MicrotaskDrain, Network, ReadableFiles, Runtime } from "./runtime.ts";
import { checkRuntimeVersion } from "./supported_versions.ts";
import { SystemClock, SystemRandom } from "./system_clock.ts";

/**
 * The world as the runtime at hand shows it: Deno, Bun (also the compiled binary) or Node.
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

/** The network of this process, once a client has dialed. */
let network: Promise<Network> | null = null;

/**
 * What a client needs of the runtime at hand, at once: clock and randomness are the same on all,
 * and the adapter for the network is loaded when somebody dials.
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

/** What a client reads of the files of this machine, without all that a node does with them. */
export async function detectReadableFiles(): Promise<ReadableFiles> {
  return (await import("./shared/readable_files.ts")).readableFiles;
}

/** The network of the runtime at hand, without its files, which a client does not need. */
async function loadNetwork(): Promise<Network> {
  if ("Bun" in globalThis) {
    const { BunNetwork } = await import("./bun/bun_network.ts");
    return new BunNetwork();
  }
  const { SocketNetwork } = await import("./shared/socket_network.ts");
  return new SocketNetwork();
}

/**
 * What runs all microtasks that wait, where the engine can: Bun and Node. It makes a simulation a
 * third faster, and on Node under the test runner, whose hooks make each `await` dear, five times.
 */
export async function detectMicrotaskDrain(): Promise<MicrotaskDrain | undefined> {
  if ("Deno" in globalThis) return undefined;
  if ("Bun" in globalThis) {
    // No import, as neither bundlers nor the other runtimes' type checkers know such a module.
    const { default: process } = await import("node:process");
    const engine = process.getBuiltinModule("bun:jsc") as { drainMicrotasks(): void };
    return { drain: engine.drainMicrotasks, enter: (callback) => callback() };
  }
  const { setFlagsFromString } = await import("node:v8");
  // A function of V8 that its flags show; within a microtask it would do nothing. The flag stays
  // set: V8 forgets the code of a function that rests for long, and then reads its text again.
  setFlagsFromString("--allow-natives-syntax");
  const drain = new Function("%PerformMicrotaskCheckpoint()") as () => void;
  return { drain, enter: (callback) => void setImmediate(callback) };
}
