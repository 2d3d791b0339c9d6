/**
 * Detects the JavaScript runtime of this process, and loads only the adapter for that runtime.
 *
 * @module
 */
import type { ProcessUsage } from "../base/runtime/process.ts";
import type {
  DialingRuntime,
  MicrotaskDrain,
  Network,
  ReadableFiles,
  Runtime,
} from "../base/runtime/runtime.ts";
import { checkRuntimeVersion } from "./supported_versions.ts";
import { SystemClock, SystemRandom } from "./system_clock.ts";
import type { TemporaryFiles } from "../base/runtime/temporary_files.ts";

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
  const { createSystemRuntime } = await import("./system_runtime.ts");
  // On macOS, Node and Deno flush the drive's cache themselves.
  const lacksFullSync = "Bun" in globalThis && globalThis.process.platform === "darwin";
  const sync = lacksFullSync ? (await import("./bun/full_sync.ts")).macosSync : undefined;
  return createSystemRuntime(await loadNetwork(), sync);
}

/** Shared by all clients of this process. */
let network: Promise<Network> | null = null;

/**
 * Returns the clock, random source and network that a client needs. The function is synchronous,
 * because the network adapter is loaded on first use.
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
 * Returns what the client of a CLI command needs, without the cost of loading the file system. The
 * command must end with `HostProcess.exitAfterFlush`, because a canceled connection attempt may
 * keep the process alive.
 */
export async function detectCliRuntime(): Promise<DialingRuntime> {
  const network = await loadNetwork({ exitsExplicitly: true });
  return { clock: new SystemClock(), random: new SystemRandom(), network };
}

/** Loads the adapter that can only read files. */
export async function detectReadableFiles(): Promise<ReadableFiles> {
  return (await import("./files/readable_files.ts")).readableFiles;
}

/** Like `detectReadableFiles`, but the adapter limits the size of what it reads. */
export async function detectLimitedFiles(): Promise<ReadableFiles> {
  return (await import("./files/readable_files.ts")).limitedFiles;
}

/** Loads the adapter for temporary files. */
export async function detectTemporaryFiles(): Promise<TemporaryFiles> {
  return (await import("./files/system_temporary_files.ts")).systemTemporaryFiles;
}

/** Loads the function that reports the memory and CPU usage of this process. */
export async function detectProcessUsage(): Promise<() => ProcessUsage> {
  return (await import("./process/process_usage.ts")).processUsage;
}

async function loadNetwork(options = { exitsExplicitly: false }): Promise<Network> {
  if ("Bun" in globalThis) {
    const { BunNetwork } = await import("./bun/bun_network.ts");
    return new BunNetwork(options);
  }
  const { SocketNetwork } = await import("./socket_network.ts");
  return new SocketNetwork();
}

/**
 * Returns a way to run all pending microtasks synchronously. Returns undefined if the runtime
 * cannot drain microtasks. Draining finishes promise chains of any length. It also makes
 * simulations about a third faster, and five times faster under the async hooks of Node's test
 * runner.
 */
export async function detectMicrotaskDrain(): Promise<MicrotaskDrain | undefined> {
  if ("Deno" in globalThis) {
    // This function is not part of Deno's public API, so another version may lack it.
    const deno = Reflect.get(globalThis, "Deno");
    const drain = Reflect.get(deno, Reflect.get(deno, "internal"))?.core?.runMicrotasks;
    if (typeof drain !== "function") return undefined;
    const { setImmediate } = await import("node:timers");
    return { drain, enter: (callback) => void setImmediate(callback) };
  }
  if ("Bun" in globalThis) {
    // Avoid `import`, because bundlers and other type checkers cannot resolve `bun:jsc`.
    const { default: process } = await import("node:process");
    const engine = process.getBuiltinModule("bun:jsc") as { drainMicrotasks(): void };
    return { drain: engine.drainMicrotasks, enter: (callback) => callback() };
  }
  const { setFlagsFromString } = await import("node:v8");
  // The intrinsic has no effect inside a microtask. The flag must stay set, because V8 discards the
  // bytecode of an unused function and later parses its source again.
  setFlagsFromString("--allow-natives-syntax");
  const drain = new Function("%PerformMicrotaskCheckpoint()") as () => void;
  return { drain, enter: (callback) => void setImmediate(callback) };
}
