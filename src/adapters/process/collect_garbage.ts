/**
 * Runs a full garbage collection. By default, a JavaScript engine lets its heap grow to several
 * times the live data before it collects.
 *
 * @module
 */
import { v8, vm } from "../../base/runtime/lazy_builtins.ts";

let collect: (() => void) | undefined;

/** Does nothing if the runtime does not expose its collector. */
export function collectGarbage(): void {
  (collect ??= findCollector())();
}

/** Takes effect after the current task. Does nothing on V8, which frees unused code by itself. */
export function discardCompiledCode(): void {
  (globalThis as { Bun?: { shrink?(): void } }).Bun?.shrink?.();
}

function findCollector(): () => void {
  const { Bun } = globalThis as { Bun?: { gc(isSynchronous: boolean): void } };
  if (Bun !== undefined) return () => Bun.gc(true);
  try {
    // The flag affects only contexts that are created later.
    v8.setFlagsFromString("--expose-gc");
    return vm.runInNewContext("gc");
  } catch {
    return () => {};
  }
}
