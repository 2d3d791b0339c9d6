/**
 * Creates a runtime that differs from another one in some of its parts.
 *
 * @module
 */
import type { Runtime } from "./runtime.ts";

/**
 * Returns a copy of `runtime` with the given parts replaced. Each field is read by name, because a
 * custom runtime may define it as a getter. The result type makes an omitted field a compile error.
 */
export function deriveRuntime(runtime: Runtime, replaced: Partial<Runtime>): Required<Runtime> {
  const { name, version, network, files, clock, random, memory, sandbox } = runtime;
  return { name, version, network, files, clock, random, memory, sandbox, ...replaced };
}
